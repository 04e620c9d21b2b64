package node

import (
	"context"
	"crypto/sha1" // Git's object ids
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/workspaces/gitsource"
	"github.com/paddock-dev/paddock/internal/workspaces/savedwork"
)

func isPointer(text string) bool {
	_, ok := gitsource.ParsePointer([]byte(text))
	return ok
}

func blobID(format, content string) string {
	object := fmt.Appendf(nil, "blob %d\x00%s", len(content), content)
	if format == "sha256" {
		return fmt.Sprintf("%x", sha256.Sum256(object))
	}
	return fmt.Sprintf("%x", sha1.Sum(object)) // see the import
}

// stageLFSFiles stages pointers for the files that LFS manages, and removes them from files. Unlike
// a filter it makes no copy of them: they are uploaded from the work tree.
func (w *workTree) stageLFSFiles(ctx context.Context, files map[string]fs.FileInfo, l fileListing) error {
	if len(files) == 0 {
		return nil
	}
	listing, err := w.git.pipe(ctx, slices.Sorted(maps.Keys(files)), "\x00", "check-attr", "-z", "--stdin", "filter")
	if err != nil {
		return err
	}
	var entries, blobs []string
	u := w.saver.node.user
	for f := strings.Split(listing, "\x00"); len(f) >= 3; f = f[3:] {
		name, info, path := f[0], files[f[0]], filepath.Join(w.dir, f[0])
		if f[2] != "lfs" || info == nil || !info.Mode().IsRegular() || info.Size() == 0 || info.Size() < gitsource.MaxPointer && isPointer(u.readText(path)+"\n") {
			continue
		}
		digest, size, err := u.digestFile(path)
		if err != nil {
			continue // git saves the content, or reports why it cannot
		}
		pointer := gitsource.Pointer{OID: digest, Size: size}.String()
		entry := indexEntry{"100644", blobID(w.repo.Format, pointer)}
		if info.Mode()&0o100 != 0 {
			entry.mode = "100755"
		}
		delete(files, name)
		if w.saver.lfsFiles[digest] = path; entry != l.tracked[name] {
			entries, blobs = append(entries, entry.line(name)), append(blobs, fmt.Sprintf("blob\ndata %d\n%s", len(pointer), pointer))
			w.stagedDiffers = w.stagedDiffers || w.staged[name]
		}
	}
	if len(blobs) > 0 {
		if _, err := w.git.pipe(ctx, blobs, "\n", "fast-import", "--quiet"); err != nil {
			return err
		}
	}
	return w.setEntries(ctx, entries)
}

// attachLFS attaches the content of the pointers that the repository's source does not have.
func (r *savedRepository) attachLFS(ctx context.Context, a *attachment) error {
	s := r.saver
	if len(s.lfsFiles) == 0 && !isDirectory(filepath.Join(r.dir.common, "lfs")) {
		return nil
	}
	pointers, err := r.newPointers(ctx)
	for _, digest := range slices.Sorted(maps.Keys(pointers)) {
		file, places := savedwork.LFSFile(digest), []string{s.lfsFiles[digest]}
		for _, other := range s.repositories {
			places = append(places, filepath.Join(other.dir.common, file))
		}
		for _, path := range places {
			if found, size, _ := s.node.user.digestFile(path); found == digest {
				a.Files[file] = attachedFile{Size: size, Path: []byte(path), SHA256: digest}
				break
			}
		}
		if _, ok := a.Files[file]; ok {
			r.LFS = append(r.LFS, digest)
		} else {
			s.warn("The LFS content of %q was not saved, because the sandbox has only its pointer.", filepath.Join(r.Path, pointers[digest]))
		}
	}
	return err
}

// newPointers maps the digests of the new LFS pointers to their paths.
func (r *savedRepository) newPointers(ctx context.Context) (map[string]string, error) {
	g := r.git()
	tips := slices.DeleteFunc(r.tips(), func(id string) bool { return id == r.Refs[savedwork.SubmoduleChanges] })
	objects, err := g.pipe(ctx, revisions(tips, r.start.Upstream), "\n", "rev-list", "--objects", "--ignore-missing", "--stdin")
	if err != nil || objects == "" {
		return nil, err
	}
	sizes, err := g.pipe(ctx, []string{objects}, "\n", "cat-file", "--buffer", "--batch-check=%(objecttype) %(objectsize) %(objectname) %(rest)")
	if err != nil {
		return nil, err
	}
	var small []string
	for line := range strings.SplitSeq(sizes, "\n") {
		if f := strings.SplitN(line, " ", 3); len(f) == 3 && f[0] == "blob" {
			if size, _ := strconv.Atoi(f[1]); size < gitsource.MaxPointer {
				small = append(small, f[2])
			}
		}
	}
	rest, err := g.pipe(ctx, small, "\n", "cat-file", "--buffer", "--batch=%(objectsize) %(rest)")
	pointers := map[string]string{}
	for rest != "" {
		header, content, _ := strings.Cut(rest, "\n")
		length, path, _ := strings.Cut(header, " ")
		size, _ := strconv.Atoi(length)
		if p, ok := gitsource.ParsePointer([]byte(content[:min(size, len(content))])); ok {
			pointers[p.OID] = path
		}
		rest = content[min(size+1, len(content)):]
	}
	return pointers, err
}
