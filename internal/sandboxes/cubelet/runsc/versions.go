package runsc

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/diskbudget"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// A memory image loads only in the gVisor revision that wrote it. So a host keeps a copy of each
// version of runsc that it has run, and uses it for that version's images and sandboxes.
// A backup has no such copy, so the versions of earlier releases are also shipped as files beside runsc.

const (
	// versionAnnotation records the version that runs a sandbox.
	versionAnnotation = "dev.paddock.runtime"
	// FirstVersion is that of images and sandboxes from releases that recorded none.
	FirstVersion = host.FirstRunsc
)

// shipped has the version of each such file. A build in a clone may lack them.
var shipped = map[string]string{"runsc-0.2": FirstVersion, "runsc-0.6": "paddock-v0.0.0-20261203234649-79e94b173005"}

// Build is what a runsc program reports about itself.
type Build struct {
	Version     string // empty if the program does not run
	shares      bool   // see share.go
	packs       bool   // see packed.go and export.go
	exactLayers bool   // it loads the sockets and holes of a layer
	assigns     bool   // see standby.go
	journal     bool   // see journal.go
}

// Describe runs binary to learn its version.
func Describe(binary string) Build {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, binary, "--version").Output()
	if err != nil {
		return Build{}
	}
	first, rest, _ := strings.Cut(string(out), "\n")
	has := func(line string) bool { return strings.Contains(rest, line+"\n") }
	return Build{
		Version: strings.TrimPrefix(first, "runsc version "),
		shares:  has("restores: shared"), packs: has("restores: packs"), exactLayers: has("layers: exact"), assigns: has("standby: assign"),
		journal: has("layers: journal"),
	}
}

// Needs returns the version that restores a memory image with the recorded one.
func Needs(recorded string) string {
	if recorded == "" || recorded == "VERSION_MISSING" {
		return FirstVersion
	}
	return recorded
}

// StartedBy returns the version that runs the sandbox with the directory dir.
func StartedBy(dir string) (string, error) {
	var spec specs.Spec
	b, err := os.ReadFile(filepath.Join(bundle(runtime.Sandbox{Dir: dir}), "config.json"))
	if err == nil {
		err = json.Unmarshal(b, &spec)
	}
	return Needs(spec.Annotations[versionAnnotation]), err
}

// Store is a directory with copies of Paddock's builds of runsc, each named after its version.
type Store string

// Path returns the copy of a version, which may come from a sandbox, or "" if there is none.
func (s Store) Path(version string) string {
	if s == "" || !host.IsOwnRunsc(version) {
		return ""
	}
	path := filepath.Join(string(s), version)
	if _, err := os.Stat(path); err != nil {
		return ""
	}
	return path
}

// Versions lists the copies.
func (s Store) Versions() (versions []string, err error) {
	entries, err := os.ReadDir(string(s))
	for _, e := range entries {
		if host.IsOwnRunsc(e.Name()) {
			versions = append(versions, e.Name())
		}
	}
	return versions, ignore.NotExist(err)
}

// retiredMark is the file that keeps a retired version from being added again.
func (s Store) retiredMark(version string) string {
	return filepath.Join(string(s), "retired-"+version)
}

// Retired lists the versions that were retired, on this host or for the whole installation.
func (s Store) Retired() []string { return append(s.marked("retired-"), s.Banned()...) }

// marked lists the versions that have a file with this prefix.
func (s Store) marked(prefix string) (versions []string) {
	entries, _ := os.ReadDir(string(s)) // Add checks again
	for _, e := range entries {
		if version, ok := strings.CutPrefix(e.Name(), prefix); ok && host.IsOwnRunsc(version) {
			versions = append(versions, version)
		}
	}
	return versions
}

// Retire removes a version for good.
func (s Store) Retire(version string) error {
	if err := ignore.NotExist(os.Remove(s.Path(version))); err != nil { // first, to make room on a full disk
		return err
	}
	return errors.Join(os.MkdirAll(string(s), 0o700), os.WriteFile(s.retiredMark(version), nil, 0o600))
}

// UseStore makes the driver use the versions in s, and adds the installed ones if that leaves reserve bytes
// free. Call it before the first start. The driver works after an error too.
func (d *Driver) UseStore(s Store, reserve int64) error {
	d.store = s
	if !host.IsOwnRunsc(d.build.Version) {
		return nil
	}
	err := s.keep(d.binary, d.build.Version, reserve)
	for name, version := range shipped {
		// A banned version is kept too, because it must still control its running sandboxes.
		if version != d.build.Version && !slices.Contains(s.marked("retired-"), version) {
			err = errors.Join(err, ignore.NotExist(s.keep(filepath.Join(filepath.Dir(d.binary), name), version, reserve)))
		}
	}
	return err
}

// keep copies a program into the store, unless it is there.
func (s Store) keep(binary, version string, reserve int64) error {
	info, err := os.Stat(binary)
	if err != nil {
		return err
	}
	// This also replaces a copy that a power loss cut short, so a start need not wait for the disk.
	path, draft := filepath.Join(string(s), version), filepath.Join(string(s), "draft")
	if have, err := os.Stat(path); err == nil && have.Size() == info.Size() && have.ModTime().Equal(info.ModTime()) {
		return nil
	}
	var disk unix.Statfs_t
	if err := errors.Join(os.MkdirAll(string(s), 0o700), os.RemoveAll(draft), unix.Statfs(string(s), &disk)); err != nil {
		return err
	}
	if int64(disk.Bavail)*disk.Bsize < info.Size()+reserve {
		return unix.ENOSPC
	}
	f, err := os.OpenFile(draft, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(copyFrom(f, binary), f.Close(), os.Chtimes(draft, time.Time{}, info.ModTime())); err != nil {
		return errors.Join(err, os.Remove(draft))
	}
	return os.Rename(draft, path)
}

var adding sync.Mutex // guards the draft of Add

// Add stores a version from a reader, if it has the size and the digest and leaves reserve bytes free.
func (s Store) Add(version, sha256hex string, size, reserve int64, from io.Reader) error {
	if !host.IsOwnRunsc(version) {
		return fault.New(fault.InvalidInput, "%.100q is not a version of Paddock's runsc", version)
	}
	adding.Lock()
	defer adding.Unlock()
	if s.isBanned(version) {
		return host.RuntimeRetired(version)
	}
	if s.Path(version) != "" {
		return nil
	}
	if _, err := os.Stat(s.retiredMark(version)); err == nil {
		return &fault.Error{
			Code: fault.MemoryIncompatible, Message: "runtime " + version + " was retired on this host",
			Remedy: "resume with --files-only, or delete " + s.retiredMark(version) + " on the host",
		}
	}
	draft := filepath.Join(string(s), "download")
	defer os.Remove(draft)
	if err := os.MkdirAll(string(s), 0o700); err != nil {
		return err
	}
	if problem := diskbudget.Problem(string(s), size+reserve); problem != "" {
		return fault.New(fault.DiskFull, "runtime %s: %s", version, problem)
	}
	f, err := os.OpenFile(draft, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	digest := sha256.New()
	_, err = io.Copy(io.MultiWriter(f, digest), io.LimitReader(from, size))
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if hex.EncodeToString(digest.Sum(nil)) != sha256hex {
		return fault.New(fault.ChecksumMismatch, "runtime %s does not have its SHA-256", version)
	}
	return os.Rename(draft, filepath.Join(string(s), version))
}

func copyFrom(to *os.File, path string) error {
	from, err := os.Open(path)
	if err != nil {
		return err
	}
	defer from.Close()
	_, err = io.Copy(to, from)
	return err
}

// program is one version of runsc.
type program struct{ path, version string }

func (d *Driver) installed() program { return program{d.binary, d.build.Version} }

// programFor returns the stored copy of a recorded version, or else the installed program.
// A copy runs from memory, because the data directory may forbid execution.
func (d *Driver) programFor(recorded string) (program, error) {
	version := Needs(recorded)
	if recorded == d.build.Version || version == d.build.Version {
		return d.installed(), nil
	}
	path := d.store.Path(version)
	if path == "" {
		return d.installed(), nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.loaded[version] == nil {
		f, err := load(path)
		if err != nil {
			return program{}, fmt.Errorf("loading runsc %s: %w", version, err)
		}
		d.loaded[version] = f
	}
	return program{fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), d.loaded[version].Fd()), version}, nil
}

// isLoaded reports whether path is one that programFor returns for a copy, in any process.
func isLoaded(path string) bool {
	ok, _ := filepath.Match("/proc/*/fd/*", path) // the pattern is valid
	return ok
}

// programOf returns the program that controls a sandbox.
func (d *Driver) programOf(id string) (program, error) {
	return d.programFor(d.versionOf(id))
}

// versionOf returns the recorded version that runs a sandbox.
func (d *Driver) versionOf(id string) string {
	s, ok, _ := d.read(id) // if it fails, the program reports the error
	version := s.Spec.Annotations[versionAnnotation]
	// During an upgrade, a cubelet that records no version may have started the new runsc.
	if !ok || version == "" && s.Sandbox.Identity != 0 {
		return d.build.Version
	}
	return version
}

// load copies a program into an immutable file in memory.
func load(path string) (*os.File, error) {
	const flags = unix.MFD_CLOEXEC | unix.MFD_ALLOW_SEALING
	fd, err := unix.MemfdCreate("runsc", flags|unix.MFD_EXEC)
	if errors.Is(err, unix.EINVAL) { // before Linux 6.3
		fd, err = unix.MemfdCreate("runsc", flags)
	}
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(fd), "runsc") // a descriptor is not negative
	if err = copyFrom(f, path); err == nil {
		_, err = unix.FcntlInt(f.Fd(), unix.F_ADD_SEALS, unix.F_SEAL_WRITE|unix.F_SEAL_GROW|unix.F_SEAL_SHRINK|unix.F_SEAL_SEAL)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
