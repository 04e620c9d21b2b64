// Package datadir manages a machine's data directory: its layout, locks and secrets. It must never write a
// secret to a file that other users can read.
package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

// secretsName is the subdirectory that holds secrets. Its presence identifies a data directory.
const secretsName = "secrets"

// Dir is a data directory that is known to be writable.
type Dir struct{ Path string }

// Open creates the directory with mode 0700 and checks that it is writable. It rejects a directory such as
// /tmp, which holds unrelated files and is accessible to other users. Errors are fault.DataDirUnusable.
func Open(path string) (*Dir, error) {
	abs, err := filepath.Abs(path)
	if err == nil {
		err = os.MkdirAll(abs, 0o700)
	}
	if err == nil {
		err = restrictToOwner(abs)
	}
	if err == nil {
		(&Dir{abs}).ReleaseBallast()
		err = probe(abs)
	}
	if err == nil {
		err = mkdirPrivate(filepath.Join(abs, secretsName))
	}
	if err != nil {
		return nil, fault.Wrap(fault.DataDirUnusable, err, "data directory %s", path)
	}
	return &Dir{abs}, nil
}

// restrictToOwner removes group and other permissions from a data directory or an empty directory.
func restrictToOwner(dir string) error {
	open, err := openToOthers(dir)
	if err != nil || !open {
		return err
	}
	return os.Chmod(dir, 0o700)
}

// openToOthers reports whether dir has group or other permissions. It returns an error if such a directory
// is neither empty nor a data directory.
func openToOthers(dir string) (bool, error) {
	info, err := os.Stat(dir)
	if err != nil || info.Mode().Perm()&0o077 == 0 {
		return false, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return true, err
	}
	// The root of a new ext4 file system has lost+found.
	if slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() != "lost+found" }) {
		if _, err := os.Stat(filepath.Join(dir, secretsName)); err != nil {
			return true, fmt.Errorf("it contains files that are not Paddock's and is accessible to other users (mode %04o): choose a dedicated directory", info.Mode().Perm())
		}
	}
	return true, nil
}

// mkdirPrivate creates dir if necessary and sets its mode to 0700.
func mkdirPrivate(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return os.Chmod(dir, 0o700)
}

// probe checks that dir is writable, after removing stale temporary files.
func probe(dir string) error {
	sweep(dir)
	f, err := os.CreateTemp(dir, ".probe-*")
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// sweep removes the temporary files of killed processes. These files are short-lived, so one that is older
// than a minute is abandoned.
func sweep(dir string) {
	for _, pattern := range []string{".probe-*", ".new-*", secretsName + "/.new-*"} {
		left, _ := filepath.Glob(filepath.Join(dir, pattern)) // only a bad pattern fails
		for _, path := range left {
			if info, err := os.Lstat(path); err == nil && time.Since(info.ModTime()) > time.Minute {
				_ = os.Remove(path) // it may be gone already; otherwise the next start tries again
			}
		}
	}
}

// Lock takes the directory's exclusive lock for a role, until release is called or the process exits. If
// the lock is held, it returns fault.DataDirLocked with the holder's PID. The lock file is never removed,
// because two processes could then lock different files with the same name.
func (d *Dir) Lock(role string) (release func() error, err error) {
	path := filepath.Join(d.Path, role+".lock")
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fault.Wrap(fault.DataDirUnusable, err, "lock for %s", role)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		defer func() { _ = f.Close() }() // nothing was written to it
		if !errors.Is(err, unix.EWOULDBLOCK) {
			return nil, fault.Wrap(fault.DataDirUnusable, err, "lock for %s", role)
		}
		return nil, fault.New(fault.DataDirLocked, "%s in %s%s", role, d.Path, describeHolder(path))
	}
	// The PID is only informational; flock provides the exclusion.
	truncateErr := f.Truncate(0)
	_, err = fmt.Fprintln(f, os.Getpid())
	if err := errors.Join(truncateErr, err); err != nil {
		return nil, errors.Join(fault.Wrap(fault.DataDirUnusable, err, "lock for %s", role), f.Close())
	}
	return f.Close, nil
}

func describeHolder(path string) string {
	b, err := os.ReadFile(path)
	if pid := strings.TrimSpace(string(b)); err == nil && pid != "" {
		return ", held by process " + pid
	}
	return ""
}

// Secrets fills the unset secrets of a from the directory, and generates those that are missing. Concurrent
// callers get the same values. Errors are fault.DataDirUnusable.
func (d *Dir) Secrets(a config.Auth) (config.Auth, error) {
	for _, s := range []struct {
		file     string
		into     *config.Secret
		read     func(path string) ([]byte, error)
		generate func() string
	}{
		// E2B's SDKs require this key format.
		{"api-key", &a.APIKey, textfile.ReadFile, func() string { return id.Secret("e2b_", 20) }},
		{"callback-token", &a.CallbackToken, readKey, func() string { return id.Secret("", 32) }},
		{"host-token", &a.HostToken, textfile.ReadFile, func() string { return id.Secret("", 32) }},
	} {
		if *s.into != "" {
			continue
		}
		v, err := d.secret(s.file, s.read, s.generate)
		if err != nil {
			return a, fault.Wrap(fault.DataDirUnusable, err, "secret %s", s.file)
		}
		*s.into = config.Secret(v)
	}
	return a, nil
}

// EncryptionKey returns the key that encrypts what the master and the cloud role store, and generates it
// if the directory has none.
func (d *Dir) EncryptionKey() (config.Secret, error) {
	v, err := d.secret("encryption-key", readKey, func() string { return id.Secret("", 32) })
	if err != nil {
		return "", fault.Wrap(fault.DataDirUnusable, err, "secret encryption-key")
	}
	return config.Secret(v), nil
}

// EncryptionKeys reads the generated encryption key, and the one that it replaced, if any.
func (d *Dir) EncryptionKeys() (key, previous config.Secret, _ error) {
	// ReplaceEncryptionKey writes in the opposite order, so a reader cannot miss the key in use.
	current, err := readKey(filepath.Join(d.Path, secretsName, "encryption-key"))
	replaced, errReplaced := readKey(filepath.Join(d.Path, secretsName, "previous-encryption-key"))
	if err = errors.Join(err, ignore.NotExist(errReplaced)); err != nil {
		return "", "", fault.Wrap(fault.DataDirUnusable, err, "secret encryption-key")
	}
	return config.Secret(strings.TrimSpace(string(current))), config.Secret(strings.TrimSpace(string(replaced))), nil
}

// EncryptionKeyNotices reports a key file that an editor has saved in another encoding.
func (d *Dir) EncryptionKeyNotices() []string {
	key, _, _ := d.EncryptionKeys() // the caller has read them
	if encoding := textfile.Encoding(key.Reveal()); encoding != "" {
		return []string{"secrets/encryption-key " + encoding + ", and all of its bytes count: if stored data cannot be decrypted, save it as plain UTF-8, and otherwise leave it unchanged"}
	}
	return nil
}

// ReplaceEncryptionKey saves the key in use as the previous one, and generates a new one.
func (d *Dir) ReplaceEncryptionKey(inUse config.Secret) error {
	err := atomicfile.Replace(filepath.Join(d.Path, secretsName, "previous-encryption-key"), []byte(inUse.Reveal()+"\n"))
	if err == nil {
		err = atomicfile.Replace(filepath.Join(d.Path, secretsName, "encryption-key"), []byte(id.Secret("", 32)+"\n"))
	}
	if err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "secret encryption-key")
	}
	return nil
}

// readKey reads a key that encrypts or signs. It decodes nothing, because stored data depends on every byte.
func readKey(path string) ([]byte, error) { return os.ReadFile(path) }

func (d *Dir) secret(name string, read func(path string) ([]byte, error), generate func() string) (string, error) {
	dir := filepath.Join(d.Path, secretsName)
	if err := mkdirPrivate(dir); err != nil {
		return "", err
	}
	path := filepath.Join(dir, name)
	b, err := read(path)
	if errors.Is(err, os.ErrNotExist) {
		if err := atomicfile.Create(path, []byte(generate()+"\n")); err != nil && !errors.Is(err, os.ErrExist) {
			return "", err
		}
		b, err = read(path)
	}
	if err != nil {
		return "", err
	}
	v := strings.TrimSpace(string(b))
	if v == "" {
		return "", fmt.Errorf("%s is empty: delete it to have it regenerated", path)
	}
	return v, os.Chmod(path, 0o600)
}
