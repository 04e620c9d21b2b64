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
	"time"
	"unicode"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/savedwork"
)

// snapshot is the state of the checkout.
type snapshot struct {
	commit     string
	base       string      // the delivery's base commit, or "" if the agent destroyed it
	exclude    []string    // commits whose history the bundle leaves out
	changed    bool        // since the base commit or the prior Revision
	attachment *attachment // nil if the commit is all of the work
	store      objectStore // of the commit
	unfinished string      // the operation that the checkout is in, such as "rebase"
	warning    string      // what was not saved
	incomplete bool        // the checkout has files that the snapshot lacks
}

// objectStore says where a repository's objects are.
type objectStore struct {
	Format  string   `json:"format"`
	GitDirs []string `json:"gitDirs"`           // its own, and any that it borrows from
	Shallow string   `json:"shallow,omitempty"` // replaces its own file of shallow commits
}

func (d *delivery) checkoutStore() objectStore {
	root, _ := d.node.gitDirOf(d.node.dirs.checkout())
	if len(d.BaseCommit) == 64 {
		return objectStore{Format: "sha256", GitDirs: []string{root.common}}
	}
	return objectStore{Format: "sha1", GitDirs: []string{root.common}}
}

func (d *delivery) scratchRepository(format string) string {
	return filepath.Join(d.dir, "git", format)
}

// scratchGit reads a repository's objects, but writes to a repository of its own. So the agent's
// locks and configuration do not matter, and the checkout stays as it is.
func (d *delivery) scratchGit(store objectStore) git {
	var alternates []string
	for _, dir := range store.GitDirs {
		alternates = append(alternates, `"`+strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(dir)+`/objects"`)
	}
	identity := d.session.input.Session
	g := d.node.git("")
	if d.live { // git shares the sandbox's memory with the agent
		g = g.withConfig("core.bigFileThreshold=8m").withConfig("pack.windowMemory=16m").withConfig("pack.deltaCacheSize=16m").withConfig("core.deltaBaseCacheLimit=16m")
	}
	return g.at(d.node.dirs.checkout()).withIdentity(identity).with(
		"GIT_DIR="+d.scratchRepository(store.Format), "GIT_ALTERNATE_OBJECT_DIRECTORIES="+strings.Join(alternates, ":"),
		"GIT_SHALLOW_FILE="+cmp.Or(store.Shallow, filepath.Join(store.GitDirs[0], "shallow")),
	)
}

// createScratchRepository writes the few files of an empty repository. Starting a program is
// expensive under gVisor, and every run waits for its delivery.
func (d *delivery) createScratchRepository(format string) error {
	dir := d.scratchRepository(format)
	if isRegular(filepath.Join(dir, "config")) {
		return nil
	}
	config := "[core]\nrepositoryformatversion = 0\n"
	if format == "sha256" {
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

// at returns g for the work tree at dir.
func (g git) at(dir string) git {
	g.dir = dir
	return g.with("GIT_WORK_TREE=" + dir)
}

// pipe gives a command one item of input for each separator, and returns its output.
func (g git) pipe(ctx context.Context, items []string, separator string, args ...string) (string, error) {
	var in, out strings.Builder
	for _, item := range items {
		in.WriteString(item + separator)
	}
	err := g.stream(ctx, strings.NewReader(in.String()), &out, args...)
	return strings.TrimSuffix(out.String(), "\n"), err
}

func isRegular(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// saver is one attempt to take a snapshot.
type saver struct {
	*delivery
	baseline *baseline
	resumed  resumption

	diskFull bool  // only small files are saved
	used     int64 // by those files

	repositories []*savedRepository
	submodules   []submoduleChange
	commits      map[string]string // see savedwork.Manifest
	lfsFiles     map[string]string // paths in work trees, by digest
	tempFiles    int
	warnings     []string
	lostFiles    bool // a warning is about files of a work tree
}

// snapshot saves the checkout. On a full disk it frees what it can, and as a last resort leaves
// out the largest uncommitted files.
func (d *delivery) snapshot(ctx context.Context) (snapshot, error) {
	b, err := d.node.loadBaseline()
	if err != nil {
		return snapshot{}, err
	}
	// After a failed restore no agent ran, and the prior Revision still has all of the work.
	if d.Prior != nil && b.Resumed == nil {
		return snapshot{commit: d.BaseCommit}, nil
	} else if d.Prior != nil && !b.Resumed.Complete {
		return snapshot{commit: d.Prior.FinalCommit}, nil
	}
	attempt := func(diskFull bool) (snapshot, error) {
		d.node.removeAll(d.scratchRepository(""))
		s := &saver{
			delivery: d, baseline: b, resumed: *cmp.Or(b.Resumed, &resumption{}), diskFull: diskFull,
			commits: map[string]string{}, lfsFiles: map[string]string{},
		}
		return s.saveCheckout(ctx)
	}
	s, err := attempt(false)
	if d.live { // a part of the work must not replace a complete autosave
		return s, err
	}
	if isDiskFull(err) {
		d.node.removeAll(d.node.dirs.scratch(d.session.id))
		d.node.reserve.release(reserveSize, keepForResults)
		s, err = attempt(false)
	}
	if isDiskFull(err) {
		s, err = attempt(true)
	}
	return s, err
}

func (s *saver) saveCheckout(ctx context.Context) (shot snapshot, err error) {
	dir, _ := s.node.gitDirOf(s.node.dirs.checkout())
	root, err := s.openRepository(ctx, dir, s.node.dirs.checkout())
	if err != nil {
		return shot, err
	}
	w := root.newWorkTree(ctx, savedwork.Main, dir, s.node.dirs.checkout(), "")
	if w.Head == "" && w.Branch == "" { // the repository is gone
		w.Branch = root.start.Branch
	}
	if w.Head, shot.base, err = s.findHead(ctx, root.git(), w.Head); err != nil {
		return shot, err
	}
	w.commitChanges = true
	if err := root.save(ctx, w); err != nil {
		return shot, err
	}
	if err := s.tolerate(ctx, "The summary of changes in submodules", s.commitSubmoduleChanges(ctx, root)); err != nil {
		return shot, err
	}
	if shot.attachment, err = s.attach(ctx); err != nil {
		return shot, err
	}
	shot.commit, shot.store, shot.unfinished, shot.incomplete = w.Files, root.store, w.unfinished, s.lostFiles
	shot.exclude = distinct([]string{shot.base}, slices.DeleteFunc(dir.shallowCommits(), func(id string) bool { return !slices.Contains(root.start.Upstream, id) }))
	shot.warning = failure(fault.DeliveryFailed, "%s", strings.Join(slices.Concat(s.resumed.Warnings, s.warnings), " ")).Message
	if err := s.chooseFinalCommit(ctx, root.git(), &shot); err != nil || shot.attachment == nil {
		return shot, err
	}
	return shot, writeJSONFile(s.attachmentPath(), shot.attachment)
}

// findHead returns the commit that the work tree's changes go on top of, and the base commit if it
// exists. Without a usable HEAD, the former is where the session started, or nothing.
func (d *delivery) findHead(ctx context.Context, g git, current string) (head, base string, err error) {
	candidates := []string{current, "", d.BaseCommit}
	if d.Prior != nil {
		candidates[1] = d.Prior.FinalCommit
	}
	found, err := g.peel(ctx, candidates)
	return cmp.Or(found[current], found[candidates[1]], found[d.BaseCommit]), found[d.BaseCommit], err
}

// chooseFinalCommit decides whether there is anything to deliver. If so, the control contract and
// git both require a new commit.
func (s *saver) chooseFinalCommit(ctx context.Context, g git, shot *snapshot) (err error) {
	atPrior := s.Prior != nil && shot.commit == s.Prior.FinalCommit
	switch digest := shot.attachment.manifest().Digest(); {
	case s.Prior != nil && digest == s.resumed.Digest && (atPrior || digest != ""):
		shot.commit = s.Prior.FinalCommit
		return nil
	case digest == "" && shot.commit == s.BaseCommit:
		return nil
	}
	shot.changed = true
	if added, err := g.pipe(ctx, revisions([]string{shot.commit}, shot.exclude), "\n", "rev-list", "-1", "--stdin"); err != nil || added != "" {
		return err
	}
	parent, note := shot.commit, "This commit is empty: the work is in other refs, which\n`paddock run fetch` puts under refs/paddock/."
	if !atPrior && shot.commit != shot.base {
		parent, note = shot.base, "Return to the files of "+shot.commit+"."
	}
	shot.commit, err = s.commit(ctx, g, shot.commit+"^{tree}", parent, note)
	return err
}

// commit makes an automatic commit. parent may be empty.
func (s *saver) commit(ctx context.Context, g git, tree, parent, note string) (id string, err error) {
	key := tree + " " + parent
	if earlier := cmp.Or(s.commits[key], s.resumed.Commits[key]); earlier != "" {
		if id, err = g.commit(ctx, earlier); err != nil {
			return "", err
		}
	}
	if id == "" {
		session := s.session.input.Session
		args := []string{"commit-tree", "-m", taskSubject(session.Turn.Text), "-m", note, "-m", "Paddock-Run: " + session.RunID, tree}
		if parent != "" {
			args = append(args, "-p", parent)
		}
		if s.live {
			s.dates[key] = cmp.Or(s.earlierDates[key], fmt.Sprintf("@%d +0000", time.Now().Unix()))
			g = g.with("GIT_AUTHOR_DATE="+s.dates[key], "GIT_COMMITTER_DATE="+s.dates[key])
		}
		if id, err = g.output(ctx, args...); err != nil {
			return "", err
		}
	}
	s.commits[key] = id
	return id, nil
}

// taskSubject returns the first line of a prompt that has words, as the subject of a commit.
func taskSubject(prompt []string) string {
	const maxLength = 72
	for line := range strings.Lines(strings.Join(prompt, "\n")) {
		if !strings.ContainsFunc(line, unicode.IsLetter) {
			continue
		}
		words := strings.FieldsFunc(line, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
		if strings.Trim(words[0], "#>*-") == "" { // Markdown
			words = words[1:]
		}
		subject := []rune(strings.Join(words, " "))
		if len(subject) > maxLength {
			return strings.TrimSpace(string(subject[:maxLength-3])) + "..."
		}
		return string(subject)
	}
	return "Save uncommitted changes"
}

func (s *saver) warn(format string, args ...any) {
	if warning := fault.Clip(fmt.Sprintf(format, args...), 400); len(s.warnings) < 100 && !slices.Contains(s.warnings, warning) {
		s.warnings = append(s.warnings, warning)
	}
}

// warnOfFiles is warn for files that are in a work tree, but not in the snapshot.
func (s *saver) warnOfFiles(format string, args ...any) {
	s.lostFiles = true
	s.warn(format, args...)
}

// tolerate turns the failure to save one part into a warning, unless another attempt may save it.
func (s *saver) tolerate(ctx context.Context, part string, err error) error {
	if err == nil || ctx.Err() != nil || isDiskFull(err) && !s.diskFull || exitedWith(err, -1) { // -1: git was killed
		return err
	}
	s.warnOfFiles("%s was not saved: %v.", part, err)
	return nil
}
