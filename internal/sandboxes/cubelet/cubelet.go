// Package cubelet runs the sandboxes of one host.
//
// The cubelet stores artifacts, starts sandboxes from them and sends heartbeats to the master. It
// journals every resource before creating it, so recovery after a crash can adopt the sandboxes
// that still run and remove the rest. It must never touch a resource that neither carries its tag
// nor lies in its data directory, and never report a sandbox as gone without proof.
//
// Cubelet receives the calls, and coordinates these parts:
//   - The ledger accounts for capacity and owns the host's lock, which methods named *Locked require.
//   - A Runner starts, saves and removes one sandbox, by the table in runner_state.go.
//   - The warmPool keeps sandboxes and runtimes ready for creates.
//   - The diskCache evicts prepared images and on-demand templates.
//
// Package statestore manages the saved state, jobs contains the background loops, and hostgrpc serves the gRPC API.
package cubelet

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	goruntime "runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/diskspace"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/platform/wake"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/durable"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/hostpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/images"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/prepared"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/rootdir"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/sysstat"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// Deps contains the dependencies of a Cubelet.
type Deps struct {
	Config  config.Config
	Log     *slog.Logger
	Metrics prometheus.Registerer
	Version string
	// GRPCPort is the port that the host's gRPC server is bound to.
	GRPCPort int
	TLS      *mtls.Keyring // nil: plain text
	// NotifyRejected, if not nil, is called when the master rejects the host's certificate or has other CAs.
	NotifyRejected func()
}

// terminateAllTimeout bounds the termination of all sandboxes at shutdown.
const terminateAllTimeout = time.Minute

// StopTime is how long Run may take to return if the shutdown pauses or terminates the sandboxes.
const StopTime = max(pauseAllTimeout, terminateAllTimeout) + cleanupTimeout + 10*time.Second

// ChunkSize is the size of the data in one message of a stream.
const ChunkSize = 64 << 10

// Cubelet is the agent of one host. Create it with Open. It is safe for concurrent use.
type Cubelet struct {
	environment
	warm        warmPool
	cache       diskCache
	checkpoints *statestore.Checkpoints

	tls      *mtls.Keyring
	refused  func() // may be nil
	version  string
	port     int
	origin   origin
	disk     string         // see diskspace.ID
	physical host.Resources // before overcommit, as measured at startup

	cancelBase    context.CancelFunc
	reported      chan struct{} // see Reported
	deletedAtStop int           // see Stopped; guarded by the ledger
}

// Open prepares the host and runs recovery: it adopts the sandboxes that an earlier process left
// running and removes that process's other resources. The caller must then call Run.
func Open(ctx context.Context, d Deps) (_ *Cubelet, err error) {
	if err := checkPlatform(d.Config.Cubelet); err != nil {
		return nil, err
	}
	named := filepath.Join(d.Config.DataDir, "cubelet")
	if err := os.MkdirAll(named, 0o700); err != nil {
		return nil, fault.Wrap(fault.DataDirUnusable, err, "cubelet")
	}
	dir := Dir(d.Config.DataDir)
	c := &Cubelet{
		tls: d.TLS, refused: d.NotifyRejected,
		version: d.Version, port: d.GRPCPort, reported: make(chan struct{}),
		environment: environment{
			cfg: d.Config, log: d.Log, dir: dir, ledger: newLedger(d.Config.Cubelet, dir),
			mounts:       mount.New(filepath.Join(dir, "mounts")),
			journal:      journal.Journal{Dir: filepath.Join(dir, "sandboxes")},
			volumes:      volume.Store{Dir: filepath.Join(dir, "volumes")},
			metrics:      newMetrics(d.Metrics),
			gate:         newStartGate(startsPerCore*goruntime.NumCPU(), maxStartTurn),
			heartbeatNow: wake.New(),
		},
	}
	// Version 0.3.0 kept prepared images in these directories.
	if err = errors.Join(os.RemoveAll(filepath.Join(dir, "starts")), os.RemoveAll(filepath.Join(dir, "microvm", "booted"))); err == nil {
		c.prepared, err = prepared.Open(filepath.Join(dir, "prepared"))
	}
	if err != nil {
		return nil, fault.Wrap(fault.DataDirUnusable, err, "cubelet")
	}
	c.initComponents()
	cache, err := c.cache.settings()
	if err != nil {
		return nil, err
	}
	c.images = images.New(images.Options{
		Dir: filepath.Join(dir, "images"), Log: d.Log, Token: d.Config.Auth.HostToken,
		TLS: d.TLS, AllowedRedirects: d.Config.Redirects(), Cache: cache,
	})
	c.registerCacheMetrics(d.Metrics)
	d.Metrics.MustRegister(prometheus.NewGaugeFunc(
		prometheus.GaugeOpts{Name: "paddock_warm_ready_sandboxes", Help: "Warm sandboxes that are ready to be claimed."}, c.warm.ready))
	d.Metrics.MustRegister(prometheus.NewGaugeFunc(
		prometheus.GaugeOpts{
			Name: "paddock_standby_runtimes", Help: "Runtimes that were created ahead and are ready to restore a memory image.",
		}, c.warm.standbys))
	d.Metrics.MustRegister(prometheus.NewGaugeFunc(
		prometheus.GaugeOpts{Name: "paddock_start_checkpoints", Help: "Checkpoints in the cache of slow starts."}, c.startCheckpoints))
	c.baseCtx, c.cancelBase = context.WithCancel(context.WithoutCancel(ctx))
	for _, sub := range []string{"mounts", "sandboxes", "images", "snapshots"} {
		if err := os.MkdirAll(filepath.Join(dir, sub), 0o700); err != nil {
			return nil, fault.Wrap(fault.DataDirUnusable, err, "cubelet")
		}
	}
	tag, groups, err := claimTag(named, d.Config.Cubelet.CgroupParent, c.journal)
	if err != nil {
		return nil, err
	}
	c.runDir = runDirOf(tag)
	c.cgroups = groups
	defer func() {
		if err != nil {
			_ = groups.Remove() // fails if the cgroup still has sandboxes
		}
	}()
	c.roots = rootdir.Mounts{Dir: filepath.Join(c.runDir, "binds"), Config: d.Config.Cubelet}
	if c.ledger.revision, err = openRevisionCounter(filepath.Join(dir, "revision")); err != nil {
		return nil, err
	}
	if err := durable.Replace(filepath.Join(dir, config.NodeIDFile), []byte(c.cfg.Cubelet.NodeID)); err != nil { // for backups
		return nil, fault.Wrap(fault.DataDirUnusable, err, "cubelet")
	}
	if c.origin, err = openOrigin(dir, storedClaim(named).ID); err != nil {
		return nil, err
	}
	c.ledger.openPausedDisk()
	if c.disk, err = diskspace.ID(dir); err != nil {
		c.log.WarnContext(ctx, "cannot identify the disk, so no paused sandbox is evicted to a directory",
			slog.String("error", err.Error()))
	}
	if c.ledger.volumeSizes, err = c.volumes.Open(); err != nil {
		return nil, fault.Wrap(fault.DataDirUnusable, err, "volumes")
	}
	if c.ledger.versions, err = c.volumes.OpenCache(time.Now()); err != nil {
		return nil, fault.Wrap(fault.DataDirUnusable, err, "read-only volumes")
	}
	if err := c.openGuest(); err != nil {
		c.log.WarnContext(ctx, "cannot supply templatecenter.guest_binary, so sandboxes get the guest of their template",
			slog.String("error", err.Error()))
	}
	if err := c.openDrivers(); err != nil {
		return nil, err
	}
	if err := c.openGPUs(ctx); err != nil {
		return nil, err
	}
	if err := c.openHostResources(ctx, tag); err != nil {
		return nil, err
	}
	if err := c.recoverSandboxes(ctx); err != nil {
		c.cancelBase()
		c.wg.Wait()
		c.nets.Stop()
		c.egress.Close()
		return nil, err
	}
	c.measureDisk()
	c.registerNetworkMetrics(d.Metrics)
	return c, nil
}

func (c *Cubelet) openHostResources(ctx context.Context, tag string) error {
	subnet, err := netip.ParsePrefix(c.cfg.Cubelet.Subnet)
	if err != nil {
		return fault.Wrap(fault.BadConfig, err, "cubelet.subnet")
	}
	ports, plane := hostpolicy.ControlPlane(ctx, c.log, c.port, c.cfg.Master)
	c.nets = network.New(tag, subnet, ports...)
	c.nets.Log = c.log
	c.nets.MaxSandboxes = c.cfg.Cubelet.MaxSandboxes
	if err := c.openEgress(subnet, ports, plane); err != nil {
		return err
	}
	if err := c.nets.Open(ctx, plane...); err != nil {
		return fault.Wrap(fault.ToolMissing, err, "nftables rules for sandbox networks")
	}
	if c.physical, c.ledger.defaultAllocatable, err = sysstat.Capacity(c.dir, c.cfg.Cubelet); err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "host capacity")
	}
	c.ledger.defaultAllocatable.GPUs = int64(len(c.gpus.Cards))
	return c.ledger.openQuota()
}

// Dir returns the cubelet's directory in dataDir without symbolic links, as the kernel names it in
// the mount table.
func Dir(dataDir string) string {
	dir := filepath.Join(dataDir, "cubelet")
	if resolved, err := filepath.EvalSymlinks(dir); err == nil {
		return resolved
	}
	return dir
}

// Config returns the cubelet's settings.
func (c *Cubelet) Config() config.Cubelet { return c.cfg.Cubelet }

// Run supervises the sandboxes and sends heartbeats until ctx ends. It then leaves the sandboxes
// running, pauses them or terminates them, according to cubelet.on_stop. If none is left running, it also
// removes the host-wide rules, cgroups and mounts.
func (c *Cubelet) Run(ctx context.Context) error {
	c.runJobs(ctx)
	err := c.shutdown()
	if err != nil {
		c.log.ErrorContext(ctx, "failed to clean up the host; will retry when the cubelet restarts", slog.String("error", err.Error()))
	}
	return err
}
