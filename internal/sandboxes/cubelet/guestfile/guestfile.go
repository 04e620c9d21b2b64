// Package guestfile supplies the guest program to sandboxes whose template has another one.
//
// A guest is identified by its SHA-256. Sandboxes and saved memory hold hard links to it, so its bytes stay for as
// long as anything needs them. gVisor restores memory over other bytes without complaint, so each file is verified.
package guestfile

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/durable"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// Path is the location of the guest in a sandbox, without the leading slash.
const Path = ".paddock/guest"

// maxRemembered bounds the digests that a Supply remembers.
const maxRemembered = 4096

// Supply has the guest that was installed when the cubelet started. It is safe for concurrent use.
// The zero value has none, but still provides the guests of saved memory.
type Supply struct {
	installed *os.File // stays readable when an upgrade replaces it
	size      int64
	digest    string

	copying sync.Mutex
	copy    string // in the data directory; made at the first need

	mu      sync.Mutex
	digests map[any]string // by artifact ID or fileVersion
}

type fileVersion struct {
	device, inode uint64
	size          int64
	modified      unix.Timespec
}

// Open reads the installed guest. copyPath must be on the file system of the sandboxes.
func (s *Supply) Open(installed, copyPath string) error {
	if err := os.RemoveAll(copyPath); err != nil {
		return err
	}
	f, err := os.Open(installed)
	if err != nil {
		return err
	}
	digest, size, err := sum(f)
	if err != nil {
		return errors.Join(err, f.Close())
	}
	s.installed, s.size, s.digest, s.copy = f, size, digest, copyPath
	return nil
}

// Close releases the installed guest. Sandboxes keep theirs.
func (s *Supply) Close() error {
	if s.installed == nil {
		return nil
	}
	return errors.Join(s.installed.Close(), os.RemoveAll(s.copy))
}

// Current returns the digest of the installed guest, or "" if there is none.
func (s *Supply) Current() string { return s.digest }

// For returns the digest of the guest to put over a template that is mounted at root, or "" if it needs none.
func (s *Supply) For(artifact, root string) (string, error) {
	if s.digest == "" {
		return "", nil
	}
	baked, err := s.digestOf(artifact, func() (*os.File, error) { return os.OpenInRoot(root, Path) })
	if err != nil || baked == s.digest {
		return "", err
	}
	return s.digest, nil
}

// Place puts a guest at Path below dir. saved is its file in saved memory, if any.
func (s *Supply) Place(dir, digest, saved string) error {
	from, to := saved, filepath.Join(dir, Path)
	if err := s.verify(saved, digest); err != nil {
		if digest != s.digest {
			return savedstate.Damaged(filepath.Base(saved), err)
		}
		if err := s.ensureCopy(); err != nil {
			return err
		}
		from = s.copy
	}
	// Every user of the sandbox runs it, whatever the umask or a transfer has done to the modes.
	parent := filepath.Dir(to)
	return cmp.Or(os.RemoveAll(dir), os.MkdirAll(parent, 0o700), os.Chmod(parent, 0o755), Link(from, to), os.Chmod(to, 0o755))
}

// Verify returns fault.MemoryImageDamaged unless the guest of saved memory is intact, or Place can do without it.
// With quick, it trusts an earlier result for an unmodified file.
func (s *Supply) Verify(saved, digest string, quick bool) error {
	var st unix.Stat_t
	if !quick && unix.Stat(saved, &st) == nil {
		s.mu.Lock()
		delete(s.digests, fileVersion{st.Dev, st.Ino, st.Size, st.Mtim})
		s.mu.Unlock()
	}
	if err := s.verify(saved, digest); err != nil && digest != s.digest {
		return savedstate.Damaged(filepath.Base(saved), err)
	}
	return nil
}

// Link is os.Link, but copies a file that has reached its limit of links.
func Link(from, to string) error {
	if err := os.Link(from, to); !errors.Is(err, unix.EMLINK) {
		return err
	}
	b, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return durable.Replace(to, b)
}

func (s *Supply) ensureCopy() error {
	s.copying.Lock()
	defer s.copying.Unlock()
	if s.verify(s.copy, s.digest) == nil {
		return nil
	}
	b, err := io.ReadAll(io.NewSectionReader(s.installed, 0, s.size))
	if err != nil {
		return err
	}
	if fmt.Sprintf("%x", sha256.Sum256(b)) != s.digest {
		return &fault.Error{Code: fault.ToolMissing, Message: s.installed.Name() + " was overwritten after the cubelet started", Remedy: "restart the cubelet"}
	}
	return durable.Replace(s.copy, b)
}

func (s *Supply) verify(path, want string) error {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return err
	}
	got, err := s.digestOf(fileVersion{st.Dev, st.Ino, st.Size, st.Mtim}, func() (*os.File, error) { return os.Open(path) })
	if err == nil && got != want {
		return errors.New("wrong checksum")
	}
	return err
}

func (s *Supply) digestOf(key any, open func() (*os.File, error)) (string, error) {
	s.mu.Lock()
	digest, known := s.digests[key]
	s.mu.Unlock()
	if known {
		return digest, nil
	}
	f, err := open()
	if err != nil {
		return "", err
	}
	defer f.Close()
	if digest, _, err = sum(f); err != nil {
		return "", err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.digests == nil || len(s.digests) == maxRemembered {
		s.digests = map[any]string{}
	}
	s.digests[key] = digest
	return digest, nil
}

func sum(r io.Reader) (digest string, size int64, _ error) {
	h := sha256.New()
	size, err := io.Copy(h, r)
	return hex.EncodeToString(h.Sum(nil)), size, err
}
