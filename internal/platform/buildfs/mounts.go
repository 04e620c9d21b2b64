package buildfs

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/templates/buildlink"
)

// secretDir is in memory and outside the image. A secret's path is only a link to it, so a command
// that moves or archives the surrounding directory does not take the secret along.
const secretDir = "dev/shm/.secrets"

// Mounts are the files that exist only while one command runs. A sandbox cannot mount anything, so
// they are renamed into place.
type Mounts struct {
	Script string // the path of the command's script, if it has one

	root *Root
	undo []func() error
}

// ReceiveBinds stores the sources of the next command's bind mounts.
func (r *Root) ReceiveBinds(archive io.Reader) error {
	binds := &Root{dir: r.path(bindDir)}
	if err := errors.Join(os.RemoveAll(binds.dir), os.MkdirAll(binds.dir, 0o700)); err != nil {
		return err
	}
	return binds.Extract(archive)
}

// Mount provides the script, caches, bind mounts and secrets of c. New caches belong to uid and gid. The caller
// must close the result, even after an error.
func (r *Root) Mount(c buildlink.Command, uid, gid int) (*Mounts, error) {
	m := &Mounts{root: r}
	if c.Script == "" && len(c.Caches)+len(c.Binds)+len(c.Secrets) == 0 {
		return m, nil
	}
	if err := os.MkdirAll(r.path(privateDir), 0o755); err != nil {
		return m, err
	}
	if c.Script != "" {
		m.Script = r.path(scriptFile)
		if err := os.WriteFile(m.Script, []byte(c.Script), 0o755); err != nil { // any user may run it
			return m, err
		}
	}
	add := map[string]func() error{}
	for _, target := range c.Caches {
		add[target] = func() error { return m.addCache(target, c.CacheOptions[target], uid, gid) }
	}
	for i, target := range c.Binds {
		add[target] = func() error { return m.place(r.path(path.Join(bindDir, strconv.Itoa(i))), target, os.RemoveAll) }
	}
	for _, target := range slices.Sorted(maps.Keys(add)) { // parents first
		if err := add[target](); err != nil {
			return m, fmt.Errorf("mount %s: %w", target, err)
		}
	}
	for i, s := range c.Secrets {
		if err := m.addSecret(r.path(path.Join(secretDir, strconv.Itoa(i))), s); err != nil {
			return m, fmt.Errorf("secret mount %s: %w", s.Path, err)
		}
	}
	return m, nil
}

func (m *Mounts) addCache(target string, o buildlink.CacheOptions, uid, gid int) error {
	sum := sha256.Sum256([]byte(target))
	cache := m.root.path(privateDir + "/cache-" + hex.EncodeToString(sum[:8]))
	remove := func(at string) error { return os.Rename(at, cache) }
	if o.Temporary {
		if target == "/dev/shm" { // it is a tmpfs already, and cannot be renamed
			return nil
		}
		cache, remove = m.root.path(privateDir+"/tmpfs"), os.RemoveAll
	}
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return err
	}
	if err := errors.Join(os.Chown(cache, cmp.Or(int(o.UID), uid), cmp.Or(int(o.GID), gid)), unix.Chmod(cache, cmp.Or(o.Mode&0o7777, 0o755))); err != nil {
		return err
	}
	return m.place(cache, target, remove)
}

// place moves source to a path of the image. Close takes it away with remove.
func (m *Mounts) place(source, target string, remove func(at string) error) error {
	at := m.root.path(target)
	if resolved, err := filepath.EvalSymlinks(at); err == nil {
		at = resolved
	}
	if err := m.vacate(at, remove); err != nil {
		return err
	}
	return os.Rename(source, at)
}

func (m *Mounts) addSecret(file string, s buildlink.Secret) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o711); err != nil {
		return err
	}
	m.undo = append(m.undo, func() error { return os.RemoveAll(filepath.Dir(file)) })
	at := m.root.path(s.Path)
	// The command may replace the link by an edited copy.
	err := errors.Join(os.WriteFile(file, s.Data, 0o600), os.Chown(file, int(s.UID), int(s.GID)), os.Chmod(file, fs.FileMode(s.Mode&0o777)), m.vacate(at, os.RemoveAll))
	if err != nil {
		return err
	}
	return os.Symlink(file, at)
}

// vacate moves aside what is at a path and creates its missing parents. Close calls remove and
// moves it back, following the parent if the command has renamed it.
func (m *Mounts) vacate(at string, remove func(at string) error) error {
	if err := m.makeParent(at); err != nil {
		return err
	}
	parent, err := os.Open(filepath.Dir(at))
	if err != nil {
		return err
	}
	m.undo = append(m.undo, parent.Close)
	now := func() string { return filepath.Join(currentPath(parent), filepath.Base(at)) }
	aside := m.root.path(privateDir + "/aside-" + strconv.Itoa(len(m.undo)))
	switch err := errors.Join(os.RemoveAll(aside), os.Rename(at, aside)); {
	case err == nil:
		m.undo = append(m.undo, func() error { return os.Rename(aside, now()) })
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	m.undo = append(m.undo, func() error { return remove(now()) })
	return nil
}

// currentPath returns where an open directory is now, or where it was if it has been removed.
func currentPath(dir *os.File) string {
	name, linkErr := os.Readlink("/proc/self/fd/" + strconv.Itoa(int(dir.Fd())))
	opened, openedErr := dir.Stat()
	found, foundErr := os.Stat(name)
	if errors.Join(linkErr, openedErr, foundErr) != nil || !os.SameFile(opened, found) {
		return dir.Name()
	}
	return name
}

func (m *Mounts) makeParent(at string) error {
	dir := filepath.Dir(at)
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := m.makeParent(dir); err != nil {
		return err
	}
	m.undo = append(m.undo, func() error {
		_ = os.Remove(dir) // it stays if the command put something there
		return nil
	})
	return os.Mkdir(dir, 0o755)
}

// Close removes the mounts and restores what they hid.
func (m *Mounts) Close() error {
	var errs []error
	for _, undo := range slices.Backward(m.undo) {
		if err := undo(); !errors.Is(err, fs.ErrNotExist) { // the command may have removed it
			errs = append(errs, err)
		}
	}
	m.undo = nil
	return errors.Join(errs...)
}
