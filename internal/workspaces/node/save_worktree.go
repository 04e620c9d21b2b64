package node

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/workspaces/savedwork"
)

// workTree saves a directory's files, its index and its unfinished operation.
type workTree struct {
	savedwork.WorkTree
	repo   *savedRepository
	saver  *saver
	gitDir gitDir
	dir    string
	git    git // with the index in which the files are collected

	// commitChanges: after a restore HEAD includes the uncommitted changes, unless that would lose state.
	commitChanges bool
	staged        map[string]bool // paths with a staged change
	stagedDiffers bool            // some staged change is not in the files
	dirty         bool            // git's index may differ from HEAD
	unfinished    string
	refs          map[string]string // by saved name, without the prefix
}

func (r *savedRepository) newWorkTree(ctx context.Context, kind savedwork.Kind, dir gitDir, path, prefix string) *workTree {
	w := &workTree{
		WorkTree: savedwork.WorkTree{Kind: kind, Path: dir.node.dirs.checkoutPath(path), Prefix: prefix},
		repo:     r, saver: r.saver, gitDir: dir, dir: path, git: r.withNewIndex().at(path), staged: map[string]bool{}, refs: map[string]string{},
	}
	if kind != savedwork.Plain {
		if w.Branch, w.Head = dir.head(ctx, r.refs); !strings.HasPrefix(w.Branch, "refs/") || !savedwork.ValidName(w.Branch) {
			w.Branch = ""
		}
	}
	return w
}

func (w *workTree) save(ctx context.Context) (err error) {
	s := w.saver
	excludes := filepath.Join(s.scratchRepository(w.repo.Format), "exclude"+filepath.Base(w.repo.tempFile()))
	if err := os.WriteFile(excludes, []byte(w.gitDir.ownExcludes()), 0o644); err != nil {
		return err
	}
	w.git = w.git.withConfig("core.excludesFile=" + excludes)
	var index string
	if w.Kind != savedwork.Plain {
		if err := w.readHead(ctx); err != nil {
			return err
		}
		if index, err = w.readIndex(ctx); err != nil {
			if err := s.tolerate(ctx, fmt.Sprintf("The index of %q", w.Path), err); err != nil {
				return err
			}
			if err := w.readHead(ctx); err != nil {
				return err
			}
		}
		if err := s.tolerate(ctx, fmt.Sprintf("The unfinished operation in %q", w.Path), w.saveOperation(ctx)); err != nil {
			return err
		}
	}
	if err := w.stageFiles(ctx); err != nil || w.Kind == savedwork.Plain && !w.dirty {
		return err
	}
	if w.Files, err = w.commitFiles(ctx); err != nil {
		return err
	}
	if w.commitChanges && !w.stagedDiffers && len(w.refs) == 0 {
		w.Head = w.Files
	} else if index != "" {
		if w.refs[savedwork.Index], err = s.commit(ctx, w.git, index, w.Head, "The changes that the run left staged."); err != nil {
			return err
		}
	}
	w.publish()
	return nil
}

func (w *workTree) readHead(ctx context.Context) error {
	if w.Head == "" {
		return w.git.run(ctx, "read-tree", "--empty")
	}
	return w.git.run(ctx, "read-tree", w.Head)
}

// commitFiles commits the collected files on top of HEAD, unless it has the same files.
func (w *workTree) commitFiles(ctx context.Context) (string, error) {
	if !w.dirty && w.Head != "" {
		return w.Head, nil
	}
	tree, err := w.git.output(ctx, "write-tree")
	if err != nil {
		return "", err
	}
	if w.Head != "" {
		if before, err := w.git.output(ctx, "rev-parse", w.Head+"^{tree}"); err != nil || before == tree {
			return w.Head, err
		}
	}
	note := "The changes that the run left uncommitted."
	if w.unfinished != "" {
		note += "\nA `git " + w.unfinished + "` was unfinished."
	}
	return w.saver.commit(ctx, w.git, tree, w.Head, note)
}

// publish adds the work tree to its repository's manifest, if it holds any work or has a saved branch.
func (w *workTree) publish() {
	r := w.repo
	hasSavedBranch := w.Kind == savedwork.Linked && w.Branch != "" && r.Refs[savedwork.SavedName(w.Branch)] != ""
	switch isMain := w.Kind == savedwork.Main; {
	case isMain && r.Source == ".": // this is the Revision's branch
		delete(r.Refs, savedwork.SavedName(w.Branch))
	case isMain && r.Source == "" && w.Head != "" && w.Head == r.start.Head && len(w.refs) == 0:
		return // setup cloned it, and the enclosing work tree has the edited files
	case len(w.refs) == 0 && !hasSavedBranch && (w.Files == r.start.Head && (!isMain || w.Branch == r.start.Branch) || !isMain && slices.Contains(r.start.Upstream, w.Files)):
		return
	default:
		if w.refs[savedwork.Work] = w.Files; w.Branch != "" && w.Head != "" {
			r.Refs[savedwork.SavedName(w.Branch)] = w.Head
		}
	}
	for name, id := range w.refs {
		r.Refs[w.Prefix+name] = id
	}
	if w.Kind == savedwork.Main {
		r.WorkTrees = slices.Insert(r.WorkTrees, 0, w.WorkTree)
	} else {
		r.WorkTrees = append(r.WorkTrees, w.WorkTree)
	}
}

// queryIndex runs a command that reads the agent's index. A split index needs its own repository.
func (w *workTree) queryIndex(ctx context.Context, args ...string) ([]string, error) {
	// With these settings, git keeps the flags of a sparse checkout as they are.
	g := w.git.withConfig("core.sparseCheckout=true").withConfig("sparse.expectFilesOutsideOfPatterns=true")
	listing, err := g.with("GIT_INDEX_FILE="+filepath.Join(w.gitDir.path, "index")).pipe(ctx, nil, "", args...)
	if err != nil {
		listing, err = w.gitDir.git().at(w.dir).pipe(ctx, nil, "", args...)
	}
	return splitNUL(listing), err
}

// readIndex applies the staged changes and saves the conflicts. It returns the staged tree, or ""
// if nothing is staged.
func (w *workTree) readIndex(ctx context.Context) (tree string, err error) {
	if !isRegular(filepath.Join(w.gitDir.path, "index")) {
		return "", nil
	}
	from := w.Head
	if from == "" {
		from = emptyTrees[w.repo.Format]
	}
	raw, err := w.queryIndex(ctx, "diff-index", "--cached", "--raw", "-z", "--ignore-submodules=none", from, "--")
	if err != nil || len(raw) == 0 {
		return "", err
	}
	var entries []string
	conflicts := false
	for _, c := range parseChanges(raw) {
		if c.status == "U" {
			conflicts = true
			continue
		}
		entries = append(entries, c.after.line(c.path))
		w.staged[c.path] = c.after.mode != gitlinkMode && c.after.id != emptyBlobs[w.repo.Format] // as for `git add -N`
	}
	if err := w.setEntries(ctx, entries); err != nil {
		return "", err
	}
	if tree, err = w.git.output(ctx, "write-tree"); err != nil || !conflicts {
		return tree, err
	}
	return tree, w.saveConflicts(ctx)
}

func (w *workTree) saveConflicts(ctx context.Context) error {
	unmerged, err := w.queryIndex(ctx, "ls-files", "-z", "--unmerged")
	if err != nil {
		return err
	}
	for i, name := range savedwork.Conflicts {
		entries := slices.DeleteFunc(slices.Clone(unmerged), func(line string) bool {
			entry, _, _ := strings.Cut(line, "\t")
			return !strings.HasSuffix(entry, fmt.Sprint(" ", i+1))
		})
		for j := range entries {
			entries[j] = strings.Replace(entries[j], fmt.Sprint(" ", i+1, "\t"), "\t", 1)
		}
		if len(entries) > 0 {
			if w.refs[name], err = w.repo.commitEntries(ctx, entries, "", "One side of the conflicts that the run left."); err != nil {
				delete(w.refs, name)
				return err
			}
		}
	}
	return nil
}

// operations names the command that each file or directory of a Git directory belongs to.
var operations = []struct{ file, command string }{
	{"rebase-apply/applying", "am"},
	{"rebase-apply", "rebase"},
	{"rebase-merge", "rebase"},
	{"MERGE_HEAD", "merge"},
	{"MERGE_AUTOSTASH", "merge"},
	{"REVERT_HEAD", "revert"},
	{"CHERRY_PICK_HEAD", "cherry-pick"},
	{"sequencer", "cherry-pick"},
	{"BISECT_START", "bisect"},
}

// operationDetails are the other files that git needs to continue or abort an operation.
const operationDetails = "ORIG_HEAD REBASE_HEAD MERGE_MSG MERGE_MODE SQUASH_MSG " +
	"BISECT_LOG BISECT_TERMS BISECT_NAMES BISECT_HEAD BISECT_EXPECTED_REV BISECT_ANCESTORS_OK BISECT_FIRST_PARENT"

// saveOperation saves the files of an unfinished operation, and the commits that they mention.
func (w *workTree) saveOperation(ctx context.Context) error {
	var files, mentioned []string
	for _, o := range slices.Backward(operations) {
		if found := filesBelow(w.gitDir.path, o.file); len(found) > 0 {
			files, w.unfinished = append(files, found...), o.command
		}
	}
	if len(files) == 0 {
		return nil
	}
	for name := range strings.FieldsSeq(operationDetails) {
		files = append(files, filesBelow(w.gitDir.path, name)...)
	}
	for _, name := range files {
		for word := range strings.FieldsSeq(w.saver.node.user.readText(w.gitDir.path, name)) {
			if strings.HasSuffix(strings.ToLower(name), "autostash") && isCommit(word) {
				w.refs[savedwork.Autostash] = word
			}
			if len(word) >= 7 && strings.Trim(word, "0123456789abcdef") == "" {
				mentioned = append(mentioned, word)
			}
		}
	}
	commits, err := w.git.peel(ctx, mentioned)
	if err != nil {
		return err
	}
	for _, id := range commits {
		w.repo.loose = append(w.repo.loose, id)
	}
	g := w.repo.withNewIndex().at(w.gitDir.path)
	if err := g.addFiles(ctx, files); err != nil {
		return err
	}
	id, err := w.saver.commitIndex(ctx, g, "", "Git's files for the unfinished `git "+w.unfinished+"`.")
	if err == nil {
		w.refs[savedwork.Operation] = id
	}
	return err
}
