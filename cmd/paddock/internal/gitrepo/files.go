package gitrepo

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/gitsource"
)

// Files are the files of a commit. They are read from Git's objects without filters, so neither a
// link nor an attribute can reach anything else on this machine.
type Files struct {
	repo   Repo
	commit string
}

// Files returns the files of the source's commit.
func (s Source) Files() Files { return Files{s.repo, s.Commit} }

// Name returns the name of the repository's top directory, or "" if it has no work tree.
func (s Source) Name(ctx context.Context) string {
	top, err := s.repo.output(ctx, "rev-parse", "--show-toplevel")
	if err != nil {
		return ""
	}
	return path.Base(top)
}

// FetchFiles fetches the tip of a branch or tag into dir, an empty directory that the caller removes.
// An empty ref means the default branch.
func FetchFiles(ctx context.Context, dir, url, ref string) (Files, error) {
	r, args := Repo{dir: dir}, []string{"clone", "--quiet", "--bare", "--template=", "--depth=1", "--no-tags"}
	if ref != "" && ref != "HEAD" {
		if err := r.checkBranchName(ctx, ref); err != nil {
			return Files{}, err
		}
		args = append(args, "--branch="+ref)
	}
	if _, err := r.output(ctx, append(args, "--", url, ".")...); failed(err) {
		return Files{}, fault.Wrap(fault.InvalidInput, err, "fetch %s on this machine", url)
	} else if err != nil {
		return Files{}, err
	}
	r = r.withEnv("GIT_DIR=.") // safe.bareRepository may forbid discovery
	commit := r.commit(ctx, "HEAD")
	if commit == "" {
		return Files{}, fault.New(fault.RepositoryEmpty, "the default branch of %s has no commits", url)
	}
	return Files{r, commit}, nil
}

// ErrOutside means that a path, or a link on it, leads out of the repository.
var ErrOutside = errors.New("it leads out of the repository")

// find returns the ID and size of the blob or tree at a path, and follows links within the commit.
func (f Files) find(ctx context.Context, name, kind string) (id string, size int, _ error) {
	if !fs.ValidPath(name) || strings.ContainsAny(name, "\r\n") {
		return "", 0, ErrOutside
	}
	object := f.commit + ":" + name
	if name == "." {
		object = f.commit + "^{tree}"
	}
	var out bytes.Buffer
	if err := f.repo.run(ctx, strings.NewReader(object+"\n"), &out, "cat-file", "--batch-check", "--follow-symlinks"); err != nil {
		return "", 0, err
	}
	line, _, _ := strings.Cut(out.String(), "\n")
	switch fields := strings.Fields(line); {
	case len(fields) == 2 && fields[0] == "symlink":
		return "", 0, ErrOutside
	case len(fields) == 3 && fields[1] == kind && !strings.Contains(fields[0], ":"):
		size, err := strconv.Atoi(fields[2])
		return fields[0], size, err
	}
	return "", 0, fs.ErrNotExist
}

// ReadFile returns a file of at most limit bytes. It fails with fs.ErrNotExist if there is none.
func (f Files) ReadFile(ctx context.Context, name string, limit int) ([]byte, error) {
	id, size, err := f.find(ctx, name, "blob")
	if err != nil {
		return nil, err
	}
	if size > limit {
		return nil, fmt.Errorf("it is larger than %d KiB", limit>>10)
	}
	var out bytes.Buffer
	err = f.repo.run(ctx, nil, &out, "cat-file", "blob", id)
	return out.Bytes(), err
}

// Entry is a file, link or submodule in a directory of a commit.
type Entry struct {
	Name     string // relative to that directory
	mode, id string
}

// IsLink reports whether e is a symbolic link.
func (e Entry) IsLink() bool { return e.mode == "120000" }

// List returns everything below a directory. It fails with fs.ErrNotExist if there is none.
func (f Files) List(ctx context.Context, dir string) (entries []Entry, _ error) {
	id, _, err := f.find(ctx, dir, "tree")
	if err != nil {
		return nil, err
	}
	err = f.repo.bound(ctx).Each(nil, 0, func(record string) {
		about, name, _ := strings.Cut(record, "\t")
		if fields := strings.Fields(about); len(fields) == 3 {
			entries = append(entries, Entry{name, fields[0], fields[2]})
		}
	}, "ls-tree", "--full-tree", "-r", "-z", id)
	return entries, err
}

// Extract writes entries to an empty directory. It returns those whose content is not in the commit:
// submodules, which stay empty, and LFS files, which stay pointers.
func (f Files) Extract(ctx context.Context, entries []Entry, root *os.Root) (incomplete []string, _ error) {
	var ids strings.Builder
	var blobs []Entry
	dirs := map[string]bool{".": true}
	for _, e := range entries {
		dir := path.Dir(e.Name)
		if e.mode == "160000" {
			dir, incomplete = e.Name, append(incomplete, e.Name)
		} else {
			blobs = append(blobs, e)
			ids.WriteString(e.id + "\n")
		}
		if err := root.MkdirAll(dir, 0o755); err != nil {
			return nil, err
		}
		for ; !dirs[dir] && fs.ValidPath(dir); dir = path.Dir(dir) { // the umask must not change a build
			if dirs[dir] = true; root.Chmod(dir, 0o755) != nil {
				return nil, fmt.Errorf("set the mode of %q", dir)
			}
		}
	}
	err := f.repo.bound(ctx).Read(strings.NewReader(ids.String()), func(r *bufio.Reader) error {
		for _, e := range blobs {
			var id string
			var size int64
			if _, err := fmt.Fscanf(r, "%s blob %d\n", &id, &size); err != nil {
				return fmt.Errorf("read %q: %w", e.Name, err)
			}
			head, _ := r.Peek(int(min(size, 4096))) // the copy repeats an error
			if _, isPointer := gitsource.ParsePointer(head); isPointer {
				incomplete = append(incomplete, e.Name)
			}
			if err := extractBlob(root, e, string(head), io.LimitReader(r, size)); err != nil {
				return err
			}
			if _, err := r.Discard(len("\n")); err != nil {
				return err
			}
		}
		return nil
	}, "cat-file", "--batch")
	slices.Sort(incomplete)
	return incomplete, err
}

func extractBlob(root *os.Root, e Entry, head string, content io.Reader) error {
	if e.IsLink() {
		_, err := io.Copy(io.Discard, content)
		return errors.Join(err, root.Symlink(head, e.Name))
	}
	mode := fs.FileMode(0o644)
	if e.mode == "100755" {
		mode = 0o755
	}
	file, err := root.OpenFile(e.Name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, content)
	return errors.Join(err, file.Chmod(mode), file.Close())
}
