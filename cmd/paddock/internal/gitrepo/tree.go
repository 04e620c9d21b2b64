package gitrepo

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/paddock-dev/paddock/internal/workspaces/gitsource"
)

const (
	maxTreeBytes = 64 << 20 // of the tree objects that a Tree has read
	maxPath      = 4096     // of a name and of a link's target, as in Linux
)

// The modes of Git's tree entries, besides regular files.
const (
	modeTree       = "40000"
	modeLink       = "120000"
	modeSubmodule  = "160000"
	modeExecutable = "100755"
)

// Tree is a directory of a commit. It reads only the objects that are asked for, and writes
// nothing to disk. Submodules are empty directories, and LFS files are pointers.
type Tree struct {
	ID string

	name           string
	sizes, content *catFile

	mu         sync.Mutex // an open file holds it
	dirs       map[string]map[string]treeEntry
	treeBytes  int64
	incomplete map[string]bool
}

type treeEntry struct{ mode, id string }

// Tree opens a directory, which the caller closes. It fails with fs.ErrNotExist if there is none.
func (f Files) Tree(ctx context.Context, dir string) (*Tree, error) {
	id, _, err := f.find(ctx, dir, "tree")
	if err != nil {
		return nil, err
	}
	t := &Tree{ID: id, name: dir, dirs: map[string]map[string]treeEntry{}, incomplete: map[string]bool{}}
	if t.sizes, err = f.repo.catFile(ctx, "--batch-check"); err != nil {
		return nil, err
	}
	if t.content, err = f.repo.catFile(ctx, "--batch"); err != nil {
		t.sizes.close()
		return nil, err
	}
	return t, nil
}

// Close ends the tree's git processes.
func (t *Tree) Close() {
	t.sizes.close()
	t.content.close()
}

// Name returns the directory's path in the commit.
func (t *Tree) Name() string { return t.name }

// Incomplete returns the submodules and LFS files that have been read, whose content is not in the commit.
func (t *Tree) Incomplete() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Sorted(maps.Keys(t.incomplete))
}

// List returns the sorted names in a directory.
func (t *Tree) List(dir string) ([]string, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e, err := t.lookUp(dir)
	if err != nil {
		return nil, err
	}
	entries, err := t.entries(e)
	return slices.Sorted(maps.Keys(entries)), err
}

// Stat describes a file, and follows no link. Without details, it reads only directories.
func (t *Tree) Stat(name string, details bool) (mode fs.FileMode, size int64, link string, _ error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e, err := t.lookUp(name)
	switch mode = 0o644; {
	case err != nil:
		return 0, 0, "", err
	case e.mode == modeSubmodule && details:
		t.incomplete[name] = true
		fallthrough
	case e.mode == modeSubmodule || e.mode == modeTree:
		return fs.ModeDir | 0o755, 0, "", nil
	case e.mode == modeLink:
		var target []byte
		if details {
			target, err = t.read(e.id, maxPath)
		}
		return fs.ModeSymlink | 0o777, 0, string(target), err
	case e.mode == modeExecutable:
		mode = 0o755
	}
	if details {
		size, err = t.sizes.ask(e.id)
	}
	return mode, size, "", err
}

// Open opens a file. Other calls wait until it is closed.
func (t *Tree) Open(name string) (io.ReadCloser, error) {
	t.mu.Lock()
	e, err := t.lookUp(name)
	var size int64
	if err == nil {
		size, err = t.content.ask(e.id)
	}
	if err != nil {
		t.mu.Unlock()
		return nil, err
	}
	head, _ := t.content.out.Peek(int(min(size, gitsource.MaxPointer+1))) // a read repeats the error
	if _, isPointer := gitsource.ParsePointer(head); isPointer {
		t.incomplete[name] = true
	}
	return treeFile{io.LimitReader(t.content.out, size), t}, nil
}

type treeFile struct {
	io.Reader
	tree *Tree
}

func (f treeFile) Close() error {
	defer f.tree.mu.Unlock()
	_, err := io.Copy(io.Discard, f.Reader)
	if err == nil {
		_, err = f.tree.content.out.Discard(len("\n"))
	}
	return err
}

func (t *Tree) lookUp(name string) (treeEntry, error) {
	e := treeEntry{modeTree, t.ID}
	if name == "." {
		return e, nil
	}
	if len(name) > maxPath {
		return e, fmt.Errorf("the path %.100q... is too long", name)
	}
	for part := range strings.SplitSeq(name, "/") {
		entries, err := t.entries(e)
		if e = entries[part]; err != nil || e.id == "" {
			return e, cmp.Or(err, fs.ErrNotExist)
		}
	}
	return e, nil
}

// entries returns the content of a directory, or nothing for anything else.
func (t *Tree) entries(dir treeEntry) (map[string]treeEntry, error) {
	if known, ok := t.dirs[dir.id]; ok || dir.mode != modeTree {
		return known, nil
	}
	data, err := t.read(dir.id, maxTreeBytes-t.treeBytes)
	if err != nil {
		return nil, err
	}
	t.treeBytes += int64(len(data))
	entries, idSize := map[string]treeEntry{}, len(dir.id)/2
	for len(data) > 0 {
		head, rest, _ := bytes.Cut(data, []byte{0})
		mode, name, _ := strings.Cut(string(head), " ")
		if len(rest) < idSize || name == "" || name == "." || name == ".." || strings.Contains(name, "/") {
			return nil, fmt.Errorf("the Git tree %s is malformed", dir.id)
		}
		entries[name], data = treeEntry{strings.TrimLeft(mode, "0"), hex.EncodeToString(rest[:idSize])}, rest[idSize:]
	}
	t.dirs[dir.id] = entries
	return entries, nil
}

// read returns an object of at most limit bytes.
func (t *Tree) read(id string, limit int64) ([]byte, error) {
	size, err := t.sizes.ask(id)
	if err == nil && size > limit {
		err = errors.New("the commit has too many files, or a link that is too long")
	}
	if err == nil {
		_, err = t.content.ask(id)
	}
	if err != nil {
		return nil, err
	}
	data := make([]byte, size+int64(len("\n")))
	_, err = io.ReadFull(t.content.out, data)
	return data[:size], err
}

// catFile is a `git cat-file` that answers one request at a time.
type catFile struct {
	in    *os.File
	out   *bufio.Reader
	close func()
}

func (r Repo) catFile(ctx context.Context, mode string) (*catFile, error) {
	stdin, in, err := os.Pipe() // with any other reader, a git that has failed would be awaited until the next request
	if err != nil {
		return nil, err
	}
	out, stdout := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		err := r.bound(ctx)(stdin, stdout, "cat-file", mode)
		_, _ = stdin.Close(), stdout.CloseWithError(cmp.Or(err, io.ErrUnexpectedEOF)) // the reader gets the error
	}()
	return &catFile{in, bufio.NewReaderSize(out, 64<<10), func() {
		_, _ = in.Close(), out.Close() // nothing is buffered
		<-done
	}}, nil
}

// ask requests an object and returns its size.
func (c *catFile) ask(id string) (size int64, _ error) {
	_, _ = io.WriteString(c.in, id+"\n") // the read has the cause of a failure
	line, err := c.out.ReadString('\n')
	if err != nil {
		return 0, err
	}
	if _, err := fmt.Sscanf(line, "%s %s %d", new(string), new(string), &size); err != nil {
		return 0, fmt.Errorf("the repository lacks the Git object %s", id)
	}
	return size, nil
}
