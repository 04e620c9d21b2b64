package cubelet

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/diskspace"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/cgroup"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/guestclient"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/hostpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/readiness"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// runCreate claims the warm sandbox of s or boots a new one, then activates it.
func (c *Cubelet) runCreate(ctx context.Context, s *Instance) error {
	if s.warm != nil {
		err := c.claimWarm(ctx, s)
		if err == nil {
			return c.activate(ctx, s)
		}
		if !errors.Is(err, errColdStart) {
			return err
		}
	}
	if err := c.boot(ctx, s); err != nil {
		return err
	}
	if err := c.initGuest(ctx, s); err != nil {
		return err
	}
	return c.activate(ctx, s)
}

// boot sets up the network, cgroup and root file system concurrently, then starts the runtime and
// waits for the guest.
func (c *Cubelet) boot(ctx context.Context, s *Instance) error {
	if err := c.timed(s, "journal", func() error { return c.record(s) }); err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "journal of sandbox %s", s.id)
	}
	if err := point(ctx, "cubelet.create.journal"); err != nil {
		return err
	}
	var parts errgroup.Group
	parts.Go(func() error { return c.timed(s, "network", func() error { return c.setUpNetwork(ctx, s) }) })
	parts.Go(func() error {
		return c.timed(s, "cgroup", func() error {
			err := s.group.Create(cgroup.Limits{MemBytes: s.cgroupMemory(), PIDs: maxPIDs})
			if err == nil && s.box.Unnamed {
				err = s.group.SetCPUWeight(warmCPUWeight)
			}
			return err
		})
	})
	err := c.timed(s, "rootfs", func() (err error) {
		s.box.RootFS, err = c.mounts.Acquire(s.spec.ArtifactID, c.images.Path(s.spec.ArtifactID))
		s.mounted = err == nil
		return err
	})
	if err := errors.Join(err, parts.Wait()); err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "sandbox %s", s.id)
	}
	if err := point(ctx, "cubelet.create.parts"); err != nil {
		return err
	}
	return c.startRuntime(ctx, s)
}

// setUpNetwork creates the sandbox's network. If another program has taken the reserved address, it
// retries with a new one, up to seven times.
func (c *Cubelet) setUpNetwork(ctx context.Context, s *Instance) error {
	for try := 0; ; try++ {
		err := c.nets.Create(s.status.Network)
		if err == nil {
			return c.permit(ctx, s.entry())
		}
		if !errors.Is(err, network.ErrTaken) || try == 7 {
			return err
		}
		old := s.status.Network
		next, err := c.nets.Reserve(s.id)
		if err != nil {
			return err
		}
		if err := c.nets.Destroy(old); err != nil {
			return err
		}
		c.mu.Lock()
		s.status.Network = next
		c.mu.Unlock()
		if err := c.journal.Put(s.entry()); err != nil {
			return err
		}
		s.guest.Close()
		c.mu.Lock()
		s.guest = guestclient.New(next.IP, s.status.AccessToken)
		c.mu.Unlock()
		s.box.Files, s.box.NetNS = c.rootFiles(s.entry()), next.Path()
	}
}

// startRuntime completes the root file system and starts the runtime.
func (c *Cubelet) startRuntime(ctx context.Context, s *Instance) error {
	if err := c.roots.Bind(&s.box, s.spec.HostMounts); err != nil {
		return err
	}
	defer s.closeDisks()
	if err := c.attachVolumes(ctx, s); err != nil {
		return err
	}
	if s.isMachine() { // it makes its own root
		return c.runRuntime(ctx, s)
	}
	if err := c.roots.AllowExec(&s.box); err != nil {
		return err
	}
	if err := c.roots.Compose(&s.box); err != nil {
		return err
	}
	if s.spec.Standby {
		return c.createStandby(ctx, s)
	}
	return c.runRuntime(ctx, s)
}

// runRuntime starts or restores the programs of s, and waits for the guest.
func (c *Cubelet) runRuntime(ctx context.Context, s *Instance) error {
	if s.source != nil {
		if err := s.raiseMemory(); err != nil {
			return err
		}
	}
	leave, err := c.gate.enter(ctx)
	if err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "sandbox %s: waiting for other sandboxes to start", s.id)
	}
	defer leave()
	err = c.timed(s, "runtime", func() error {
		p, err := c.launch(ctx, s)
		c.mu.Lock()
		s.status.Kernel = p
		c.mu.Unlock()
		return err
	})
	switch {
	case errors.Is(err, fault.Unsupported), errors.Is(err, fault.MemoryIncompatible):
		return err
	case diskspace.IsFull(err):
		return savedstate.OrDiskFault(err)
	case err != nil:
		return fault.Wrap(fault.RuntimeFailed, err, "sandbox %s", s.id)
	}
	c.pin(ctx, s)
	if err := point(ctx, "cubelet.create.runtime"); err != nil {
		return err
	}
	if err := c.timed(s, "guest", func() error { return s.awaitGuest(ctx) }); err != nil {
		return fault.Wrap(fault.GuestUnreachable, err, "sandbox %s", s.id)
	}
	if s.source != nil {
		c.lowerMemory(s)
	}
	return nil
}

// launch starts the runtime from the template, a saved layer or a memory image.
func (c *Cubelet) launch(ctx context.Context, s *Instance) (runtime.Process, error) {
	switch {
	case s.source == nil:
	case s.source.Memory:
		d, ok := s.driver.(runtime.Checkpointer)
		if !ok {
			return runtime.Process{}, fault.New(fault.Unsupported, "sandbox %s: its driver cannot restore a memory image", s.id)
		}
		dir, box := s.source.MemoryPath(), s.box
		box.Share = c.mayShare(s)
		restore := d.Restore
		if holder, ok := d.(runtime.Holder); ok {
			restore = holder.RestoreHeld // see endHold
		}
		p, err := restore(ctx, box, dir)
		if err != nil {
			err = fmt.Errorf("restoring the memory image (runtime version %q): %w", d.WrittenBy(dir), err)
		}
		return p, err
	default:
		if !s.box.Privileges.ReadOnlyRoot { // a read-only root has no changes to restore
			s.box.Layer = s.source.LayerPath()
		}
	}
	box := s.box
	box.Share = c.cfg.Cubelet.ShareMemory // what a driver has prepared holds nothing of any tenant
	return s.driver.Start(ctx, box)
}

// awaitGuest waits until the guest responds or the sandbox exits.
func (s *Instance) awaitGuest(ctx context.Context) error { return s.whileAlive(ctx, s.guest.WaitReady) }

// whileAlive runs do with a context that is canceled when the sandbox's kernel exits.
func (s *Instance) whileAlive(ctx context.Context, do func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ended := make(chan struct{})
	kernel, memBytes := s.status.Kernel, s.spec.Resources.MemBytes // do may write the status
	go func() {
		defer close(ended)
		if kernel.Wait(ctx) == nil {
			_, reason := exitCause(s, memBytes)
			cancel(errors.New(reason))
		}
	}()
	err := do(ctx)
	cancel(nil)
	<-ended
	return err
}

// initGuest sends the guest its settings for this generation.
func (c *Cubelet) initGuest(ctx context.Context, s *Instance) error {
	method, settings, guest := "cold", guestSettings(s.entry()), s.guest
	if s.source.WithMemory() {
		// A restored guest still expects the access token in its saved memory.
		method, guest = "restored", s.guest.WithToken(s.source.Token)
		settings.NewGeneration, settings.Hostname, settings.Resolver = s.entry().GenerationID(), s.spec.Hostname, hostpolicy.ResolvConf(s.status.Egress, s.spec.Resolver, c.cfg.Cubelet.ResolvConf)
	}
	c.metrics.starts.WithLabelValues(method).Inc()
	return c.timed(s, "init", func() error {
		err := s.whileAlive(ctx, func(ctx context.Context) error { return guest.Init(ctx, settings) })
		if err != nil || s.source != nil && s.source.Paused {
			return err
		}
		return s.endHold(ctx)
	})
}

// endHold lets the programs that a runtime.Holder has restored continue. A resume does so only after its
// commit, because its saved memory is useless once a volume has changed.
func (s *Instance) endHold(ctx context.Context) error {
	if _, ok := s.driver.(runtime.Holder); !ok {
		return nil
	}
	return s.unfreeze(ctx)
}

func guestSettings(e journal.Entry) guestclient.Settings {
	return guestclient.Settings{EnvVars: e.Envs, AccessToken: e.AccessToken, DefaultUser: e.User, PreferredUser: e.PreferredUser, DefaultWorkdir: e.WorkingDir}
}

// activate runs the start command and the readiness probe, unless a memory restore left the command
// running. It then confirms the sandbox in the journal.
func (c *Cubelet) activate(ctx context.Context, s *Instance) error {
	c.mu.Lock()
	s.guestReady = true
	c.warm.notBefore = later(c.warm.notBefore, time.Now().Add(refillDelay))
	c.mu.Unlock()
	c.warm.wake.Fire()
	if err := c.trustAtStart(ctx, s); err != nil {
		return err
	}
	if err := c.timed(s, "command", func() error { return c.startCommand(ctx, s) }); err != nil {
		return err
	}
	if err := point(ctx, "cubelet.create.init"); err != nil {
		return err
	}
	if s.needsProbe() {
		if err := c.timed(s, "probe", func() error { return c.awaitReadyOrOOM(ctx, s) }); err != nil {
			return err
		}
		if err := point(ctx, "cubelet.create.probe"); err != nil {
			return err
		}
	}
	c.mu.Lock()
	s.status.Steps = maps.Clone(s.steps)
	c.mu.Unlock()
	if err := c.saved.SeedAutosave(s.box.ID, s.source); err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "autosave of sandbox %s", s.id)
	}
	if err := c.timed(s, "confirm", func() error { return c.record(s) }); err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "journal of sandbox %s", s.id)
	}
	c.syncSoon(s.box.ID)
	return point(ctx, "cubelet.create.confirm")
}

// startCommand applies the CPU limit and runs the start command. Applying the limit any earlier
// would only slow down the boot.
func (c *Cubelet) startCommand(ctx context.Context, s *Instance) error {
	if err := s.group.LimitCPU(s.spec.Resources.MilliCPU); err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "CPU limit of sandbox %s", s.id)
	}
	if driverKinds[s.spec.Driver].ownCgroup {
		if err := s.group.Mirror(s.box.ID, s.box.MemBytes, s.box.MilliCPU); err != nil {
			return fault.Wrap(fault.RuntimeFailed, err, "cgroup of sandbox %s", s.id)
		}
	}
	if len(s.spec.Command) == 0 || s.spec.Probe != nil || s.source.Started() { // with a probe, awaitReady starts the command
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	events, err := s.guest.Launch(ctx, s.spec.Command)
	if err != nil {
		return err
	}
	_ = events.Close() // the command keeps running without the stream
	return nil
}

// awaitReady runs the start command and waits until the readiness probe passes. It collects the
// command's output for the error message.
func (c *Cubelet) awaitReady(ctx context.Context, s *Instance) error {
	monitor, probe := &guestclient.Monitor{}, *s.spec.Probe
	if s.source.Started() { // the command is running
		probe.InitialDelay, probe.Successes = 0, 1
	} else if len(s.spec.Command) > 0 {
		listening, stop := context.WithCancel(ctx)
		events, err := s.guest.Launch(listening, s.spec.Command)
		if err != nil {
			stop()
			return err
		}
		defer monitor.Follow(events, stop)()
	}
	return s.whileAlive(ctx, func(alive context.Context) error {
		result := readiness.Run(alive, &probe, func(ctx context.Context) error {
			return readiness.Check(ctx, s.spec.Probe, s.status.Network.IP, s.guest)
		})
		switch {
		case result.Err == nil:
			return nil
		case ctx.Err() != nil:
			return ctx.Err() // the create was aborted
		case alive.Err() != nil:
			result.Outcome = fmt.Sprintf("the sandbox exited after %s: %s", result.Elapsed.Round(time.Millisecond), context.Cause(alive))
		}
		return fault.New(fault.ProbeFailed, "sandbox %s: probe %s: %s, %d attempts; last result: %s; %s", s.id, s.spec.Probe, result.Outcome, result.Attempts, result.Err, monitor.Describe(len(s.spec.Command) > 0))
	})
}

// record journals a step of the start of s. A new sandbox skips the fsync, because a crash of the
// machine destroys everything that its entry describes. One with saved state or an autosave does
// not, because those must be found again.
func (c *Cubelet) record(s *Instance) error {
	if s.source != nil && (s.source.Paused || c.saved.Autosaves) {
		return c.journal.Put(s.entry())
	}
	return c.journal.PutNoSync(s.entry())
}

// syncDelay keeps the fsync from delaying the create's response, whose database commit may use the
// same disk.
const syncDelay = 20 * time.Millisecond

// syncSoon makes an entry durable in the background, so that the host can report the sandbox's exit
// after a power loss. Until then, only the master's reconciler would notice that it is missing.
func (c *Cubelet) syncSoon(box string) {
	c.wg.Go(func() {
		_ = backoff.Sleep(c.baseCtx, syncDelay) // at shutdown, sync at once
		if err := c.journal.Sync(box); err != nil {
			c.log.ErrorContext(c.baseCtx, "failed to sync the journal entry", slog.String("sandbox_id", box), slog.String("error", err.Error()))
		}
	})
}

// point evaluates a failpoint, then checks ctx.
func point(ctx context.Context, name string) error {
	if err := fail.Point(name); err != nil {
		return err
	}
	return ctx.Err()
}

func (c *Cubelet) timed(s *Instance, step string, do func() error) error {
	start := time.Now()
	err := do()
	took := time.Since(start)
	c.metrics.step.WithLabelValues(step).Observe(took.Seconds())
	c.mu.Lock()
	s.steps[step] = took
	c.mu.Unlock()
	return err
}
