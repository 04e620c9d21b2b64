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
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/telemetry"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/cgroup"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/guestclient"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/readiness"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// runCreate claims the warm sandbox of s or boots a new one, then activates it.
func (s *Runner) runCreate(ctx context.Context) error {
	if s.warm != nil {
		err := s.claimWarm(ctx)
		if err == nil {
			return s.activate(ctx)
		}
		if !errors.Is(err, errColdStart) {
			return err
		}
	}
	if err := s.boot(ctx); err != nil {
		return err
	}
	if err := s.initGuest(ctx); err != nil {
		return err
	}
	return s.activate(ctx)
}

// boot sets up the network, cgroup and root file system concurrently, then starts the runtime and
// waits for the guest.
func (s *Runner) boot(ctx context.Context) error {
	if err := s.timed(ctx, "journal", func() error { return s.record() }); err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "journal of sandbox %s", s.id)
	}
	if err := point(ctx, "cubelet.create.journal"); err != nil {
		return err
	}
	var parts errgroup.Group
	parts.Go(func() error { return s.timed(ctx, "network", func() error { return s.setUpNetwork(ctx) }) })
	parts.Go(func() error {
		return s.timed(ctx, "cgroup", func() error {
			limits := cgroup.Limits{MemBytes: s.cgroupMemory(), PIDs: maxPIDs}
			if s.spec.Driver == host.DriverOCI { // The other drivers have a kernel that counts.
				limits.PIDs = s.box.Tasks()
			}
			err := s.group.Create(limits)
			if err == nil && s.box.Unnamed {
				err = s.group.SetCPUWeight(warmCPUWeight)
			}
			return err
		})
	})
	err := s.timed(ctx, "rootfs", func() (err error) {
		s.box.RootFS, err = s.env.mounts.Acquire(s.spec.ArtifactID, s.env.images.Path(s.spec.ArtifactID))
		s.mounted = err == nil
		return err
	})
	if err := errors.Join(err, parts.Wait()); err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "sandbox %s", s.id)
	}
	if err := point(ctx, "cubelet.create.parts"); err != nil {
		return err
	}
	return s.startRuntime(ctx)
}

// setUpNetwork creates the sandbox's network. If another program has taken the reserved address, it
// retries with a new one, up to seven times.
func (s *Runner) setUpNetwork(ctx context.Context) error {
	for try := 0; ; try++ {
		err := s.env.nets.Create(s.status.Network)
		if err == nil {
			return s.env.permit(ctx, s.entry())
		}
		if !errors.Is(err, network.ErrTaken) || try == 7 {
			return err
		}
		old := s.status.Network
		next, err := s.env.nets.Reserve(s.id)
		if err != nil {
			return err
		}
		if err := s.env.nets.Destroy(old); err != nil {
			return err
		}
		s.update(func() { s.status.Network = next })
		if err := s.env.journal.Put(s.entry()); err != nil {
			return err
		}
		s.guest.Close()
		s.update(func() { s.guest = guestclient.New(next.IP, s.status.AccessToken) })
		s.box.Files = s.env.rootFiles(s.entry())
		s.box.NetNS = next.Path()
	}
}

// startRuntime completes the root file system and starts the runtime.
func (s *Runner) startRuntime(ctx context.Context) error {
	if err := s.env.roots.Bind(&s.box, s.spec.HostMounts); err != nil {
		return err
	}
	defer s.closeDisks()
	if err := s.attachVolumes(ctx); err != nil {
		return err
	}
	if err := s.shareRecording(ctx); err != nil {
		return err
	}
	gpuDriver, err := s.supplyGPU()
	if err != nil {
		return err
	}
	guest, err := s.supplyGuest()
	if err != nil {
		return err
	}
	if s.can.Machine { // it makes its own root
		return s.runRuntime(ctx)
	}
	if err := s.env.roots.AllowExec(&s.box); err != nil {
		return err
	}
	if err := s.env.roots.Compose(&s.box, guest, gpuDriver); err != nil {
		return err
	}
	if s.spec.Standby {
		return s.createStandby(ctx)
	}
	return s.runRuntime(ctx)
}

// runRuntime starts or restores the programs of s, and waits for the guest.
func (s *Runner) runRuntime(ctx context.Context) error {
	if s.source != nil {
		if err := s.raiseMemory(); err != nil {
			return err
		}
	}
	leave, err := s.env.gate.enter(ctx)
	if err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "sandbox %s: waiting for other sandboxes to start", s.id)
	}
	defer leave()
	err = s.timed(ctx, "runtime", func() error {
		p, err := s.launch(ctx)
		s.update(func() { s.status.Kernel = p })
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
	s.pin(ctx)
	if err := point(ctx, "cubelet.create.runtime"); err != nil {
		return err
	}
	if err := s.timed(ctx, "guest", func() error { return s.awaitGuest(ctx) }); err != nil {
		return fault.Wrap(fault.GuestUnreachable, err, "sandbox %s", s.id)
	}
	if s.source != nil {
		s.lowerMemory()
	}
	return nil
}

// launch starts the runtime from the template, a saved layer or a memory image.
func (s *Runner) launch(ctx context.Context) (runtime.Process, error) {
	switch {
	case s.source == nil:
	case s.source.Memory:
		if !s.can.SavesMemory {
			return runtime.Process{}, fault.New(fault.Unsupported, "sandbox %s: its driver cannot restore a memory image", s.id)
		}
		dir, share := s.imageToRestore()
		box := s.box
		// see endHold
		box.Share = share
		box.Hold = s.can.Holds
		p, err := s.driver.Restore(ctx, box, dir)
		if err != nil {
			err = fmt.Errorf("restoring the memory image (runtime version %q): %w", s.driver.WrittenBy(dir), err)
		}
		return p, err
	default:
		if !s.box.Privileges.ReadOnlyRoot { // a read-only root has no changes to restore
			s.box.Layer = s.source.LayerPath()
		}
	}
	box := s.box
	box.Share = s.env.cfg.Cubelet.ShareMemory // what a driver has prepared contains nothing of any tenant
	if savedstate.IsDir(box.Layer) {
		return s.startFromPacks(ctx, box)
	}
	if box.Layer != "" {
		if err := s.checkLayer(ctx, box.Layer); err != nil {
			return runtime.Process{}, err
		}
	}
	return s.driver.Start(ctx, box)
}

// awaitGuest waits until the guest responds or the sandbox exits.
func (s *Runner) awaitGuest(ctx context.Context) error { return s.whileAlive(ctx, s.guest.WaitReady) }

// whileAlive runs do with a context that is canceled when the sandbox's kernel exits.
func (s *Runner) whileAlive(ctx context.Context, do func(context.Context) error) error {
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
func (s *Runner) initGuest(ctx context.Context) error {
	method, settings, guest := "cold", guestSettings(s.entry()), s.guest
	if s.source.WithMemory() {
		// A restored guest still expects the access token in its saved memory.
		method = "restored"
		guest = s.guest.WithToken(s.source.Token)
		settings.Resumed = s.source.Paused && !s.source.RolledBack
		settings.NewGeneration = s.entry().GenerationID()
		settings.Hostname = s.spec.Hostname
		settings.Resolver = s.env.hostNet.ResolvConf(s.entry().Policy(), s.spec.Resolver)
	}
	s.env.metrics.starts.WithLabelValues(method).Inc()
	return s.timed(ctx, "init", func() error {
		err := s.whileAlive(ctx, func(ctx context.Context) error { return guest.Init(ctx, settings) })
		if err != nil || s.source != nil && s.source.Paused {
			return err
		}
		return s.endHold(ctx)
	})
}

// endHold lets the programs that a restore has held continue. A resume does so only after its
// commit, because its saved memory is useless once a volume has changed.
func (s *Runner) endHold(ctx context.Context) error {
	if !s.can.Holds {
		return nil
	}
	return s.unfreeze(ctx)
}

func guestSettings(e journal.Entry) guestclient.Settings {
	return guestclient.Settings{
		EnvVars: variablesOf(e), AccessToken: e.AccessToken, DefaultUser: e.User, PreferredUser: e.PreferredUser,
		DefaultWorkdir: e.WorkingDir, SandboxID: e.ID, TemplateID: e.TemplateID,
		OpenDirs: e.PreferredUser != "" && e.PreferredUser != "root", // only E2B's API prefers a user, and CubeSandbox's is root
	}
}

// activate runs the start command and the readiness probe, unless a memory restore left the command
// running. It then confirms the sandbox in the journal.
func (s *Runner) activate(ctx context.Context) error {
	s.update(func() {
		s.guestReady = true
		s.env.bootedLocked()
	})
	if err := s.trustAtStart(ctx); err != nil {
		return err
	}
	if err := s.timed(ctx, "command", func() error { return s.startCommand(ctx) }); err != nil {
		return err
	}
	if err := point(ctx, "cubelet.create.init"); err != nil {
		return err
	}
	if s.needsProbe() {
		if err := s.timed(ctx, "probe", func() error { return s.awaitReadyOrOOM(ctx) }); err != nil {
			return err
		}
		if err := point(ctx, "cubelet.create.probe"); err != nil {
			return err
		}
	}
	s.update(func() { s.status.Steps = maps.Clone(s.steps) })
	if err := s.protect(ctx); err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "writable layer of sandbox %s", s.id)
	}
	if err := s.timed(ctx, "confirm", func() error { return s.record() }); err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "journal of sandbox %s", s.id)
	}
	s.env.syncSoon(s.boxID)
	return point(ctx, "cubelet.create.confirm")
}

// startCommand applies the CPU limit and runs the start command. Applying the limit any earlier
// would only slow down the boot.
func (s *Runner) startCommand(ctx context.Context) error {
	if err := s.group.LimitCPU(s.spec.Resources.MilliCPU); err != nil {
		return fault.Wrap(fault.RuntimeFailed, err, "CPU limit of sandbox %s", s.id)
	}
	if s.can.OwnCgroup {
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
func (s *Runner) awaitReady(ctx context.Context) error {
	monitor, probe := &guestclient.Monitor{}, *s.spec.Probe
	if s.source.Started() { // the command is running
		probe.InitialDelay = 0
		probe.Successes = 1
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
		return fault.New(fault.ProbeFailed, "sandbox %s: probe %s: %s, %d attempts; last result: %s; %s",
			s.id, s.spec.Probe, result.Outcome, result.Attempts, result.Err, monitor.Describe(len(s.spec.Command) > 0))
	})
}

// record journals a step of the start of s. A new sandbox leaves the fsync to syncSoon. One with saved
// state does not, because that must be found again.
func (s *Runner) record() error {
	if s.source != nil && s.source.Paused {
		return s.env.journal.Put(s.entry())
	}
	return s.env.journal.PutNoSync(s.entry())
}

// syncDelay keeps the fsync from delaying the create's response, whose database commit may use the
// same disk.
const syncDelay = 20 * time.Millisecond

// syncSoon makes an entry and its origin durable in the background, so that the host finds the sandbox
// after a power loss. Until then, only the master's reconciler would notice that it is missing.
func (env *environment) syncSoon(box string) {
	env.wg.Go(func() {
		_ = backoff.Sleep(env.baseCtx, syncDelay) // at shutdown, sync at once
		origin := ignore.NotExist(savedstate.SyncTree(savedstate.Files(env.saved.Origin(box))))
		if err := errors.Join(origin, env.journal.Sync(box)); err != nil {
			env.log.ErrorContext(env.baseCtx, "failed to sync the journal entry",
				slog.String("sandbox_id", box), slog.String("error", err.Error()))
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

// timed runs a step of a start, and records its duration in the metrics, the response and the trace.
func (s *Runner) timed(ctx context.Context, step string, do func() error) error {
	start := time.Now()
	_, end := telemetry.Step(ctx, "start."+step, telemetry.SandboxID.String(s.id))
	err := do()
	end(err)
	took := time.Since(start)
	s.env.metrics.step.WithLabelValues(step).Observe(took.Seconds())
	s.update(func() { s.steps[step] = took })
	return err
}
