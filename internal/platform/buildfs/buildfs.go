// Package buildfs manages the root file system during a build or a run's setup. It extracts layers there,
// provides a command's mounts, and finds what the command changed.
package buildfs

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/platform/inroot"
)

const (
	guestFile  = ".paddock/guest"
	privateDir = ".paddock/build" // holds what a command needs but must not leave in the image
	bindDir    = privateDir + "/binds"
	scriptFile = privateDir + "/script"
)

// resolverFiles are written by the host. As in a container, they hide those of the image.
var resolverFiles = []string{"etc/hostname", "etc/hosts", "etc/resolv.conf"}

// isSandboxPath reports whether a path belongs to the sandbox and not to the image.
func (r *Root) isSandboxPath(name string) bool {
	top, _, _ := strings.Cut(name, "/")
	return top == "proc" || top == "sys" || top == "dev" || top == ".paddock" || slices.Contains(resolverFiles, name) || r.linked[name]
}

// Root is a root file system. It is not safe for concurrent use.
type Root struct {
	// OnChange, if set, is called for each path that WriteChanges adds or deletes.
	OnChange func(name string, isDir bool)

	ignore   func(name string) bool // may be nil
	exact    bool                   // layers have modification times in nanoseconds
	dir      string
	resolver map[string][]byte
	linked   map[string]bool // where the resolver files are or have been, because /etc is a link
	overlay  overlay
	baseline *node // the files before the next command
	stale    bool  // baseline must be scanned again
	writes   *writeWatch
	omitted  []string // the sockets and devices that the last scan found
}

// Open takes over the root file system at dir.
func Open(dir string) (*Root, error) {
	r := &Root{dir: dir, resolver: map[string][]byte{}, linked: map[string]bool{}, stale: true}
	etc := r.findEtc()
	for _, name := range resolverFiles {
		if data, err := os.ReadFile(r.path(path.Join(etc, path.Base(name)))); err == nil {
			r.resolver[path.Base(name)] = data
		}
	}
	// Hosts of 0.4.0 and earlier add this directory for the start of the sandbox.
	if err := os.Remove(r.path("tmp/.paddock")); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err := errors.Join(os.MkdirAll(r.path(privateDir), 0o755), os.WriteFile(r.path(scriptFile), nil, 0o755)); err != nil { // any user may run it
		return nil, err
	}
	r.overlay = detectOverlay(r.path(guestFile), r.path(scriptFile), r.path(privateDir))
	var err error
	r.writes, err = newWriteWatch()
	return r, err
}

func (r *Root) path(name string) string { return filepath.Join(r.dir, name) }

// realDir returns the directory that name leads to. If there is none, it returns name, whose next use reports why.
func (r *Root) realDir(name string) string {
	root, err := os.OpenRoot(r.dir)
	if err != nil {
		return name
	}
	defer root.Close()
	dir, err := inroot.Dir(root, name)
	if err != nil {
		return name
	}
	return dir
}

// findEtc returns the directory that /etc leads to, and from now on treats the resolver files there as the sandbox's.
func (r *Root) findEtc() string {
	etc := r.realDir("etc")
	for _, name := range resolverFiles {
		r.linked[path.Join(etc, path.Base(name))] = true
	}
	return etc
}

// completeTmp creates the missing target of a link at /tmp, as the start of a sandbox does.
func (r *Root) completeTmp() error {
	tmp := r.realDir("tmp")
	if _, err := os.Lstat(r.path(tmp)); tmp == "tmp" || !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	r.stale = true
	return errors.Join(os.MkdirAll(r.path(tmp), 0o755), os.Chmod(r.path(tmp), 0o777|fs.ModeSticky))
}

// Prepare records the files, so that WriteChanges can compare them after a command.
func (r *Root) Prepare() (err error) {
	if err := r.completeTmp(); err != nil {
		return err
	}
	etc := r.findEtc()
	for base, want := range r.resolver {
		name := path.Join(etc, base)
		if have, err := os.ReadFile(r.path(name)); err == nil && bytes.Equal(have, want) {
			continue
		}
		r.stale = true
		err := errors.Join(os.MkdirAll(r.path(etc), 0o755), os.RemoveAll(r.path(name)), os.WriteFile(r.path(name), want, 0o644)) // every user reads them
		if err != nil {
			return err
		}
	}
	if r.stale {
		if err := r.rescan(); err != nil {
			return err
		}
	}
	_, err = r.writes.drain()
	return err
}
