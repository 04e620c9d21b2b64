package cubelet

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/cubelet/durable"
	"github.com/paddock-dev/paddock/internal/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/fault"
)

// What a directory of kept state has. The layer is all that was written; the
// memory has it once more, in the runtime's own form: a runtime of another
// version may not read that, and a resume from files then uses the layer.
const (
	keptPrefix = "kept-"
	layerFile  = "layer.tar"
	memoryDir  = "memory"
	keptFile   = "kept.json" // comes last
	unfinished = ".tmp"
)

// kept is the state of a sandbox at one moment, on disk.
type kept struct {
	Dir        string `json:"dir,omitempty"` // in the box's directory
	WithMemory bool   `json:"with_memory"`
	Bytes      int64  `json:"bytes"`
	// Token is what the guest in that memory asks of callers.
	Token string `json:"token,omitempty"`
	// Runtime is the version of the runtime that wrote the memory; empty if unknown.
	Runtime string `json:"runtime_version,omitempty"`
}

// keep writes the state of s into the directory at path, which appears whole
// or not at all. The sandbox is frozen meanwhile, and afterwards: thaw it.
func (c *Cubelet) keep(ctx context.Context, s *instance, path string, withMemory bool) (k kept, err error) {
	k = kept{Dir: filepath.Base(path), WithMemory: withMemory, Token: s.entry.AccessToken}
	freezer, _ := s.driver.(runtime.Freezer)
	differ, ok := s.driver.(runtime.Differ)
	checkpointer, can := s.driver.(runtime.Checkpointer)
	if freezer == nil || !ok {
		return k, fault.New(fault.Unsupported, "sandbox %s: driver %s cannot pause or snapshot; use another driver", s.id, s.entry.Driver)
	}
	if withMemory && !can {
		return k, fault.New(fault.Unsupported, "sandbox %s: driver %s cannot keep its memory; ask without it", s.id, s.entry.Driver)
	}
	limit, err := s.roomToKeep(c.dir, withMemory)
	if err != nil {
		return k, err
	}
	draft := path + unfinished
	if err := errors.Join(os.RemoveAll(draft), os.RemoveAll(path), os.Mkdir(draft, 0o700)); err != nil {
		return k, fault.Wrap(fault.DataDir, err, "state of sandbox %s", s.id)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.RemoveAll(draft))
		}
	}()
	if err := freezer.Freeze(ctx, s.box.ID); err != nil {
		return k, fault.Wrap(fault.RuntimeFailed, err, "freezing sandbox %s", s.id)
	}
	if err := s.writeLayer(ctx, differ, filepath.Join(draft, layerFile), limit); err != nil {
		return k, fault.Wrap(fault.RuntimeFailed, err, "layer of sandbox %s", s.id)
	}
	if withMemory {
		dir := filepath.Join(draft, memoryDir)
		if err := os.Mkdir(dir, 0o700); err != nil {
			return k, fault.Wrap(fault.DataDir, err, "memory of sandbox %s", s.id)
		}
		if err := checkpointer.Checkpoint(ctx, s.box.ID, dir, true); err != nil {
			return k, fault.Wrap(fault.RuntimeFailed, err, "memory of sandbox %s", s.id)
		}
		k.Runtime = checkpointer.WrittenBy(dir)
	}
	return k, c.finish(&k, draft, path, &k)
}

// layerLimit bounds the archive of what a sandbox wrote, in bytes. The size of its
// writable layer does not: holes take no room there. The factor is for headers.
func (e entry) layerLimit() int64 { return 2 * e.Writable }

// finish makes a draft last, with what is told of it, and gives it its name.
func (c *Cubelet) finish(k *kept, draft, path string, told any) (err error) {
	if k.Bytes, err = occupied(draft); err == nil {
		err = syncTree(draft)
	}
	var b []byte
	if err == nil {
		b, err = json.Marshal(told)
	}
	if err == nil {
		err = durable.Replace(filepath.Join(draft, keptFile), b)
	}
	if err == nil {
		err = os.Rename(draft, path)
	}
	if err == nil {
		err = durable.SyncDir(filepath.Dir(path))
	}
	if err != nil {
		return fault.Wrap(fault.DataDir, err, "%s", path)
	}
	return nil
}

// readKept reads what is told of kept state that is whole.
func readKept(path string) (k kept, err error) {
	b, err := os.ReadFile(filepath.Join(path, keptFile))
	if err == nil {
		err = json.Unmarshal(b, &k)
	}
	return k, err
}

// roomToKeep refuses what the disk of dir would not hold: as much as the sandbox
// may have written, and the memory that it has now. It returns how many bytes the
// layer may take, which holes can make larger than what was written.
func (s *instance) roomToKeep(dir string, withMemory bool) (limit int64, err error) {
	written, memory := s.writtenBytes(), int64(0)
	if withMemory {
		memory = written + s.group.Usage().MemBytes
	}
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, fault.Wrap(fault.DataDir, err, "%s", dir)
	}
	room := int64(st.Bavail)*st.Bsize - minFree
	if need := written + memory; room < need {
		return 0, fault.New(fault.DiskFull, "sandbox %s: its state may take %d MiB, and %s has %d MiB left beside its reserve",
			s.id, need>>20, dir, max(0, room)>>20)
	}
	return min(s.entry.layerLimit(), room-memory), nil
}

// writtenBytes is what the sandbox has on disk of its own.
func (s *instance) writtenBytes() int64 {
	n, err := occupied(s.box.Dir)
	if err != nil {
		return s.entry.Writable
	}
	return n + heldBytes(s.entry.Kernel.PID, s.box.Dir)
}

// heldBytes is what a process has on disk below dir in files without a name:
// where the runtime's layers are, so that none outlives it.
func heldBytes(pid int, dir string) (n int64) {
	fds := fmt.Sprintf("/proc/%d/fd", pid)
	names, err := os.ReadDir(fds)
	if err != nil {
		return 0 // it has ended
	}
	seen := map[uint64]bool{}
	for _, f := range names {
		path := filepath.Join(fds, f.Name())
		to, err := os.Readlink(path)
		if err != nil || !strings.HasPrefix(to, dir+"/") || !strings.HasSuffix(to, " (deleted)") {
			continue
		}
		var st unix.Stat_t
		if unix.Stat(path, &st) == nil && !seen[st.Ino] {
			seen[st.Ino] = true
			n += st.Blocks * 512
		}
	}
	return n
}

// occupied is what the files of a directory take of the disk. What a runtime has
// mounted below it is not entered: a sandbox's root would count its template.
func occupied(dir string) (n int64, err error) {
	var device uint64
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if errors.Is(err, os.ErrNotExist) {
			return nil // it was there a moment ago
		}
		if err != nil {
			return err
		}
		var st unix.Stat_t
		err = unix.Lstat(path, &st)
		if errors.Is(err, os.ErrNotExist) {
			return nil
		}
		if path == dir {
			device = st.Dev
		}
		if err == nil && d.IsDir() && st.Dev != device {
			return filepath.SkipDir
		}
		n += st.Blocks * 512
		return err
	})
	return n, err
}

// syncTree makes the files of a directory last.
func syncTree(dir string) error {
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		return errors.Join(f.Sync(), f.Close())
	})
}

// share gives what is kept in from another place, without a copy: files of kept
// state are never written again.
func share(from, to string) error {
	if err := os.RemoveAll(to); err != nil {
		return err
	}
	return filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(from, path)
		switch {
		case err != nil:
			return err
		case d.IsDir():
			return os.Mkdir(filepath.Join(to, rel), 0o700)
		case rel == keptFile:
			return nil // it is another's word
		}
		return os.Link(path, filepath.Join(to, rel))
	})
}

// dropKept removes all kept state in the box of s but the one that is meant.
func (c *Cubelet) dropKept(s *instance, but string) error {
	dir := c.journal.path(s.box.ID)
	names, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	var errs []error
	for _, n := range names {
		if strings.HasPrefix(n.Name(), keptPrefix) && n.Name() != but {
			errs = append(errs, os.RemoveAll(filepath.Join(dir, n.Name())))
		}
	}
	return errors.Join(errs...)
}

// keptPath is where the state of a life is kept.
func (c *Cubelet) keptPath(s *instance, generation int64) string {
	return filepath.Join(c.journal.path(s.box.ID), fmt.Sprintf("%s%d", keptPrefix, generation))
}

// thaw lets s go on. It must not stay frozen: one that cannot be thawed has
// ended when it returns an error.
func (c *Cubelet) thaw(ctx context.Context, s *instance) error {
	freezer, ok := s.driver.(runtime.Freezer)
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTime)
	defer cancel()
	err := freezer.Thaw(ctx, s.box.ID)
	if err == nil || !s.entry.Kernel.Alive() {
		c.lowerMemory(s)
		return nil
	}
	return errors.Join(fmt.Errorf("sandbox %s cannot go on: %w", s.id, err), s.group.Destroy(ctx))
}

// origin is what a sandbox begins with instead of its template alone.
type origin struct {
	path   string
	memory bool
	token  string // see kept.Token
	cached bool   // it is of the startCache: nobody asked for it
}

func (o *origin) withMemory() bool { return o != nil && o.memory }
