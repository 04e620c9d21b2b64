package moves

import (
	"cmp"
	"context"
	"errors"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/holders"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// maxTargets limits the hosts that one move tries.
const maxTargets = 3

// Options are a caller's choices for the move of a sandbox.
type Options struct {
	Run           bool // The sandbox will resume, so its new host needs room for that, and keeps a reservation.
	FilesOnly     bool
	AllowOutdated bool
}

// move is the request for a change of holder.
type move struct {
	Options
	dryRun bool
	failed []host.ID // the targets that have failed
}

func objectOf(item client.HostItem) sandbox.Object {
	o := sandbox.Object{Kind: sandbox.Kind(item.Kind), ID: item.ID, Tenant: item.Tenant}
	if o.Kind == sandbox.KindVolume {
		o.Name = item.Name
	}
	return o
}

// CheckMove returns why an object cannot move to another host, or nil. It also accepts a running sandbox, so that a
// drain can ask before it pauses one. The item names its tenant by ID.
func (svc *Service) CheckMove(ctx context.Context, item client.HostItem) error {
	sub, err := svc.Copies.Lookup(ctx, objectOf(item))
	if err != nil {
		return err
	}
	runs := sub.Sandbox.State.Runs() || sub.Sandbox.PausedForMove()
	if runs && sub.Holder != "" {
		f, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (host.Record, error) { return sandboxdb.GetHost(ctx, tx, sub.Holder) })
		if err != nil {
			return err
		}
		if driver := sub.Sandbox.Lifecycle.Driver; !f.CapabilitiesOf(driver).SavesMemory {
			return fault.New(fault.Unsupported, "%s uses driver %s, which cannot move memory from host %s", sub.Object, driver, f.ID)
		}
	}
	c, err := svc.choose(ctx, sub, move{Options: Options{Run: runs}, dryRun: true})
	if err != nil || sub.Sandbox.State != sandbox.Running {
		return err
	}
	return svc.prepareMove(ctx, sub, c)
}

// Move takes a paused sandbox with its volumes, a snapshot or a free volume to another host, which it
// returns. After an error, the object is still usable where it was.
func (svc *Service) Move(ctx context.Context, item client.HostItem) (to host.ID, _ error) {
	sub, err := svc.Copies.Lookup(ctx, objectOf(item))
	if err != nil {
		return "", err
	}
	if _, err := svc.Copies.Upload(ctx, sub.Object, copies.UploadOptions{Move: true}); err != nil {
		return "", err
	}
	err = svc.Copies.WithInstallLock(ctx, copies.MoveLock(sub.ID), func(ctx context.Context) (err error) {
		to, err = svc.leave(ctx, sub.Object, sub.Holder, Options{Run: sub.Sandbox.PausedForMove()})
		return err
	})
	if err == nil {
		_ = svc.Holders.DropSpares(ctx, sub.Holder) // Package stategc retries after a failure.
	}
	return to, err
}

// Locate returns where a paused sandbox can resume.
func (svc *Service) Locate(ctx context.Context, s sandbox.Sandbox) (unknown sandbox.Location, _ error) {
	if svc.Copies.AwaitSurvey(ctx) {
		if released, err := svc.Holders.Review(ctx, s.Object()); err != nil {
			return unknown, err
		} else if released {
			return sandbox.Location{Known: true, Stranded: true}, nil
		}
	}
	c, err := store.ReadShared(store.WillRead(ctx, s.ID), svc.DB, func(tx *store.Tx) (sandbox.Copy, error) {
		return durabledb.Get(ctx, tx, s.ID)
	})
	if err != nil {
		return unknown, err
	}
	if s.Detached() || !c.Durable() && c.HostGeneration <= s.Lifecycle.Generation { // Its host cannot change the answer.
		return sandbox.Location{Known: true, Stranded: s.Detached(), Durable: c.Durable()}, nil
	}
	return svc.locateOnHost(ctx, s, c)
}

// locateOnHost asks the sandbox's host before the resume does, because a resume that gets no response would make the copy outdated.
func (svc *Service) locateOnHost(ctx context.Context, s sandbox.Sandbox, c sandbox.Copy) (unknown sandbox.Location, _ error) {
	// Wait for a move in progress, which a resume would cancel.
	if err := svc.Copies.WithLock(ctx, copies.MoveLock(c.ID), func(context.Context) error { return nil }); err != nil {
		return unknown, err
	}
	reported, err := svc.Copies.AskHost(ctx, s.HostID, s.ID)
	switch {
	case errors.Is(err, fault.HostUnreachable), errors.Is(err, fault.HostUnknown):
		return sandbox.Location{Known: true, Stranded: c.Durable(), Durable: c.Durable()}, nil
	case err != nil:
		return unknown, err
	case reported.GetGeneration() < int64(c.HostGeneration):
		return unknown, fault.New(fault.SandboxNotFound, "host %s has an older state of sandbox %s", s.HostID, s.ID)
	}
	return sandbox.Location{Known: true, Durable: c.Durable() && reported.GetGeneration() <= int64(s.Lifecycle.Generation)}, nil
}

// Relocate installs the copy of a paused sandbox or a snapshot on another host than from, unless it has
// left that host already. A transfer that has begun continues if ctx ends.
func (svc *Service) Relocate(ctx context.Context, o sandbox.Object, from host.ID, opts Options) (to host.ID, err error) {
	err = svc.Copies.WithInstallLock(ctx, copies.MoveLock(o.ID), func(ctx context.Context) (err error) {
		ctx, cancel := svc.Tasks.Detach(ctx, svc.Copies.Timeout)
		defer cancel()
		to, err = svc.leave(ctx, o, from, opts)
		return err
	})
	return to, err
}

// leave tries other hosts than from, until one holds the object. The caller has the object's MoveLock.
func (svc *Service) leave(ctx context.Context, o sandbox.Object, from host.ID, opts Options) (host.ID, error) {
	var last error
	m := move{Options: opts}
	consent := holders.Consent{FilesOnly: opts.FilesOnly, AllowOutdated: opts.AllowOutdated}
	for range maxTargets {
		sub, err := svc.Copies.Lookup(ctx, o)
		if err != nil || sub.Holder != from && sub.Holder != "" {
			return sub.Holder, err
		}
		if err := cmp.Or(sub.CheckStopped(), holders.CheckCopy(sub, consent)); err != nil {
			return "", err
		}
		c, err := svc.choose(ctx, sub, m)
		if err != nil {
			return "", cmp.Or(last, err)
		}
		c.PreviousErr = last
		if last = svc.Holders.HandOver(ctx, sub, c, consent); last != nil || !opts.Run {
			svc.Fleet.Ledger.Release(c.Request.Sandbox)
		}
		if last == nil {
			return c.Decision.Host, nil
		}
		if ctx.Err() != nil || copies.IsDamage(last) || errors.Is(last, fault.StoreUnavailable) || errors.Is(last, fault.CopyOutdated) {
			break
		}
		if !errors.Is(last, fault.StateConflict) { // A conflict is not the target's failure, so that host may be tried again.
			m.failed = append(m.failed, c.Decision.Host)
		}
	}
	return "", last
}
