package blob

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
	"github.com/paddock-dev/paddock/internal/platform/ctxio"
	"github.com/paddock-dev/paddock/internal/platform/diskspace"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
)

// tempPrefix starts the names of temporary files. No valid key has it.
const tempPrefix = ".put-"

// PutFile renames a file into the store. It copies and removes one that is on another file system.
func (d *Dir) PutFile(ctx context.Context, key, file string) error {
	if err := d.ns.check(key); err != nil {
		return err
	}
	return d.wrapError(d.move(ctx, key, file), key)
}

func (d *Dir) move(ctx context.Context, key, file string) error {
	in, err := os.Open(file)
	if err != nil {
		return err
	}
	defer in.Close()
	if err := in.Sync(); err != nil {
		return err
	}
	if err := diskspace.Check(d.path, 0); err != nil { // the file may have outgrown its estimate
		return err
	}
	if err := d.publish(file, key, os.Rename); err == nil {
		return d.syncParents(key)
	} else if !errors.Is(err, unix.EXDEV) {
		return err
	}
	err = d.write(key, os.Rename, func(out *os.File) error {
		_, err := io.Copy(out, ctxio.Reader(ctx, in))
		return err
	})
	if err != nil {
		return err
	}
	return os.Remove(file)
}

// Put stores body, which must have o's size and digest, and replaces any data at its key.
func (d *Dir) Put(_ context.Context, o Object, body io.Reader) error {
	if err := d.ns.check(o.Key); err != nil {
		return err
	}
	size := int64(o.Size) // the caller limits it
	return d.receive(o.Key, newCheckedBody(body, size, size, o.SHA256), os.Rename)
}

// Create stores a body of at most limit bytes. size is -1 and sha256hex is empty if they are unknown.
// If key exists, Create still reads all of body, and then returns fault.AlreadyExists.
func (d *Dir) Create(key string, body io.Reader, size, limit int64, sha256hex string) error {
	if err := d.ns.check(key); err != nil {
		return err
	}
	checked := newCheckedBody(body, size, limit, sha256hex)
	if _, err := os.Lstat(d.Location(key)); err == nil {
		// The sender takes this error for success, so the first writer's file must be durable.
		return cmp.Or(checked.discard(), d.wrapError(d.syncParents(key), key), d.errExists(key))
	}
	return d.receive(key, checked, os.Link)
}

func (d *Dir) errExists(key string) error {
	return &fault.Error{Code: fault.AlreadyExists, Message: d.ns.Noun + " " + key + " exists", Remedy: "treat the upload as done"}
}

// placeFunc gives a file its final name: os.Rename to replace, or os.Link to create.
type placeFunc func(from, to string) error

// receive stores body and records its digest.
func (d *Dir) receive(key string, body *checkedBody, place placeFunc) error {
	var disk unix.Statfs_t
	if unix.Statfs(d.path, &disk) == nil && disk.Blocks > 0 && body.size > int64(disk.Bavail)*disk.Bsize {
		return d.wrapError(unix.ENOSPC, key) // before it fills the disk that the database may share
	}
	err := d.write(key, place, func(f *os.File) error {
		if _, err := io.Copy(f, body); err != nil {
			return err
		}
		_ = unix.Fsetxattr(int(f.Fd()), digestAttribute, []byte(body.sum()), 0) // without it, Verify reads the file
		return nil
	})
	if errors.Is(err, fs.ErrExist) {
		return d.errExists(key)
	}
	return cmp.Or(body.err, d.wrapError(err, key))
}

// write fills a temporary file and publishes it as key.
func (d *Dir) write(key string, place placeFunc, fill func(*os.File) error) error {
	if err := d.stage(key, place, fill); err != nil {
		return err
	}
	return d.syncParents(key)
}

// stage is like write, but leaves the directories unsynced.
func (d *Dir) stage(key string, place placeFunc, fill func(*os.File) error) error {
	f, err := d.createTemp()
	if err != nil {
		return err
	}
	defer func() {
		_ = os.Remove(f.Name()) // it may have been renamed
		_ = f.Close()           // the data was synced
	}()
	if err := fill(f); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	return d.publish(f.Name(), key, place)
}

// createTemp returns a locked temporary file. Until it is locked, another process's OpenDir can remove it.
func (d *Dir) createTemp() (*os.File, error) {
	for {
		f, err := os.CreateTemp(d.path, tempPrefix+"*")
		if err != nil {
			return nil, err
		}
		if err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err == nil {
			if _, err = os.Lstat(f.Name()); err == nil {
				return f, nil
			}
		}
		_, _ = os.Remove(f.Name()), f.Close() // it is empty
		if !errors.Is(err, unix.EWOULDBLOCK) && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
}

func (d *Dir) publish(file, key string, place placeFunc) (err error) {
	dir := path.Dir(key)
	if dir == "." || !d.exists() { // never recreate a store that is not mounted
		return place(file, d.Location(key))
	}
	for range 3 { // a concurrent Remove may take the directory while it is empty
		if err = os.MkdirAll(d.Location(dir), 0o700); err == nil {
			err = place(file, d.Location(key))
		}
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return err
}

func (d *Dir) syncParents(key string) (err error) {
	for dir := key; dir != "." && err == nil; {
		dir = path.Dir(dir)
		err = atomicfile.SyncDir(d.Location(dir))
	}
	return err
}

// removeAbandoned removes unlocked temporary files. A live writer holds a lock on its file.
func removeAbandoned(path string) error {
	found, err := filepath.Glob(filepath.Join(path, tempPrefix+"*"))
	if err != nil {
		return err
	}
	var errs []error
	for _, name := range found {
		f, err := os.Open(name)
		if err != nil {
			continue // it was renamed or removed meanwhile
		}
		if unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil {
			errs = append(errs, ignore.NotExist(os.Remove(name))) // its writer may have just published it
		}
		errs = append(errs, f.Close())
	}
	return errors.Join(errs...)
}
