package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/durable"
	"github.com/paddock-dev/paddock/internal/master/placement"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// maxRelocations limits the moves of one resume, whose new host may turn out to be full.
const maxRelocations = 3

// resumeOrMove returns a sandbox when it is usable, with warnings for its user. It prefers the host that has the saved
// state, and moves a durable sandbox if that host is gone, unreachable, full or unable to restore it.
func (svc *Service) resumeOrMove(ctx context.Context, req client.ResumeRequest) (sandbox.Sandbox, []string, error) {
	id := sandbox.ID(req.SandboxID)
	if req.AllowOutdated && !req.FilesOnly && req.Reason == "" {
		if err := svc.abandonDamagedState(ctx, id); err != nil {
			return sandbox.Sandbox{}, nil, err
		}
	}
	for {
		s, stranded, isDurable, err := svc.locate(ctx, req)
		if err != nil {
			return s, nil, err
		}
		if !stranded && !isDurable {
			return svc.resume(ctx, req)
		}
		// One request at a time, because each attempt on the old host would cancel the move of another.
		done := make(chan struct{})
		other, busy := svc.resuming.LoadOrStore(id, done)
		if !busy {
			s, warnings, err := svc.resumeAnywhere(ctx, s, stranded, req)
			svc.resuming.Delete(id)
			close(done)
			return s, warnings, err
		}
		select {
		case <-other.(chan struct{}): // the map has no other type
		case <-ctx.Done():
			return s, nil, ctx.Err()
		}
	}
}

func (svc *Service) resumeAnywhere(ctx context.Context, s sandbox.Sandbox, stranded bool, req client.ResumeRequest) (_ sandbox.Sandbox, warnings []string, err error) {
	if stranded && s.HostID != "" {
		err = fault.New(fault.HostUnreachable, "sandbox %s is paused on host %s", s.ID, s.HostID)
	}
	for moves := 0; ; moves++ {
		if moves > 0 || !stranded {
			s, warnings, err = svc.resume(ctx, req)
			mayMove := errors.Is(err, fault.InsufficientCapacity) || moves == 0 && errors.Is(err, fault.ResumeFailed)
			if !mayMove || s.State != sandbox.Paused || moves == maxRelocations {
				return s, warnings, err
			}
		}
		switch moveErr := svc.relocate(ctx, s, req); {
		case err != nil && placement.IsNoFit(moveErr):
			return s, nil, fmt.Errorf("%w; no other host can take it: %w", err, moveErr)
		case moveErr != nil && !errors.Is(moveErr, fault.SandboxNotReady): // otherwise resume has the answer
			return s, nil, moveErr
		}
	}
}

// locate is durable.Service.Stranded for a sandbox in any state. A resume would abort the move of a
// drain, so it waits for that drain's own.
func (svc *Service) locate(ctx context.Context, req client.ResumeRequest) (s sandbox.Sandbox, stranded, isDurable bool, err error) {
	busy := func(s sandbox.Sandbox) bool {
		return isTransitional(s.State) || s.Moving() && req.Reason != reasonDrain
	}
	for {
		bounded, cancel := context.WithTimeout(ctx, svc.TransitionTimeout)
		s, err = svc.awaitWhile(bounded, sandbox.ID(req.SandboxID), busy)
		if cancel(); err != nil || s.State != sandbox.Paused {
			return s, false, false, err
		}
		if stranded, isDurable, err = svc.Durable.Stranded(ctx, s); !errors.Is(err, fault.SandboxNotFound) {
			return s, stranded, isDurable, err
		}
		if err := svc.ReconcileSandbox(ctx, s, nil, s.ChangedAt); err != nil {
			return s, false, false, err
		}
	}
}

// relocate moves a paused sandbox for a resume, unless that resume would be rejected.
func (svc *Service) relocate(ctx context.Context, s sandbox.Sandbox, req client.ResumeRequest) error {
	traffic := req.Reason == roleapi.ReasonTraffic
	if traffic && !s.Lifecycle.AutoResume && !s.Moving() && !s.Idle() {
		return StateError(s)
	}
	if !s.Moving() {
		err := svc.DB.Update(ctx, func(tx *store.Tx) error { return cmp.Or(CheckNotBuilding(ctx, s), admitResume(ctx, tx, s, traffic)) })
		if err != nil {
			return ignore.Error(err, fault.VersionConflict)
		}
	}
	_, err := svc.Durable.Relocate(ctx, s.Object(), s.HostID, durable.Options{Run: true, FilesOnly: req.FilesOnly, AllowOutdated: req.AllowOutdated && !traffic})
	return err
}

// ensureHost installs a paused sandbox that is on no host. The caller reports a missing sandbox.
func (svc *Service) ensureHost(ctx context.Context, id sandbox.ID) error {
	s, err := svc.DB.Sandbox(ctx, id)
	if err == nil && s.State == sandbox.Paused && s.HostID == "" {
		_, err = svc.Durable.Relocate(ctx, s.Object(), "", durable.Options{})
	}
	return ignore.Error(err, fault.SandboxNotFound)
}

// endOrRelease handles a sandbox that is missing from its host, or has exited there. If the host is to
// blame, a durable copy keeps it paused.
func (svc *Service) endOrRelease(ctx context.Context, tx *store.Tx, s sandbox.Sandbox, reported *hostpb.Sandbox, reason string) (sandbox.Sandbox, error) {
	if reported == nil || slices.Contains([]string{sandbox.ExitHostRestarted, sandbox.ExitImageDamaged, sandbox.ExitCrashed}, reported.GetReason()) {
		if err := durable.OutdateIfRan(ctx, tx, reported); err != nil {
			return s, err
		}
		s.Lifecycle.Generation = max(s.Lifecycle.Generation, sandbox.Generation(reported.GetGeneration()))
		c, err := svc.Durable.ReleaseSandbox(ctx, tx, s)
		if err != nil {
			return s, err
		}
		if c.Manifest != "" {
			return sandboxdb.GetSandbox(ctx, tx, s.ID)
		}
	}
	return svc.TerminateTx(ctx, tx, s.ID, reason, 0)
}
