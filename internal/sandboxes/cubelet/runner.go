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
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/guestfile"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/hostpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

const (
	// guestPath is the location of the guest binary in every template.
	guestPath = "/" + guestfile.Path
	// maxPIDs limits the runtime's host processes and threads. Each process in the sandbox needs
	// several.
	maxPIDs = 8192
	// MinMemBytes is twice the memory that the runtime and the guest need to start.
	MinMemBytes      = 48 << 20
	MinWritableBytes = 1 << 20
)

// Runner starts, saves and removes one generation of a sandbox. A resume or rollback replaces it with a
// new one. Its fields are grouped by what protects them.
type Runner struct {
	immutable
	guarded // by the ledger's lock

	// opMu serializes the operations that start, save, update or release the runner. It is
	// acquired before the ledger's lock.
	opMu sync.Mutex
	startup
	trusted []byte // see installCA; guarded by opMu

	forwards atomic.Int64 // open forwarded connections
	lowering atomic.Bool  // lowerMemory is being retried

	// resized replaces the size in spec and box: see size. A writer holds opMu and the ledger's lock.
	resized atomic.Pointer[host.Resources]
}

// immutable holds the fields of a Runner that newRunner sets once. They need no lock.
type immutable struct {
	env         *environment
	ledger      *ledger
	id          string
	spec        journal.Spec
	shape       shape
	driver      runtime.Driver
	can         runtime.Capabilities // of driver
	alive       context.Context      // canceled when the sandbox stops running
	cancelAlive context.CancelFunc
	started     chan struct{} // closed when the start has succeeded or failed
	removed     chan struct{} // closed when the removal is complete
}

// guarded holds the fields of a Runner that are written only under the ledger's lock once the
// runner is shared. The operation in progress may read status without it.
type guarded struct {
	status     journal.Status
	state      state
	awaited    state // resuming or rollingBack while such a transition waits for its admission
	reason     string
	abort      context.CancelCauseFunc // aborts the create or transition in progress
	createErr  error
	disk       diskUse
	idle       idleTimer
	savedUse   savedUse
	changes    changes
	steps      map[string]time.Duration
	waiters    int     // callers waiting for the create
	reserved   bool    // its size counts against the host's capacity
	guestReady bool    // the boot has finished
	trusting   bool    // trustSoon is at work
	crashNoted bool    // its incidents have the crash of this generation
	next       *Runner // the generation that replaced this one

	releasing chan struct{} // set while releasePaused works, then closed
}

// startup contains the fields of a Runner that its start sets, under opMu once the runner is
// shared. A start that replaces box, group or guest also holds the ledger's lock. The fields do not change
// while the sandbox runs.
type startup struct {
	boxID     string // names the directory; box.ID names the runtime
	box       runtime.Sandbox
	group     *cgroup.Group
	guest     *guestclient.Client
	warm      *Runner            // the warm sandbox or standby to claim, until the start takes it
	source    *statestore.Source // nil: start from the template
	filesOnly bool               // resume without the memory image
	mounted   bool               // holds a reference to the template's mount, until release
	versions  []string           // likewise, the mounts of read-only volumes
}

// entry returns a copy of the journal entry of s. It reads s.status.
func (s *Runner) entry() journal.Entry { return journal.Entry{Spec: s.currentSpec(), Status: s.status} }

// Causes for aborting a create or a transition.
var (
	errDeleted   = errors.New("deleted while the operation was in progress")
	errAbandoned = errors.New("all callers canceled the request")
	errStopping  = errors.New("the cubelet is shutting down")
)

func (env *environment) newRunner(e journal.Entry, from state) *Runner {
	if e.Secrets == nil {
		e.Secrets = &egress.Secrets{}
	}
	s := &Runner{
		immutable: immutable{
			env: env, ledger: env.ledger, id: e.ID, spec: e.Spec, shape: env.shapeOf(e.Spec),
			driver: env.drivers[e.Driver], can: env.capabilities(e.Driver),
			started: make(chan struct{}), removed: make(chan struct{}),
		},
		guarded: guarded{status: e.Status, state: from, steps: map[string]time.Duration{}, reserved: true, abort: func(error) {}},
		startup: startup{boxID: e.BoxID(), group: env.cgroups.Group(e.RuntimeID()), guest: guestclient.New(e.Network.IP, e.AccessToken)},
	}
	s.box = env.runtimeSandbox(e, s.group)
	s.alive, s.cancelAlive = context.WithCancel(context.Background())
	return s
}

// boxDir returns the directory with the journal entry, log and saved state of s.
func (s *Runner) boxDir() string { return s.env.journal.Path(s.boxID) }

// runtimeSandbox returns the runtime's configuration for e.
func (env *environment) runtimeSandbox(e journal.Entry, group *cgroup.Group) runtime.Sandbox {
	dir := env.journal.Path(e.BoxID())
	privileges, bounding := e.Privileges.ForRuntime()
	vars := []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
	if bounding != "" {
		vars = append(vars, hostpolicy.BoundingEnv+"="+bounding)
	}
	return runtime.Sandbox{
		Privileges: privileges,
		ID:         e.RuntimeID(), Dir: filepath.Join(dir, "runtime"),
		NetNS: e.Network.Path(), WritableBytes: e.Writable, Hostname: e.Hostname,
		Args: []string{guestPath}, Env: vars, IdlePort: guestclient.GuestPort,
		Log: filepath.Join(dir, "log"), Files: env.rootFiles(e), Join: group.Command, OpenFiles: e.OpenFiles,
		Image: env.images.Path(e.ArtifactID), MemBytes: e.Resources.MemBytes,
		WorkDir: e.WorkingDir, MilliCPU: e.Resources.MilliCPU, PIDs: maxPIDs, ShmBytes: e.Shm,
		OneCore: env.canPin(e.Driver) && fitsOneCore(e.Resources), Throwaway: e.Throwaway,
	}
}

// rootFiles returns the per-sandbox files that are added to the template's root.
func (env *environment) rootFiles(e journal.Entry) []runtime.File {
	hosts := fmt.Sprintf("127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n%s\t%s\n", e.Network.IP, e.Hostname)
	return []runtime.File{
		{Path: "etc", Mode: 0o755, Dir: true},
		{Path: "etc/hostname", Mode: 0o644, Data: []byte(e.Hostname + "\n")},
		{Path: "etc/hosts", Mode: 0o644, Data: []byte(hosts)},
		{Path: "etc/resolv.conf", Mode: 0o644, Data: []byte(env.hostNet.ResolvConf(e.Policy(), e.Resolver))},
		{Path: "tmp", Mode: 0o1777, Dir: true},
	}
}

// Find returns the current runner of a sandbox in any state.
func (c *Cubelet) Find(id string) (*Runner, error) {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	s, ok := c.ledger.sandboxes[id]
	if !ok {
		return nil, fault.New(fault.SandboxNotFound, "sandbox %q on host %s", id, c.cfg.Cubelet.NodeID)
	}
	return s, nil
}
