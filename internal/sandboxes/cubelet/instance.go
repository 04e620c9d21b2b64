package cubelet

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/cgroup"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/egress"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/guestclient"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/hostpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
)

// state is the lifecycle state of an instance.
type state string

const (
	starting state = "starting"
	running  state = "running"
	stopping state = "stopping"
	exited   state = "exited"

	pausing     state = "pausing"
	paused      state = "paused"
	resuming    state = "resuming"
	rollingBack state = "rolling_back"

	// warmIdle is a warm sandbox that is ready to be claimed.
	warmIdle state = "waiting"
)

const (
	// guestPath is the location of the guest binary in every template.
	guestPath = "/.paddock/guest"
	// maxPIDs limits the runtime's host processes and threads. Each process in the sandbox needs
	// several.
	maxPIDs = 8192
	// MinMemBytes is twice the memory that the runtime and the guest need to start.
	MinMemBytes      = 48 << 20
	MinWritableBytes = 1 << 20
)

// Instance is one generation of a sandbox on this host. A resume or rollback replaces it with a
// new one. Its fields are grouped by what protects them.
type Instance struct {
	immutable
	guarded // by Cubelet.mu

	// opMu serializes the operations that start, save, update or release the instance. It is
	// acquired before Cubelet.mu.
	opMu sync.Mutex
	startup
	trustsCA bool // see installCA; guarded by opMu

	forwards atomic.Int64 // open forwarded connections
	lowering atomic.Bool  // lowerMemory is being retried
}

// immutable holds the fields of an Instance that newInstance sets once. They need no lock.
type immutable struct {
	id          string
	spec        journal.Spec
	driver      driver
	alive       context.Context // canceled when the sandbox stops running
	cancelAlive context.CancelFunc
	started     chan struct{} // closed when the start has succeeded or failed
	removed     chan struct{} // closed when the removal is complete
}

// guarded holds the fields of an Instance that are written only under Cubelet.mu once the
// instance is shared. The operation in progress may read status without it.
type guarded struct {
	status     journal.Status
	state      state
	reason     string
	abort      context.CancelCauseFunc // aborts the create or transition in progress
	createErr  error
	disk       diskUse
	steps      map[string]time.Duration
	waiters    int       // callers waiting for the create
	removing   bool      // terminate has been called
	reserved   bool      // spec.Resources counts against the host's capacity
	guestReady bool      // the boot has finished
	trusting   bool      // trustSoon is at work
	next       *Instance // the generation that replaced this one
}

// startup holds the fields of an Instance that its start sets, under opMu once the instance is
// shared. A start that replaces box, group or guest also holds Cubelet.mu. The fields do not change
// while the sandbox runs.
type startup struct {
	box       runtime.Sandbox
	group     *cgroup.Group
	guest     *guestclient.Client
	warm      *Instance          // the warm sandbox to claim, until claimWarm takes it
	source    *statestore.Source // nil: start from the template
	filesOnly bool               // resume without the memory image
	mounted   bool               // holds a reference to the template's mount, until release
}

// entry returns a copy of the journal entry of s. It reads s.status.
func (s *Instance) entry() journal.Entry { return journal.Entry{Spec: s.spec, Status: s.status} }

// observe returns the entry and state of s, and whether s is being removed or has a newer generation.
func (c *Cubelet) observe(s *Instance) (e journal.Entry, current state, replaced bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return s.entry(), s.state, s.removing || s.next != nil
}

// Causes for aborting a create or a transition.
var (
	errDeleted   = errors.New("deleted while the operation was in progress")
	errAbandoned = errors.New("all callers canceled the request")
	errStopping  = errors.New("the cubelet is shutting down")
)

func (c *Cubelet) newInstance(e journal.Entry) *Instance {
	if e.Secrets == nil {
		e.Secrets = &egress.Secrets{}
	}
	s := &Instance{
		immutable: immutable{id: e.ID, spec: e.Spec, driver: c.drivers[e.Driver], started: make(chan struct{}), removed: make(chan struct{})},
		guarded:   guarded{status: e.Status, state: starting, steps: map[string]time.Duration{}, reserved: true, abort: func(error) {}},
		startup:   startup{group: c.cgroups.Group(e.BoxID()), guest: guestclient.New(e.Network.IP, e.AccessToken)},
	}
	s.box = c.runtimeSandbox(e, s.group)
	s.alive, s.cancelAlive = context.WithCancel(context.Background())
	return s
}

// boxDir returns the directory with the journal entry, log and saved state of s.
func (c *Cubelet) boxDir(s *Instance) string { return c.journal.Path(s.box.ID) }

// runtimeSandbox returns the runtime's configuration for e.
func (c *Cubelet) runtimeSandbox(e journal.Entry, group *cgroup.Group) runtime.Sandbox {
	dir := c.journal.Path(e.BoxID())
	privileges, bounding := e.Privileges.ForRuntime()
	env := []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
	if bounding != "" {
		env = append(env, hostpolicy.BoundingEnv+"="+bounding)
	}
	return runtime.Sandbox{
		Privileges: privileges,
		ID:         e.BoxID(), Dir: filepath.Join(dir, "runtime"), NetNS: e.Network.Path(), WritableBytes: e.Writable, Hostname: e.Hostname,
		Args: []string{guestPath}, Env: env, IdlePort: guestclient.GuestPort,
		Log: filepath.Join(dir, "log"), Files: c.rootFiles(e), Join: group.Command, OpenFiles: e.OpenFiles,
		Image: c.images.Path(e.ArtifactID), MemBytes: e.Resources.MemBytes, MilliCPU: e.Resources.MilliCPU, PIDs: maxPIDs, ShmBytes: e.Shm,
		OneCore: c.canPin(e.Driver) && fitsOneCore(e),
	}
}

// rootFiles returns the per-sandbox files that are added to the template's root.
func (c *Cubelet) rootFiles(e journal.Entry) []runtime.File {
	hosts := fmt.Sprintf("127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n%s\t%s\n", e.Network.IP, e.Hostname)
	return []runtime.File{
		{Path: "etc", Mode: 0o755, Dir: true},
		{Path: "etc/hostname", Mode: 0o644, Data: []byte(e.Hostname + "\n")},
		{Path: "etc/hosts", Mode: 0o644, Data: []byte(hosts)},
		{Path: "etc/resolv.conf", Mode: 0o644, Data: []byte(hostpolicy.ResolvConf(e.Egress, e.Resolver, c.cfg.Cubelet.ResolvConf))},
		// The runtime mounts a tmpfs over an empty /tmp, and that would not count against the
		// writable layer.
		{Path: "tmp", Mode: 0o1777, Dir: true},
		{Path: "tmp/.paddock", Mode: 0o755, Dir: true},
	}
}

// Find returns the current instance of a sandbox in any state.
func (c *Cubelet) Find(id string) (*Instance, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, ok := c.sandboxes[id]
	if !ok {
		return nil, fault.New(fault.SandboxNotFound, "sandbox %q on host %s", id, c.cfg.Cubelet.NodeID)
	}
	return s, nil
}
