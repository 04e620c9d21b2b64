package cubelet

import (
	"context"
	"log/slog"
	"sync"

	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/wake"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/cgroup"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/egress"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/guestfile"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/hostpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/images"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/incidents"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/pinning"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/prepared"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/rootdir"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
)

// environment has the facilities of the host that all parts of the cubelet use. Each has its own lock or needs
// none, and the fields do not change after Open.
type environment struct {
	cfg    config.Config
	log    *slog.Logger
	dir    string // state that survives a reboot
	runDir string // state that does not; the path is short enough for sockets

	hostNet   hostpolicy.Network
	companyCA []byte // PEM certificates for the sandboxes that may connect to anything

	ledger    *ledger
	drivers   map[string]runtime.Driver // by name
	mounts    *mount.Table
	roots     rootdir.Mounts
	cgroups   *cgroup.Parent
	cores     pinning.Balancer
	nets      *network.Pool
	egress    *egress.Manager
	incidents incidents.Book
	journal   journal.Journal
	saved     statestore.Boxes
	images    *images.Store
	prepared  *prepared.Cache
	guests    guestfile.Supply
	gpus      hostGPUs
	volumes   volume.Store
	metrics   metrics
	gate      startGate

	verifying sync.Mutex // lets one background verification read at a time
	salvaging sync.Mutex // bounds the memory for the journals of crashed sandboxes; it is taken before opMu

	baseCtx      context.Context // parent of background work; canceled at shutdown
	wg           sync.WaitGroup  // tracks all background goroutines
	heartbeatNow wake.Signal     // triggers an early heartbeat
	bootedLocked func()          // tells the pools that a sandbox has booted
}

// heartbeatSoon triggers an early heartbeat.
func (env *environment) heartbeatSoon() { env.heartbeatNow.Fire() }
