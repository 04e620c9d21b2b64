// Package treetar packs a directory tree into a tar archive and unpacks it.
//
// Archives are untrusted. The package must never write outside the target directory, whatever names and
// links the archive or the directory contains, and must never exceed its limits.
package treetar

import (
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	maxNameBytes = 4096 // the kernel's PATH_MAX
	maxDepth     = 512  // components of a path
)

// Limits bounds one archive. A zero field means no limit.
type Limits struct {
	Entries int   // files, links and directories, including implicit parents
	Bytes   int64 // total file size, including holes
}

// LimitError is the fault.ArchiveRefused for a tree that exceeds its Limits.
type LimitError struct {
	error
	Entries bool // The tree has too many entries, rather than too many bytes.
}

func (e *LimitError) Unwrap() error { return e.error }

// budget tracks usage against Limits.
type budget struct {
	limits  Limits
	entries int
	bytes   int64
}

func (s *budget) take(size int64) error {
	s.entries++
	if s.limits.Entries > 0 && s.entries > s.limits.Entries {
		return &LimitError{fault.New(fault.ArchiveRefused, "the tree has more than %d entries", s.limits.Entries), true}
	}
	if s.limits.Bytes > 0 && size > s.limits.Bytes-s.bytes {
		return &LimitError{fault.New(fault.ArchiveRefused, "the tree has more than %d bytes", s.limits.Bytes), false}
	}
	s.bytes += size
	return nil
}

// cleanName validates an entry's name and returns it relative to the root, which is ".".
func cleanName(name string) (string, error) {
	switch {
	case name == "":
		return "", fault.New(fault.ArchiveRefused, "an entry has no name")
	case len(name) > maxNameBytes:
		return "", fault.New(fault.ArchiveRefused, "entry %q...: the name is longer than %d bytes", name[:64], maxNameBytes)
	case name[0] == '/':
		return "", fault.New(fault.ArchiveRefused, "entry %q: the name is absolute", name)
	case strings.ContainsRune(name, 0):
		return "", fault.New(fault.ArchiveRefused, "entry %q: the name contains a NUL byte", name)
	}
	var parts []string
	for part := range strings.SplitSeq(name, "/") {
		switch part {
		case "", ".":
		case "..":
			return "", fault.New(fault.ArchiveRefused, "entry %q: the name escapes the target directory", name)
		default:
			parts = append(parts, part)
		}
	}
	if len(parts) > maxDepth {
		return "", fault.New(fault.ArchiveRefused, "entry %q...: more than %d directories deep", name[:64], maxDepth)
	}
	if len(parts) == 0 {
		return ".", nil
	}
	return strings.Join(parts, "/"), nil
}
