package gitpack

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
)

const (
	maxTreeBytes = 8 << 20
	maxParents   = 64
	// A few small trees can describe any number of paths, so these bound a comparison.
	maxDiffEntries = 2_000_000
	maxOpenEntries = 400_000 // in a directory and those above it
	maxPath        = 4096
)

// Modes of tree entries, without their permission bits.
const (
	modeMask      = 0o170000
	modeTree      = 0o040000
	modeSubmodule = 0o160000
)

// Entry is a name in a tree. The zero value stands for a name that is absent.
type Entry struct {
	Mode uint32
	ID   string
}

// IsSubmodule reports whether e points at a commit of another repository.
func (e Entry) IsSubmodule() bool { return e.Mode&modeMask == modeSubmodule }

// IsRegular reports whether e is a file, and not a link or a submodule.
func (e Entry) IsRegular() bool { return e.Mode&modeMask == 0o100000 }

func (e Entry) isTree() bool { return e.Mode&modeMask == modeTree }

// IsID reports whether id is an object id in lowercase hex.
func IsID(id string) bool {
	return (len(id) == 40 || len(id) == 64) && strings.Trim(id, "0123456789abcdef") == ""
}

func (s *Store) read(id string, t Type) (*bufio.Reader, error) {
	o := s.byID[id]
	switch {
	case o == nil || o.Type != t:
		return nil, fmt.Errorf("%s %s is missing", typeNames[t], id)
	case t == Tree && o.Size > maxTreeBytes:
		return nil, fmt.Errorf("tree %s has over %d MiB", id, maxTreeBytes>>20)
	}
	return bufio.NewReader(s.Open(o)), nil
}

// commit returns a commit's tree, followed by its parents.
func (s *Store) commit(id string) (links []string, _ error) {
	r, err := s.read(id, Commit)
	if err != nil {
		return nil, err
	}
	for field := "tree "; ; field = "parent " {
		line, _ := r.ReadSlice('\n') // a line that is cut short is not a valid field
		link, ok := strings.CutPrefix(strings.TrimSuffix(string(line), "\n"), field)
		switch {
		case !ok && links != nil:
			return links, nil
		case !ok || len(link) != len(id) || !IsID(link) || len(links) > maxParents:
			return nil, fmt.Errorf("commit %s is malformed", id)
		}
		links = append(links, link)
	}
}

// tree returns the entries of a tree, or none for the empty id. It rejects names that a checkout
// could read as other paths than Diff reports.
func (s *Store) tree(id string) (map[string]Entry, error) {
	entries := map[string]Entry{}
	if id == "" {
		return entries, nil
	}
	r, err := s.read(id, Tree)
	if err != nil {
		return nil, err
	}
	for {
		header, err := r.ReadSlice(0)
		if errors.Is(err, io.EOF) && len(header) == 0 {
			return entries, nil
		}
		digits, name, _ := strings.Cut(strings.TrimSuffix(string(header), "\x00"), " ")
		mode, errMode := strconv.ParseUint(digits, 8, 32)
		target, errID := s.readID(r)
		_, repeated := entries[name]
		if errors.Join(err, errMode, errID) != nil || repeated || name == "" || name == "." || name == ".." || strings.Contains(name, "/") || strings.EqualFold(name, ".git") {
			return nil, fmt.Errorf("tree %s has a malformed or repeated entry %.100q", id, name)
		}
		entries[name] = Entry{uint32(mode), target}
	}
}

// Reach checks that the commit tip reaches every one of entries, without leaving them. It returns
// the parents at which the history leaves them.
func (s *Store) Reach(ctx context.Context, tip string, entries []*Object) (boundary []string, _ error) {
	visited := map[string]bool{} // has a key for each entry
	for _, o := range entries {
		if _, repeated := visited[o.ID]; repeated || o.ID == "" {
			return nil, errors.New("the pack repeats an object, or has a delta without a base")
		}
		visited[o.ID] = false
	}
	var pending []string
	reached, outside := 0, map[string]bool{}
	visit := func(id string) (inside bool) {
		seen, inside := visited[id]
		if inside && !seen {
			visited[id], pending = true, append(pending, id)
			reached++
		}
		return inside
	}
	if !visit(tip) || s.byID[tip].Type != Commit {
		return nil, fmt.Errorf("the pack lacks commit %s", tip)
	}
	for ; len(pending) > 0 && ctx.Err() == nil; pending = pending[1:] {
		switch id := pending[0]; s.byID[id].Type {
		case Commit:
			links, err := s.commit(id)
			if err != nil {
				return nil, err
			}
			for i, link := range links {
				if !visit(link) && i > 0 {
					outside[link] = true
				}
			}
		case Tree:
			names, err := s.tree(id)
			if err != nil {
				return nil, err
			}
			for _, e := range names {
				if !e.IsSubmodule() {
					visit(e.ID)
				}
			}
		default:
		}
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	} else if reached < len(entries) {
		return nil, fmt.Errorf("the pack has %d objects that are not part of the branch", len(entries)-reached)
	}
	return slices.Sorted(maps.Keys(outside)), nil
}

// Diff calls changed, in a fixed order, for each file, link or submodule that differs between two
// commits, with its entry in the second.
func (s *Store) Diff(ctx context.Context, from, to string, changed func(path string, now Entry)) error {
	a, errFrom := s.commit(from)
	b, errTo := s.commit(to)
	if err := errors.Join(errFrom, errTo); err != nil {
		return err
	}
	d := &differ{Store: s, changed: changed}
	return d.compare(ctx, "", a[0], b[0], 0)
}

type differ struct {
	*Store
	changed func(string, Entry)
	entries int // read so far
}

func (d *differ) compare(ctx context.Context, dir, from, to string, open int) error {
	if from == to {
		return nil
	}
	a, errFrom := d.tree(from)
	b, errTo := d.tree(to)
	if err := errors.Join(errFrom, errTo, ctx.Err()); err != nil {
		return err
	}
	d.entries, open = d.entries+len(a)+len(b)+1, open+len(a)+len(b)
	if d.entries > maxDiffEntries || open > maxOpenEntries || len(dir) > maxPath {
		return errors.New("it changes too many paths, or one that is too long")
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		oldFile, oldTree := a[name].split()
		newFile, newTree := b[name].split()
		if oldFile != newFile {
			d.changed(dir+name, newFile)
		}
		if err := d.compare(ctx, dir+name+"/", oldTree, newTree, open); err != nil {
			return err
		}
	}
	return nil
}

// split returns e if it is not a tree, and otherwise the tree's id.
func (e Entry) split() (file Entry, tree string) {
	if e.isTree() {
		return Entry{}, e.ID
	}
	return e, ""
}

// Lookup returns the file, link or submodule at a path of a commit, or the zero Entry.
func (s *Store) Lookup(commit, path string) (file Entry, _ error) {
	links, err := s.commit(commit)
	if err != nil {
		return file, err
	}
	tree := links[0]
	for name := range strings.SplitSeq(path, "/") {
		entries, err := s.tree(tree)
		if err != nil {
			return Entry{}, err
		}
		file, tree = entries[name].split()
	}
	return file, nil
}

// LookupFold is Lookup without regard to case. Of the names that match in one directory, it takes the first.
func (s *Store) LookupFold(commit, path string) (file Entry, _ error) {
	links, err := s.commit(commit)
	if err != nil {
		return file, err
	}
	tree := links[0]
	for name := range strings.SplitSeq(path, "/") {
		entries, err := s.tree(tree)
		if err != nil {
			return Entry{}, err
		}
		first := ""
		for candidate := range entries {
			if strings.EqualFold(candidate, name) && (first == "" || candidate < first) {
				first = candidate
			}
		}
		file, tree = entries[first].split()
	}
	return file, nil
}
