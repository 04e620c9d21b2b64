package cubelet

import (
	"context"
	"path/filepath"

	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/platform/wake"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/jobs"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// initComponents connects the saved state stores and the warm pool to the host.
func (c *Cubelet) initComponents() {
	c.saved = statestore.Boxes{Journal: c.journal, Log: c.log, Autosaves: c.cfg.Cubelet.AutosaveInterval != 0}
	c.snapshots = statestore.Snapshots{
		Dir: filepath.Join(c.dir, "snapshots"), NodeID: c.cfg.Cubelet.NodeID, Log: c.log, Mu: &c.mu, Go: c.wg.Go,
		ChangedLocked: func() {
			c.bumpRevisionLocked()
			c.heartbeatSoon()
		},
	}
	c.checkpoints = statestore.Checkpoints{
		Dir: filepath.Join(c.dir, "starts"), Log: c.log, Go: c.wg.Go,
		Eligible: func(e journal.Spec) bool {
			_, ok := c.drivers[e.Driver].(runtime.Checkpointer)
			return ok && c.warmEligible(e)
		},
	}
	c.warm = warmPool{
		mu: &c.mu, cfg: c.cfg.Cubelet.Warm, size: c.metrics.warm,
		demand: map[shape]demand{}, instances: map[string]*Instance{}, wake: wake.New(),
		freeLocked:      func() host.Resources { return c.allocatable.Sub(c.usedLocked()) },
		busyLocked:      func() bool { return c.closing || c.bootingLocked() },
		terminateLocked: c.terminateLocked,
	}
}

// runJobs starts the background jobs and sends heartbeats until ctx ends.
func (c *Cubelet) runJobs(ctx context.Context) {
	cfg := c.cfg.Cubelet
	start := func(run func(context.Context)) { c.wg.Go(func() { run(ctx) }) }
	start(jobs.Housekeeper{Log: c.log, Sandboxes: c.jobSandboxes, ReserveRevisions: func() error { return c.revision.extend(&c.mu) }}.Run)
	start(jobs.DiskMonitor{Dir: c.dir, Measure: c.measureDisk, Reserved: func() int64 { return c.diskNow(nil).Reserved() }}.Run)
	start(func(ctx context.Context) { periodic.Run(ctx, unstallInterval, c.unstall) })
	start(jobs.CacheTrimmer{Exceeded: c.cacheExceeded, EvictOne: func(ctx context.Context) bool { return c.reclaimCache(ctx, 0) }}.Run)
	start(jobs.Autosaver{Interval: cfg.AutosaveInterval, Log: c.log, Sandboxes: c.jobSandboxes}.Run)
	if cfg.Warm.MaxPerTemplate != 0 {
		start(jobs.Refiller{Pool: &c.warm, Wake: c.warm.wake, HasMemory: hasSpareMemory, Boot: c.startWarm}.Run)
	}
	c.wg.Go(func() { c.cores.Run(ctx, c.log) })
	c.wg.Go(func() { c.nets.KeepSpares(ctx, cfg.NetworkPool) })
	start(c.egress.Run)
	c.guardNetworks(ctx)

	master := roleapi.NewHostClient(c.cfg.Master.Addr, c.cfg.Auth.HostToken.Reveal()).WithTLS(c.tls.ClientTLS())
	heartbeat := jobs.Heartbeat{
		Host: host.ID(cfg.NodeID), Master: master, Interval: cfg.HeartbeatInterval, Log: c.log, Wake: c.heartbeatNow, Accepted: c.reported,
		Registration: c.registration, Registered: c.applyMark, Status: c.heartbeatRequest, Apply: c.applyHeartbeat,
		Revoked: func() {
			if c.refused != nil {
				master.HTTP.CloseIdleConnections() // a connection keeps the certificate of its handshake
				c.refused()
			}
		},
	}
	heartbeat.Run(ctx)
}

func (c *Cubelet) jobSandboxes() []jobs.Sandbox {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make([]jobs.Sandbox, 0, len(c.sandboxes))
	for _, s := range c.sandboxes {
		view := jobs.Sandbox{
			ID: s.id, LogPath: s.box.Log, Stopped: s.Stopped,
			Autosave: func(ctx context.Context) error { return c.autosave(ctx, s) },
			Remove:   func(reason string) { c.terminate(s, reason, errDeleted) },
		}
		if s.state == exited {
			view.ExitedAt = s.status.EndedAt
		}
		all = append(all, view)
	}
	return all
}
