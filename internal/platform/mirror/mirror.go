// Package mirror keeps two directory trees equal by copying changes in both directions.
//
// Each side has a Tree, which remembers every file as it was when it was last sent or received. That is how it finds
// its own changes, and how it notices that both sides have changed one file. What a Tree receives is untrusted, and
// never reaches outside its directory.
package mirror

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	maxEntries = 1_000_000
	maxDepth   = 256
	// clockTick bounds the time in which a second write to a file can get the time of the first.
	clockTick = 10 * time.Millisecond
)

const leadsOutside = "it is a link that may lead outside the directory"

// Options configures a Tree.
type Options struct {
	// Follower makes the tree take every change, whatever has happened to its own copy.
	Follower bool
	// Guarded protects what the other side has never seen: a skipped file is neither removed nor replaced, and no link may lead through one.
	Guarded bool
	// Ignore lists paths, relative to the top, that belong to something else.
	Ignore []string
	// Skipped, if not nil, is called for each file that either side leaves out.
	Skipped func(name, reason string)
}

// Tree is one side of a mirror. It is not safe for concurrent use.
type Tree struct {
	root    *os.Root
	file    string // the name in root of the only file, unless the tree is a directory
	o       Options
	nodes   map[string]*node // by the name below the top, which is "."
	watcher *watcher
	changed map[string]bool
	exits   map[string]bool // the last parts of the names of the links that were skipped
	newest  time.Time       // of the files that the current scan has found changed
}

// node is a file as the other side knows it.
type node struct {
	info     fs.FileInfo
	children map[string]bool // the full names of a directory's entries
	link     string
	skipped  string // why it is not copied
	inPlace  bool   // its last change has kept its inode
}

// Open returns the tree at a path, which is a directory unless isFile is set. Its first scan finds all files changed.
func Open(at string, isFile bool, o Options) (*Tree, error) {
	t := &Tree{o: o, nodes: map[string]*node{}, changed: map[string]bool{}, exits: map[string]bool{}}
	if isFile {
		at, t.file = filepath.Dir(at), filepath.Base(at)
	}
	var err error
	if t.root, err = os.OpenRoot(at); err != nil {
		return nil, err
	}
	if !isFile {
		t.watcher = newWatcher()
	}
	return t, nil
}

// Close releases the tree's descriptors.
func (t *Tree) Close() {
	t.watcher.close()
	_ = t.root.Close() // nothing is written through it
}

// Detached reports whether the tree's directory has been moved or removed, and whether it is empty.
func (t *Tree) Detached() (detached, empty bool) {
	own, ownErr := t.root.Stat(".")
	named, namedErr := os.Stat(t.root.Name())
	if ownErr == nil && namedErr == nil && os.SameFile(own, named) {
		return false, false
	}
	names, _ := t.list(".") // a directory that was removed cannot be listed
	return true, len(names) == 0
}

// Reattach follows the directory that now has the tree's path.
func (t *Tree) Reattach() error {
	root, err := os.OpenRoot(t.root.Name())
	if err != nil {
		return err
	}
	t.Close()
	t.root, t.watcher = root, nil
	if t.file == "" {
		t.watcher = newWatcher()
	}
	return nil
}

// local returns the name in root of an entry.
func (t *Tree) local(name string) string {
	if t.file != "" {
		return t.file
	}
	return name
}

func (t *Tree) list(dir string) ([]string, error) {
	f, err := t.root.OpenFile(dir, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a pipe may have replaced it
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return f.Readdirnames(-1)
}

func isMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// same reports whether a file is unchanged. The entries of a directory are no part of it, and neither is the time of its
// status, which also changes when another of its names is removed.
func same(a, b fs.FileInfo) bool {
	return a.Mode() == b.Mode() && (a.IsDir() || os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime()))
}

// staysInside reports whether a link's target cannot leave the tree. After a name, ".." could follow another link upward.
func staysInside(name, target string) bool {
	parts := strings.Split(target, "/")
	up := 0
	for ; len(parts) > 0 && (parts[0] == ".." || parts[0] == "."); parts = parts[1:] {
		up += len(parts[0]) - 1
	}
	return target != "" && !path.IsAbs(target) && !strings.ContainsAny(target, `\:`) && up <= strings.Count(name, "/") && !slices.Contains(parts, "..")
}

// Scan looks for changes. Unless thorough is set, it looks only where the system has reported some, if it can report them.
func (t *Tree) Scan(thorough bool) error {
	names, complete := t.watcher.drain()
	if thorough || !complete {
		names = []string{"."}
	}
	t.newest = time.Time{}
	for _, name := range names { // A directory precedes its entries.
		if parent := t.nodes[path.Dir(name)]; name != "." && (parent == nil || parent.children == nil) {
			continue
		}
		if err := t.visit(name); err != nil {
			return err
		}
	}
	if age := time.Since(t.newest); age.Abs() < clockTick {
		time.Sleep(clockTick - age) // so that any write after the copy changes the file's time
	}
	return nil
}

// Acknowledge says that the other side has the changes that were found so far.
func (t *Tree) Acknowledge() { clear(t.changed) }

// visit compares an entry, and everything below it, with what the other side knows.
func (t *Tree) visit(name string) error {
	if slices.Contains(t.o.Ignore, name) {
		return nil
	}
	info, err := t.root.Lstat(t.local(name))
	if isMissing(err) || errors.Is(err, fs.ErrPermission) {
		t.forget(name, true)
		return nil
	}
	if err != nil {
		return err
	}
	n := t.nodes[name]
	if n == nil || !same(n.info, info) || !info.IsDir() && changeTime(n.info) != changeTime(info) {
		n = t.describe(name, info, n)
		if err := t.remember(name, n, true); err != nil {
			return err
		}
		if t.changed[name] = true; info.ModTime().After(t.newest) && time.Until(info.ModTime()) < clockTick {
			t.newest = info.ModTime()
		}
	}
	if n.children == nil {
		return nil
	}
	t.watcher.add(t.root.Name(), name) // before the list, so that no entry goes unnoticed
	names, err := t.list(name)
	if errors.Is(err, fs.ErrPermission) {
		t.changed[name] = true
		return t.remember(name, &node{info: info, skipped: "it cannot be read"}, true)
	}
	if err != nil && !isMissing(err) {
		return err
	}
	entries := maps.Clone(n.children)
	for _, entry := range names {
		entries[path.Join(name, entry)] = true
	}
	for entry := range entries {
		if err := t.visit(entry); err != nil {
			return err
		}
	}
	return nil
}

// describe returns the node of a file that has changed since old, which may be nil.
func (t *Tree) describe(name string, info fs.FileInfo, old *node) *node {
	n := &node{info: info}
	switch {
	case strings.Count(name, "/") >= maxDepth:
		n.skipped = "it is too deep"
	case info.Mode().IsRegular():
		n.inPlace = old != nil && os.SameFile(old.info, info) && (old.inPlace || !t.changed[name])
	case t.file != "":
		n.skipped = "it is not a regular file"
	case info.IsDir():
		n.children = map[string]bool{}
	case info.Mode()&fs.ModeSymlink == 0:
		n.skipped = "it is a socket, a pipe or a device"
	default:
		if n.link, _ = t.root.Readlink(name); !staysInside(name, n.link) { // It is empty if the link is gone.
			n.skipped, t.exits[path.Base(name)] = leadsOutside, true
		}
	}
	return n
}

// remember replaces an entry's node. A directory that stays one keeps its entries.
func (t *Tree) remember(name string, n *node, own bool) error {
	if old := t.nodes[name]; old != nil && old.children != nil && n.children != nil {
		n.children = old.children
	} else {
		t.forget(name, own)
	}
	if t.nodes[name] = n; name != "." {
		t.nodes[path.Dir(name)].children[name] = true
	}
	if len(t.nodes) > maxEntries {
		return fault.New(fault.InvalidInput, "the directory has more than %d files", maxEntries)
	}
	return nil
}

// forget drops an entry and everything below it. If the change is this side's own, the other side will hear of it.
func (t *Tree) forget(name string, own bool) {
	n := t.nodes[name]
	if n == nil {
		return
	}
	for child := range n.children {
		t.forget(child, own)
	}
	if delete(t.nodes, name); name != "." {
		delete(t.nodes[path.Dir(name)].children, name)
	}
	if own {
		t.changed[name] = true
	}
}
