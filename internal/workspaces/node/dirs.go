package node

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// dirs names the Node's files. Root owns everything except the checkout, a clone in progress, and
// the directories that an execution hands to the user inside its scratch directory.
type dirs struct {
	state, workspace string
	accountHome      string // see user.accountHome
}

func (d dirs) journal() string { return filepath.Join(d.state, "journal") }

// scratch is an execution's directory, which is removed when the execution ends.
func (d dirs) scratch(execution string) string { return filepath.Join(d.state, "scratch", execution) }

func (d dirs) checkout() string {
	return filepath.Join(d.workspace, filepath.Base(nodelink.CheckoutDir))
}

// managed has the Node's files that must last as long as the checkout.
func (d dirs) managed() string { return filepath.Join(d.workspace, ".paddock") }

// plugins is beside the checkout because the cloud role does not install a plugin again when a
// Workspace starts in a new sandbox.
func (d dirs) plugins() string { return filepath.Join(d.managed(), "plugins") }

func (d dirs) createState() error {
	return errors.Join(os.MkdirAll(d.scratch(""), 0o755), os.MkdirAll(d.journal(), 0o700))
}

// createWorkspace takes the workspace directory from its owner in the template. Otherwise
// the agent could rename the Node's files.
func (d dirs) createWorkspace() error {
	if err := os.MkdirAll(d.plugins(), 0o755); err != nil {
		return err
	}
	return errors.Join(os.Chown(d.workspace, os.Getuid(), os.Getgid()), os.Chmod(d.workspace, 0o755))
}

// syncVolume makes the workspace durable if it is a volume. Any other ends with the sandbox.
func (d dirs) syncVolume() error {
	var workspace, parent unix.Stat_t
	if err := errors.Join(unix.Stat(d.workspace, &workspace), unix.Stat(filepath.Dir(d.workspace), &parent)); err != nil || workspace.Dev == parent.Dev {
		return err
	}
	dir, err := os.Open(d.workspace)
	if err != nil {
		return err
	}
	defer dir.Close()
	return unix.Syncfs(int(dir.Fd()))
}

// The reserve is released in stages, so that each stage leaves enough for the later ones.
const (
	reserveSize     = 16 << 20 // during a session
	keepForDelivery = 12 << 20 // thread records may use the rest
	keepForResults  = 1 << 20  // a delivery may use the rest
	reserveStep     = 256 << 10
)

// reserve is a file that holds disk space, so that the Node can record and deliver a session whose
// agent has filled the disk.
type reserve struct {
	path string
	mu   sync.Mutex
	size int64
}

func newReserve(path string) *reserve {
	r := &reserve{path: path}
	if info, err := os.Stat(path); err == nil {
		r.size = info.Size()
	}
	return r
}

// grow enlarges the reserve to size, if the disk has room for that.
func (r *reserve) grow(size int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f, err := os.OpenFile(r.path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return
	}
	defer f.Close()
	if unix.Fallocate(int(f.Fd()), 0, 0, size) == nil {
		r.size = max(r.size, size)
	} else {
		_ = f.Truncate(r.size) // give back a partial allocation
	}
}

// release frees up to n bytes but keeps at least keep, and reports whether it freed any.
func (r *reserve) release(n, keep int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	size := max(r.size-n, keep)
	if size >= r.size || os.Truncate(r.path, size) != nil {
		return false
	}
	r.size = size
	return true
}

// retry calls write, and releases space for as long as it fails because the disk is full.
func (r *reserve) retry(keep int64, write func() error) error {
	for {
		if err := write(); !isDiskFull(err) || !r.release(reserveStep, keep) {
			return err
		}
	}
}

func isDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}
