package blob

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
	"github.com/paddock-dev/paddock/internal/platform/ctxio"
	"github.com/paddock-dev/paddock/internal/platform/diskspace"
)

// Dir stores each key as a file under one directory, which several processes may share. It is safe for
// concurrent use.
type Dir struct {
	path string
	ns   Namespace
}

// OpenDir opens the store at path, creating the directory if necessary. It removes the temporary files of
// processes that crashed.
func OpenDir(path string, ns Namespace) (*Dir, error) {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, fault.Wrap(fault.DataDirUnusable, err, "%s %s", ns.DirSetting, path)
	}
	if err := removeAbandoned(path); err != nil {
		return nil, fault.Wrap(fault.DataDirUnusable, err, "%s %s", ns.DirSetting, path)
	}
	return &Dir{path, ns}, nil
}

// FindDir returns the store at path, or nil if the directory does not exist. It modifies nothing.
func FindDir(path string, ns Namespace) *Dir {
	d := &Dir{path, ns}
	if path == "" || !d.exists() {
		return nil
	}
	return d
}

// Backend returns "dir".
func (d *Dir) Backend() string { return "dir" }

// Location returns the path of key's file.
func (d *Dir) Location(key string) string { return filepath.Join(d.path, key) }

// Open returns the data at key, which the caller must close.
func (d *Dir) Open(_ context.Context, key string) (io.ReadSeekCloser, Info, error) {
	if err := d.ns.check(key); err != nil {
		return nil, Info{}, err
	}
	f, err := os.Open(d.Location(key))
	if err != nil {
		return nil, Info{}, d.wrapError(err, key)
	}
	s, err := f.Stat()
	if err != nil {
		return nil, Info{}, errors.Join(d.wrapError(err, key), f.Close())
	}
	return f, Info{Size: s.Size(), Modified: s.ModTime()}, nil
}

// Stat returns the metadata of key.
func (d *Dir) Stat(_ context.Context, key string) (Info, error) {
	if err := d.ns.check(key); err != nil {
		return Info{}, err
	}
	s, err := os.Stat(d.Location(key))
	if err != nil {
		return Info{}, d.wrapError(err, key)
	}
	return Info{Size: s.Size(), Modified: s.ModTime()}, nil
}

// wrapError adds a fault code to a file system error.
func (d *Dir) wrapError(err error, key string) error {
	if isFull(err) {
		return fault.Wrap(fault.DiskFull, err, "%s %s in %s", d.ns.Noun, key, d.path)
	}
	return d.ns.wrap(err, d.isMissing(err), key, d.path)
}

func isFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// isMissing reports whether err proves that a key is gone, which a missing store directory does not.
func (d *Dir) isMissing(err error) bool { return errors.Is(err, fs.ErrNotExist) && d.exists() }

func (d *Dir) exists() bool {
	s, err := os.Stat(d.path)
	return err == nil && s.IsDir()
}

// Remove removes key if it exists.
func (d *Dir) Remove(_ context.Context, key string) error {
	if err := d.ns.check(key); err != nil {
		return err
	}
	err := os.Remove(d.Location(key))
	if err == nil {
		err = atomicfile.SyncDir(d.Location(path.Dir(key)))
	}
	if err != nil && !d.isMissing(err) {
		return d.wrapError(err, key)
	}
	// Empty directories of the first two levels stay, because a write may be about to use them.
	for dir := path.Dir(key); strings.Count(dir, "/") > 1 && unix.Rmdir(d.Location(dir)) == nil; {
		dir = path.Dir(dir)
	}
	return nil
}

// Free returns the available space in bytes.
func (d *Dir) Free(context.Context) (int64, error) {
	free, err := diskspace.Free(d.path)
	if err != nil {
		return 0, fault.Wrap(d.ns.Unavailable, err, "%s %s", d.ns.DirSetting, d.path)
	}
	return free, nil
}

// List calls each for the keys below dir, or for those without a slash if dir is empty.
func (d *Dir) List(ctx context.Context, dir string, each func(key string, i Info) error) error {
	dir, prefix, err := d.ns.listed(dir)
	if err != nil {
		return err
	}
	var unreadable error
	err = fs.WalkDir(os.DirFS(d.path), cmp.Or(dir, "."), func(key string, entry fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			if info, err = entry.Info(); err != nil && !entry.IsDir() {
				if !errors.Is(err, fs.ErrNotExist) {
					unreadable = d.wrapError(err, key)
				}
				return nil // one unreadable file must not hide the others
			}
		}
		switch {
		case d.isMissing(err):
			return nil
		case err != nil:
			return d.wrapError(err, key)
		case dir == "" && key != "." && info.IsDir():
			return fs.SkipDir
		case ctx.Err() != nil || !info.Mode().IsRegular() || !strings.HasPrefix(key, prefix) || d.ns.check(key) != nil:
			return ctx.Err()
		}
		return each(key, Info{Size: info.Size(), Modified: info.ModTime()})
	})
	return cmp.Or(err, unreadable)
}

// digestAttribute holds a file's SHA-256 in hex, so that Verify need not read the file again.
const digestAttribute = "user.paddock.sha256"

// Verify reports whether the object exists with the given size and digest. An error means that
// the result is unknown.
func (d *Dir) Verify(ctx context.Context, o Object) (bool, error) {
	if err := d.ns.check(o.Key); err != nil {
		return false, err
	}
	size, sum, err := sizeAndDigest(ctx, d.Location(o.Key))
	if d.isMissing(err) {
		return false, nil
	}
	return err == nil && size == o.Size && sum == o.SHA256, d.wrapError(err, o.Key)
}

// sizeAndDigest returns a file's size and digest.
func sizeAndDigest(ctx context.Context, file string) (size uint64, sha256hex string, _ error) {
	f, err := os.Open(file)
	if err != nil {
		return 0, "", err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return 0, "", err
	}
	size = uint64(info.Size()) // never negative
	recorded := make([]byte, hex.EncodedLen(sha256.Size))
	if n, err := unix.Fgetxattr(int(f.Fd()), digestAttribute, recorded); err == nil && n == len(recorded) {
		return size, string(recorded), nil
	}
	digest := sha256.New()
	_, err = io.Copy(digest, ctxio.Reader(ctx, f))
	return size, hex.EncodeToString(digest.Sum(nil)), err
}
