package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	// smallFilesBudget is the disk space for uncommitted files when not all of them fit.
	smallFilesBudget = 8 << 20
	// fileOverhead is the most that an object costs beyond its size: a block and a directory.
	fileOverhead = 8 << 10
	maxNesting   = 8 // of repositories inside the checkout
)

// snapshot is the state of the checkout as a commit.
type snapshot struct {
	commit  string
	base    string // the delivery's base commit, or "" if the agent destroyed it
	warning string // what the commit lacks
}

func (d *delivery) scratchRepository() string { return filepath.Join(d.dir, "repository") }

// scratchGit works on the checkout's files and reads its objects, but writes to a repository of its
// own. So the agent's index, locks and configuration do not matter, and the checkout stays as it is.
func (d *delivery) scratchGit() git {
	checkout := d.node.dirs.checkout()
	theirs := filepath.Join(checkout, ".git")
	identity := d.session.input.Session
	g := d.node.git(checkout).withIdentity(identity.GitName, identity.GitEmail).with(
		"GIT_DIR="+d.scratchRepository(), "GIT_WORK_TREE="+checkout, "GIT_INDEX_FILE="+filepath.Join(d.scratchRepository(), "work", "index"),
		"GIT_ALTERNATE_OBJECT_DIRECTORIES="+filepath.Join(theirs, "objects"), "GIT_SHALLOW_FILE="+filepath.Join(theirs, "shallow"),
	)
	if exclude := filepath.Join(theirs, "info", "exclude"); isRegular(exclude) {
		g = g.withConfig("core.excludesFile=" + exclude)
	}
	return g
}

func isRegular(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// snapshot commits the work tree. On a full disk it frees what it can, and as a last resort leaves
// out the largest uncommitted files.
func (d *delivery) snapshot(ctx context.Context) (snapshot, error) {
	s, err := d.commitWorkTree(ctx, false)
	if isDiskFull(err) {
		d.node.removeAll(d.node.dirs.scratch(d.session.id))
		d.node.reserve.release(reserveSize, keepForResults)
		s, err = d.commitWorkTree(ctx, false)
	}
	if isDiskFull(err) {
		s, err = d.commitWorkTree(ctx, true)
	}
	return s, err
}

func (d *delivery) commitWorkTree(ctx context.Context, onlySmallFiles bool) (s snapshot, err error) {
	if err := d.createScratchRepository(); err != nil {
		return s, err
	}
	g := d.scratchGit()
	head, err := d.findHead(ctx, &s)
	if err != nil {
		return s, err
	}
	if head != "" {
		if err := g.run(ctx, "read-tree", head); err != nil {
			return s, err
		}
	}
	changed, err := d.changedFiles(ctx, g)
	if err != nil {
		return s, err
	}
	if s.commit = head; len(changed) > 0 || head == "" {
		if onlySmallFiles {
			s.warning, err = d.addSmallFiles(ctx, g, changed)
		} else if s.warning, err = addAll(ctx, g); exitedWith(err, 128) && !isDiskFull(err) {
			err = d.addUnconverted(ctx, g, changed)
		}
		if err != nil {
			return s, err
		}
		if s.commit, err = commitIndex(ctx, g, head, s.warning); err != nil {
			return s, err
		}
	}
	// A bundle cannot end at an ancestor of its base, which is where a reset leaves HEAD.
	if s.commit == head && s.base != "" && head != s.base && (d.Prior == nil || head != d.Prior.FinalCommit) &&
		g.run(ctx, "merge-base", "--is-ancestor", head, s.base) == nil {
		s.commit, err = g.output(ctx, "commit-tree", "-p", s.base, "-m", "Return to the files of "+head, head+"^{tree}")
	}
	return s, err
}

// createScratchRepository writes the few files of an empty repository. Starting a program is
// expensive under gVisor, and every run waits for its delivery.
func (d *delivery) createScratchRepository() error {
	dir := d.scratchRepository()
	config := "[core]\nrepositoryformatversion = 0\n"
	if len(d.BaseCommit) == 64 {
		config = "[core]\nrepositoryformatversion = 1\n[extensions]\nobjectformat = sha256\n"
	}
	return errors.Join(
		d.node.user.mkdir(filepath.Join(dir, "objects")),
		d.node.user.mkdir(filepath.Join(dir, "work")),
		os.MkdirAll(filepath.Join(dir, "refs"), 0o755),
		os.WriteFile(filepath.Join(dir, "HEAD"), []byte("ref: refs/heads/unborn\n"), 0o644),
		os.WriteFile(filepath.Join(dir, "config"), []byte(config), 0o644),
	)
}

// setRef points the Revision's ref in the scratch repository at commit.
func (d *delivery) setRef(commit string) error {
	return os.WriteFile(filepath.Join(d.scratchRepository(), "packed-refs"), []byte(commit+" "+d.Ref+"\n"), 0o644)
}

// findHead returns the commit that the work tree's changes go on top of, and sets s.base. Without a
// usable HEAD that is where the session started, or nothing.
func (d *delivery) findHead(ctx context.Context, s *snapshot) (head string, err error) {
	checkout, g := d.node.dirs.checkout(), d.scratchGit()
	head, _ = d.node.git(checkout).with("GIT_DIR="+filepath.Join(checkout, ".git")).commit(ctx, "HEAD") // the repository may be broken
	if head == d.BaseCommit {
		s.base = head
		return head, nil
	}
	if s.base, err = g.commit(ctx, d.BaseCommit); err != nil {
		return "", err
	}
	if head != "" { // it may be of a repository that replaced the clone
		return head, nil
	}
	if d.Prior != nil {
		head, err = g.commit(ctx, d.Prior.FinalCommit)
	}
	return cmp.Or(head, s.base), err
}

// changedFiles lists the files that differ from the index. git would store a repository inside the
// checkout as a link, without its files; an index entry below it makes it an ordinary directory.
// The entry names no file, so adding the changes removes it again.
func (d *delivery) changedFiles(ctx context.Context, g git) ([]string, error) {
	for depth := 0; ; depth++ {
		listing, err := g.output(ctx, "ls-files", "-z", "--others", "--modified", "--exclude-standard")
		if err != nil {
			return nil, err
		}
		files := strings.FieldsFunc(listing, func(r rune) bool { return r == 0 })
		var entries strings.Builder
		for _, name := range files {
			if strings.HasSuffix(name, "/") {
				fmt.Fprintf(&entries, "100644 %s\t%s.paddock-placeholder\x00", d.BaseCommit, name)
			}
		}
		if entries.Len() == 0 || depth == maxNesting {
			return files, nil
		}
		if err := g.stream(ctx, strings.NewReader(entries.String()), nil, "update-index", "-z", "--index-info"); err != nil {
			return nil, err
		}
	}
}

// addAll stages every change. A file that git cannot read is left out, with a warning.
func addAll(ctx context.Context, g git) (warning string, err error) {
	err = g.run(ctx, "add", "--all", "--ignore-errors")
	if exitedWith(err, 1) && !isDiskFull(err) {
		return failure(fault.DeliveryFailed, "Some files were not saved: %v", err).Message, nil
	}
	return "", err
}

// addUnconverted stages the changed files in the encoding that they have. git refuses to add
// anything if one file is not in the encoding that .gitattributes names for it.
func (d *delivery) addUnconverted(ctx context.Context, g git, changed []string) error {
	info := filepath.Join(d.scratchRepository(), "info")
	defer d.node.removeAll(info)
	if err := errors.Join(os.MkdirAll(info, 0o755), os.WriteFile(filepath.Join(info, "attributes"), []byte("* -working-tree-encoding\n"), 0o644)); err != nil {
		return err
	}
	return addFiles(ctx, g, changed)
}

func addFiles(ctx context.Context, g git, names []string) error {
	return g.stream(ctx, strings.NewReader(strings.Join(names, "\x00")), nil, "update-index", "--add", "--remove", "--replace", "-z", "--stdin")
}

// addSmallFiles stages as many of the changed files as fit, smallest first.
func (d *delivery) addSmallFiles(ctx context.Context, g git, changed []string) (warning string, err error) {
	sizes := make(map[string]int64, len(changed))
	for _, name := range changed {
		if info, err := os.Lstat(filepath.Join(g.dir, name)); err == nil {
			sizes[name] = info.Size() + fileOverhead
		}
	}
	slices.SortStableFunc(changed, func(a, b string) int { return cmp.Compare(sizes[a], sizes[b]) })
	var total int64
	for i, name := range changed {
		if total += sizes[name]; total > smallFilesBudget {
			warning = failure(fault.SandboxDiskFull, "The disk was full, so %d uncommitted files were not saved. The largest is %q.", len(changed)-i, changed[len(changed)-1]).Message
			return warning, addFiles(ctx, g, changed[:i])
		}
	}
	return "", addFiles(ctx, g, changed)
}

// commitIndex commits the index on top of head, which may be "", unless they have the same files.
func commitIndex(ctx context.Context, g git, head, warning string) (string, error) {
	tree, err := g.output(ctx, "write-tree")
	if err != nil {
		return "", err
	}
	args := []string{"commit-tree", "-m", strings.TrimSpace("Save uncommitted changes\n\n" + warning)}
	if head != "" {
		if before, err := g.output(ctx, "rev-parse", head+"^{tree}"); err != nil || before == tree {
			return head, err
		}
		args = append(args, "-p", head)
	}
	return g.output(ctx, append(args, tree)...)
}
