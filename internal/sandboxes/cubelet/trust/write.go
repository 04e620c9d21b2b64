package trust

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

const maxSteps = 64 // names that are looked up for one path

// location is where a path leads.
type location struct {
	path   string            // without symbolic links
	entry  *envdpb.EntryInfo // nil if the file is missing
	shared bool              // another user than root can change a directory on the way
}

// locate follows the symbolic links in an absolute path.
func (s Sandbox) locate(ctx context.Context, name string) (at location, err error) {
	at.path = "/"
	rest, sticky := name, false
	for range maxSteps {
		var part string
		part, rest, _ = strings.Cut(strings.TrimLeft(rest, "/"), "/")
		next := path.Join(at.path, part)
		e, known := s.seen[next]
		if !known {
			if e, err = s.Files.Stat(ctx, next, "root"); err != nil && !errors.Is(err, fault.FileNotFound) {
				return at, err
			}
			s.seen[next] = e
		}
		// In a sticky directory, such as Nix's store, users cannot replace a directory of root's.
		target, owned := e.GetSymlinkTarget(), e.GetOwner() == "root" || e.GetOwner() == "0"
		at.shared = at.shared || sticky && (!owned || target != "" || e.GetType() != envdpb.FileType_FILE_TYPE_DIRECTORY)
		switch sticky = false; {
		case path.IsAbs(target):
			at.path, rest = "/", target+"/"+rest
		case target != "":
			at.path, rest = "/", at.path+"/"+target+"/"+rest
		case e == nil && slices.Contains(strings.Split(rest, "/"), ".."):
			return at, fmt.Errorf("%s leads through the missing directory %s", name, next)
		case e == nil || rest == "":
			at.path, at.entry = path.Join(next, rest), e
			return at, nil
		default:
			writable := e.GetMode()&0o022 != 0
			at.path, sticky = next, writable && strings.Contains(e.GetPermissions(), "t")
			at.shared = at.shared || writable && !sticky || !owned
		}
	}
	return at, fmt.Errorf("%s has too many levels", name)
}

// empty reports whether a file is known to have been missing or empty when Install began.
func (s Sandbox) empty(ctx context.Context, name string) bool {
	at, err := s.locate(ctx, name)
	return err == nil && at.entry.GetSize() == 0
}

func (s Sandbox) mounted(ctx context.Context, at location) bool {
	return slices.ContainsFunc(s.Mounts, func(dir string) bool {
		if mount, err := s.locate(ctx, dir); err == nil {
			dir = mount.path
		}
		return strings.HasPrefix(at.path+"/", dir+"/")
	})
}

func (s Sandbox) write(ctx context.Context, name string, data []byte) error {
	return s.writeAs(ctx, name, "root", data)
}

// writeAs gives a new file to owner. A file that exists keeps its owner and group.
func (s Sandbox) writeAs(ctx context.Context, name, owner string, data []byte) error {
	at, err := s.locate(ctx, name)
	if err != nil {
		return err
	}
	if s.mounted(ctx, at) {
		return fmt.Errorf("%s is on a mount", name)
	}
	// A guest reports only the end of a chain of links, so that must be the same kind of file.
	similar := path.Base(at.path) == path.Base(name) || strings.Contains(path.Base(at.path), "ca-bundle")
	if !s.Fresh && (!similar || at.shared && at.path != path.Join(runDir, path.Base(name))) {
		return fmt.Errorf("a user may have redirected %s", name)
	}
	if at.entry != nil {
		owner = at.entry.GetOwner() + ":" + at.entry.GetGroup()
	}
	target := &hostpb.WriteFileTarget{Path: at.path}
	if name == sudoersFile {
		target.Mode = new(uint32(0o440))
	}
	_, err = s.Files.WriteFile(ctx, target, owner, bytes.NewReader(data))
	return err
}
