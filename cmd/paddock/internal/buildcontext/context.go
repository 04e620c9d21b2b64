// Package buildcontext selects the files of a directory that a build needs, by Docker's rules,
// and packs them as tar archives.
package buildcontext

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/patternmatcher"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/templates/buildplan"
)

const (
	maxEntries = 500_000
	maxNames   = 128 << 20 // bytes in the names and link targets of all entries
	maxLinks   = 40        // followed for one source, as in Linux
)

// Context is the selected part of a directory.
type Context struct {
	Bytes    int64 // of file content
	Warnings []string

	files   Files
	entries []entry // sorted by name, so a directory precedes its content
}

type entry struct {
	name, link string
	size       int64
	mode       fs.FileMode
}

// selection is the state of Select.
type selection struct {
	Context
	ignore   *patternmatcher.PatternMatcher
	dirs     map[string]bool // the directories in entries; true once their content is too
	ignored  bool            // the current source has matched an ignored file
	names    int             // see maxNames
	absolute int             // links with an absolute target
}

// Select finds the files that needs refer to, apart from those that the patterns of a
// .dockerignore exclude. It reads no file content.
func Select(ctx context.Context, root *os.Root, ignore []string, needs []buildplan.Need) (*Context, error) {
	return SelectFrom(ctx, directory{root}, ignore, needs)
}

// SelectFrom is [Select] for any source of files.
func SelectFrom(ctx context.Context, files Files, ignore []string, needs []buildplan.Need) (*Context, error) {
	matcher, err := patternmatcher.New(ignore)
	if err != nil {
		return nil, fault.Wrap(fault.InvalidInput, err, ".dockerignore")
	}
	s := &selection{Context: Context{files: files}, ignore: matcher, dirs: map[string]bool{}}
	for _, need := range needs {
		s.ignored = false
		found, err := s.match(ctx, ".", split(need.Path), 0)
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err != nil:
			return nil, fault.New(fault.InvalidInput, "%s: %v", need.Where, err)
		case found || need.Optional || hasWildcard(need.Path):
		case s.ignored:
			return nil, fault.New(fault.InvalidInput, "%s: %q is excluded by .dockerignore", need.Where, need.Path)
		default:
			return nil, &fault.Error{
				Code: fault.InvalidInput, Message: fmt.Sprintf("%s: %q is not in the build context", need.Where, need.Path),
				Remedy: fmt.Sprintf("correct the path, which is relative to the context %q, or name another directory as the context", files.Name()),
			}
		}
	}
	slices.SortFunc(s.entries, func(a, b entry) int { return strings.Compare(a.name, b.name) })
	s.entries = slices.Compact(s.entries)
	for _, e := range s.entries {
		s.Bytes += e.size
	}
	if s.absolute > 1 {
		s.Warnings = append(s.Warnings, fmt.Sprintf("%d more links have absolute targets", s.absolute-1))
	}
	if len(ignore) == 0 && len(s.entries) > 0 {
		if err := checkIgnoreName(files); err != nil {
			return nil, err
		}
	}
	return &s.Context, nil
}

// split returns the parts of a source. As in Docker, / and a leading .. mean the context itself.
func split(source string) []string {
	return strings.FieldsFunc(path.Clean("/"+source), func(r rune) bool { return r == '/' })
}

func hasWildcard(source string) bool { return strings.ContainsAny(source, `*?[\`) }

// match adds what the pattern with the given parts matches below dir, and reports whether there
// is anything.
func (s *selection) match(ctx context.Context, dir string, parts []string, links int) (bool, error) {
	if len(parts) == 0 {
		return s.walk(ctx, dir)
	}
	names := parts[:1]
	if hasWildcard(parts[0]) {
		all, err := s.files.List(dir)
		if err != nil {
			return false, err
		}
		names = slices.DeleteFunc(all, func(name string) bool {
			ok, _ := path.Match(parts[0], name) // the plan has checked the pattern
			return !ok
		})
	}
	found := false
	for _, name := range names {
		ok, err := s.matchEntry(ctx, path.Join(dir, name), parts[1:], links)
		if err != nil {
			return false, err
		}
		found = found || ok
	}
	return found, nil
}

// matchEntry continues a match at name. A link on the way to a source, or as one, is followed.
func (s *selection) matchEntry(ctx context.Context, name string, rest []string, links int) (bool, error) {
	e, excluded, err := s.stat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	case err != nil:
		return false, err
	case excluded && !(e.mode.IsDir() && s.mayInclude(name)):
		s.ignored = true
		return false, nil
	case e.mode.IsDir():
		s.ignored = s.ignored || excluded
		return s.match(ctx, name, rest, links)
	case e.link == "":
		if len(rest) > 0 {
			return false, nil
		}
		return true, s.add(e)
	case path.IsAbs(e.link) || climbsOut(e):
		return false, errLeaves(e)
	case links == maxLinks:
		return false, fmt.Errorf("%q is part of a loop of links", name)
	}
	if err := s.add(e); err != nil {
		return false, err
	}
	target := split(path.Join(path.Dir(name), e.link))
	for i, part := range target {
		target[i] = buildplan.Literal(part)
	}
	return s.match(ctx, ".", append(target, rest...), links+1)
}

func climbsOut(e entry) bool {
	target := path.Join(path.Dir(e.name), e.link)
	return !path.IsAbs(e.link) && (target == ".." || strings.HasPrefix(target, "../"))
}

func errLeaves(e entry) error {
	return fmt.Errorf("the link %q leads out of the build context, to %q: copy its target into the context, or list it in .dockerignore", e.name, e.link)
}

// walk adds a directory and its content, and reports whether any of it is in the context. Links
// in it stay links.
func (s *selection) walk(ctx context.Context, dir string) (bool, error) {
	if s.dirs[dir] || ctx.Err() != nil {
		return true, ctx.Err()
	}
	e, excluded, err := s.stat(dir)
	if err == nil && !excluded {
		err = s.add(e)
	}
	if err != nil {
		return false, err
	}
	names, err := s.files.List(dir)
	for _, name := range names {
		if err == nil {
			err = s.walkEntry(ctx, path.Join(dir, name))
		}
	}
	_, found := s.dirs[dir]
	if found {
		s.dirs[dir] = true
	}
	return found, err
}

func (s *selection) walkEntry(ctx context.Context, name string) error {
	e, excluded, err := s.stat(name)
	switch {
	case err != nil:
		return err
	case e.mode.IsDir() && (!excluded || s.mayInclude(name)):
		_, err := s.walk(ctx, name)
		return err
	case excluded:
		return nil
	case climbsOut(e):
		return errLeaves(e)
	case path.IsAbs(e.link):
		if s.absolute++; s.absolute == 1 {
			s.Warnings = append(s.Warnings, fmt.Sprintf("%q is copied as a link to the template's %q; the file on this machine is not sent", e.name, e.link))
		}
	}
	return s.add(e)
}

// mayInclude reports whether an exception could apply below an excluded directory.
func (s *selection) mayInclude(dir string) bool {
	return slices.ContainsFunc(s.ignore.Patterns(), func(p *patternmatcher.Pattern) bool {
		if !p.Exclusion() {
			return false
		}
		pattern := strings.Split(filepath.ToSlash(p.String()), "/")
		for i, name := range strings.Split(dir, "/") {
			if i == len(pattern) || strings.Contains(pattern[i], "**") {
				return true
			}
			if ok, err := path.Match(pattern[i], name); !ok && err == nil {
				return false
			}
		}
		return true
	})
}

func (s *selection) stat(name string) (e entry, excluded bool, err error) {
	if e.name = name; name != "." {
		if excluded, err = s.ignore.MatchesOrParentMatches(name); err != nil {
			return e, false, err
		}
	}
	e.mode, e.size, e.link, err = s.files.Stat(name, !excluded)
	return e, excluded, err
}

// add records an entry and the directories above it.
func (s *selection) add(e entry) error {
	if _, has := s.dirs[e.name]; has {
		return nil
	}
	if e.mode.Type()&^(fs.ModeDir|fs.ModeSymlink) != 0 {
		s.Warnings = append(s.Warnings, fmt.Sprintf("%q is a socket, pipe or device, and is left out", e.name))
		return nil
	}
	if e.mode.IsDir() {
		s.dirs[e.name] = false
	}
	if e.name == "." {
		return nil
	}
	if _, has := s.dirs[path.Dir(e.name)]; !has {
		parent, _, err := s.stat(path.Dir(e.name))
		if err == nil {
			err = s.add(parent)
		}
		if err != nil {
			return err
		}
	}
	if s.names += len(e.name) + len(e.link); len(s.entries) == maxEntries || s.names > maxNames {
		return fmt.Errorf("the build context is too large: it has more than %d files, or %d MiB of names; list those that the build does not need in .dockerignore", maxEntries, maxNames>>20)
	}
	s.entries = append(s.entries, e)
	return nil
}
