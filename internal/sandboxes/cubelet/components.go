package cubelet

import (
	"context"
	"path/filepath"

	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/platform/wake"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/jobs"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// initComponents connects the parts of the cubelet.
func (c *Cubelet) initComponents() {
	c.saved = statestore.Boxes{Journal: c.journal, Log: c.log}
	c.ledger.snapshots = statestore.Snapshots{
		Dir: filepath.Join(c.dir, "snapshots"), NodeID: c.cfg.Cubelet.NodeID, Log: c.log, Mu: c.ledger, Go: c.wg.Go,
		ChangedLocked: func() {
			c.ledger.bumpRevisionLocked()
			c.heartbeatSoon()
		},
	}
	c.checkpoints = statestore.NewCheckpoints(c.prepared, func(e journal.Spec) bool {
		return c.capabilities(e.Driver).SavesMemory && c.warmEligible(e)
	})
	c.warm = warmPool{
		env: &c.environment, ledger: c.ledger, cfg: c.cfg.Cubelet.Warm, demand: map[shape]demand{}, wake: wake.New(),
		terminateLocked: (*Runner).terminateLocked,
	}
	c.cache = diskCache{env: &c.environment, ledger: c.ledger, warm: &c.warm, checkpoints: c.checkpoints}
	c.ledger.cache = &c.cache
	c.ledger.heartbeatSoon = c.heartbeatSoon
	c.bootedLocked = c.warm.refillSoonLocked
	c.cache.monitor = &jobs.DiskMonitor{Dir: c.dir, Measure: c.cache.measureAndTrim, Reserved: c.ledger.reservedDisk}
}

// runJobs starts the background jobs and sends heartbeats until ctx ends.
func (c *Cubelet) runJobs(ctx context.Context) {
	cfg := c.cfg.Cubelet
	start := func(run func(context.Context)) { c.wg.Go(func() { run(ctx) }) }
	start(jobs.Housekeeper{Log: c.log, Sandboxes: c.jobSandboxes, ReserveRevisions: func() error {
		return c.ledger.revision.extend(c.ledger)
	}}.Run)
	start(c.cache.monitor.Run)
	start(func(ctx context.Context) { periodic.Run(ctx, unstallInterval, c.unstall) })
	start(func(ctx context.Context) { periodic.Run(ctx, flushInterval, c.flushLayers) })
	start(jobs.CacheTrimmer{Exceeded: c.cache.exceeded, EvictOne: func(ctx context.Context) bool { return c.cache.reclaim(ctx, 0) }}.Run)
	start(jobs.Autosaver{Interval: cfg.AutosaveInterval, Log: c.log, Sandboxes: c.jobSandboxes}.Run)
	if cfg.Warm.MaxPerTemplate != 0 {
		start(jobs.Refiller{Pool: &c.warm, Wake: c.warm.wake, HasMemory: hasFreeMemory, Boot: c.warm.boot}.Run)
	}
	c.wg.Go(func() { c.cores.Run(ctx, c.log) })
	c.wg.Go(func() { c.nets.KeepSpares(ctx, cfg.NetworkPool) })
	start(c.egress.Run)
	start(c.keepIncidents)
	start(c.watchHostDisk)
	start(func(ctx context.Context) { periodic.Run(ctx, limitsInterval, c.lookAtAllLimits) })
	start(c.serveBackups)
	for _, s := range c.ledger.runners() {
		c.verifyOrigin(s)
	}
	c.guardNetworks(ctx)

	master := roleapi.NewHostClient(c.cfg.Master.Addr, c.cfg.Auth.HostToken.Reveal()).WithTLS(c.tls.ClientTLS())
	renew := func() {
		if c.refused != nil {
			master.HTTP.CloseIdleConnections() // a connection keeps the certificate of its handshake
			c.refused()
		}
	}
	heartbeat := jobs.Heartbeat{
		Host: host.ID(cfg.NodeID), Master: master, Interval: cfg.HeartbeatInterval, Log: c.log, Wake: c.heartbeatNow, Accepted: c.reported,
		Registration: c.registration, Registered: c.applyMark, Status: c.heartbeatRequest, Revoked: renew,
		Apply: func(ctx context.Context, sent roleapi.HostStatusRequest, answer roleapi.HostStatusAnswer) {
			if answer.Authorities != "" && answer.Authorities != c.tls.Authorities() {
				renew()
			}
			c.applyHeartbeat(ctx, sent, answer)
		},
	}
	heartbeat.Run(ctx)
}

func (c *Cubelet) jobSandboxes() []jobs.Sandbox {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	all := make([]jobs.Sandbox, 0, len(c.ledger.sandboxes))
	for _, s := range c.ledger.sandboxes {
		view := jobs.Sandbox{
			ID: s.id, LogPath: s.box.Log, Stopped: s.Stopped,
			Autosave: func(ctx context.Context) error { return c.autosave(ctx, s) },
			Remove:   func(reason string) { s.terminate(reason, errDeleted) },
		}
		if s.state == exited {
			view.ExitedAt = s.status.EndedAt
		}
		all = append(all, view)
	}
	return all
}
