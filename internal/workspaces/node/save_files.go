package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const (
	// smallFilesBudget is the disk space for uncommitted files when not all of them fit.
	smallFilesBudget = 8 << 20
	// fileOverhead is the most that an object costs beyond its size: a block and a directory.
	fileOverhead = 8 << 10
)

// fileListing compares a work tree with the index in which its files are collected.
type fileListing struct {
	tracked map[string]indexEntry
	changed map[string]bool // new, modified and deleted paths
}

func (w *workTree) setEntries(ctx context.Context, lines []string) error {
	w.dirty = w.dirty || len(lines) > 0
	return w.git.setEntries(ctx, lines)
}

func (w *workTree) removal(name string) string {
	return indexEntry{"0", emptyBlobs[w.repo.Format]}.line(name)
}

// reporting returns git, and a function that warns of the paths that it skipped without failing.
func (w *workTree) reporting() (g git, report func()) {
	var messages tail
	g = w.git
	g.stderr = &messages
	return g, func() {
		for line := range strings.SplitSeq(messages.String(), "\n") {
			if strings.Contains(line, "could not open directory") || strings.HasPrefix(line, "Ignoring path") {
				w.saver.warnOfFiles("Some files in %q were not saved: %s.", w.Path, strings.TrimPrefix(line, "warning: "))
			}
		}
	}
}

// list adds to l. The index has no timestamps or flags, so git compares the content of every file.
func (w *workTree) list(ctx context.Context, l fileListing, options ...string) error {
	g, report := w.reporting()
	defer report()
	listing, err := g.pipe(ctx, nil, "", append([]string{"ls-files", "-z", "-t", "--others", "--exclude-standard"}, options...)...)
	for _, line := range splitNUL(listing) {
		entry, name, _ := strings.Cut(line, "\t")
		switch fields := strings.Fields(entry); {
		case strings.HasPrefix(line, "? "):
			l.changed[strings.TrimSuffix(line[2:], "/")] = true
		case line[0] == 'C':
			l.changed[name] = true
		case len(fields) == 4:
			l.tracked[name] = indexEntry{fields[1], fields[2]}
		}
	}
	return err
}

// stageFiles brings the index up to date with the files.
func (w *workTree) stageFiles(ctx context.Context) error {
	l := fileListing{map[string]indexEntry{}, map[string]bool{}}
	if err := w.list(ctx, l, "--stage", "--modified"); err != nil {
		return err
	}
	if err := w.saveSubmodules(ctx, l); err != nil {
		return err
	}
	if err := w.saveNestedRepositories(ctx, l); err != nil {
		return err
	}
	var deleted, unreadable []string
	files, node := map[string]fs.FileInfo{}, w.saver.node
	for _, name := range slices.Sorted(maps.Keys(l.changed)) {
		path := filepath.Join(w.dir, name)
		switch info, err := os.Lstat(path); {
		case !w.staged[name] && node.isGenerated(w.saver.baseline, path):
		case err != nil || !info.Mode().IsRegular() && info.Mode()&fs.ModeSymlink == 0 || isBelowAny(files, name):
			if _, ok := l.tracked[name]; ok {
				deleted = append(deleted, name)
			}
		case node.user.owns(info) && info.Mode()&0o400 == 0 || !node.user.owns(info) && info.Mode()&0o044 == 0:
			unreadable = append(unreadable, name)
		default:
			files[name] = info
		}
	}
	if len(unreadable) > 0 {
		w.saver.warnOfFiles("%d unreadable files in %q were not saved. The first is %q.", len(unreadable), w.Path, unreadable[0])
	}
	if err := w.removeFiles(ctx, deleted); err != nil {
		return err
	}
	if err := w.stageLFSFiles(ctx, files, l); err != nil {
		return err
	}
	if err := w.saver.checkRoom(files); err != nil {
		return err
	}
	return w.addFiles(ctx, w.filesThatFit(files))
}

// isBelowAny reports whether one of files, such as a link, has replaced a directory above name.
func isBelowAny(files map[string]fs.FileInfo, name string) bool {
	for name = filepath.Dir(name); name != "."; name = filepath.Dir(name) {
		if files[name] != nil {
			return true
		}
	}
	return false
}

// removeFiles records deletions. A file that a sparse checkout omits is not deleted.
func (w *workTree) removeFiles(ctx context.Context, names []string) error {
	if len(names) == 0 {
		return nil
	}
	flagged, _ := w.queryIndex(ctx, "ls-files", "-z", "-t") // readIndex has reported a broken index
	slices.Sort(flagged)
	var lines []string
	for _, name := range names {
		if _, sparse := slices.BinarySearch(flagged, "S "+name); !sparse {
			lines, w.stagedDiffers = append(lines, w.removal(name)), w.stagedDiffers || w.staged[name]
		}
	}
	return w.setEntries(ctx, lines)
}

// filesThatFit returns the names of all files, or of the smallest if the disk is full.
func (w *workTree) filesThatFit(files map[string]fs.FileInfo) []string {
	s, names := w.saver, slices.Sorted(maps.Keys(files))
	if !s.diskFull {
		return names
	}
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(files[a].Size(), files[b].Size()) })
	for i, name := range names {
		size := files[name].Size() + fileOverhead
		if s.used+size > smallFilesBudget {
			s.warnOfFiles("The disk was full, so %d uncommitted files were not saved. The largest is %q.", len(names)-i, filepath.Join(w.Path, names[len(names)-1]))
			return names[:i]
		}
		s.used += size
	}
	return names
}

// addFiles stages files. git adds none if it rejects one, so then each half is tried by itself.
func (w *workTree) addFiles(ctx context.Context, names []string) error {
	if len(names) == 0 {
		return nil
	}
	w.dirty = true
	w.stagedDiffers = w.stagedDiffers || slices.ContainsFunc(names, func(name string) bool { return w.staged[name] })
	g, report := w.reporting()
	defer report()
	if err := g.addFiles(ctx, names); !exitedWith(err, 128) || isDiskFull(err) {
		return err
	}
	if half := len(names) / 2; half > 0 {
		if err := w.addFiles(ctx, names[:half]); err != nil {
			return err
		}
		return w.addFiles(ctx, names[half:])
	}
	return w.saver.tolerate(ctx, fmt.Sprintf("The file %q", filepath.Join(w.Path, names[0])), w.addUnconverted(ctx, names))
}

// addUnconverted stages files that are not in the encoding that .gitattributes names for them.
func (w *workTree) addUnconverted(ctx context.Context, names []string) error {
	info := filepath.Join(w.saver.scratchRepository(w.repo.Format), "info")
	defer w.saver.node.removeAll(info)
	if err := errors.Join(os.MkdirAll(info, 0o755), os.WriteFile(filepath.Join(info, "attributes"), []byte("* -working-tree-encoding\n"), 0o644)); err != nil {
		return err
	}
	return w.git.addFiles(ctx, names)
}
