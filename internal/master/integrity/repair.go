package integrity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
)

// repairIntervals is the time between two searches for damaged copies, in units of Config.Interval.
const repairIntervals = 3

// errInUse reports that a host has no saved state that could replace a copy.
var errInUse = errors.New("it is in use")

// RunRepairs replaces damaged copies until ctx ends. It runs even if master.durable_state is off, because users were
// told that these copies are durable.
func (svc *Service) RunRepairs(ctx context.Context) {
	periodic.Run(ctx, repairIntervals*svc.Copies.Interval, func(ctx context.Context) {
		damaged, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]sandbox.Copy, error) { return durabledb.Damaged(ctx, tx) })
		svc.Copies.LogFailedUpload(ctx, err)
		for _, c := range slices.DeleteFunc(damaged, sandbox.Copy.LacksDependency) {
			svc.Copies.LogFailedUpload(ctx, ignore.Error(ignore.Error(svc.repairIfDue(ctx, c), errInUse), fault.HostUnreachable))
		}
	})
}

func (svc *Service) repairIfDue(ctx context.Context, c sandbox.Copy) error {
	source, how, err := svc.planRepair(ctx, c)
	if err != nil {
		return err
	}
	due, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (bool, error) {
		now, err := durabledb.Get(ctx, tx, c.ID)
		return copies.IsCorrupt(now) && !source.Stored.RetryAt.After(tx.Now), err
	})
	if !due {
		return err
	}
	return svc.Copies.IfIdle(ctx, []string{"paddock_master_copy_repair"}, func(ctx context.Context) error {
		_, err := svc.Copies.Upload(ctx, source.Object, how)
		return err
	})
}

// planRepair returns the object whose upload replaces a copy. For a mounted volume, that is its sandbox.
func (svc *Service) planRepair(ctx context.Context, c sandbox.Copy) (source copies.Subject, u copies.UploadOptions, err error) {
	if source, err = svc.Copies.Lookup(ctx, c.Object); err == nil && c.Kind == sandbox.KindVolume && source.Volumes[0].Holder != "" {
		source, err = svc.Copies.Lookup(ctx, sandbox.Object{Kind: sandbox.KindSandbox, ID: string(source.Volumes[0].Holder)})
	}
	if err == nil {
		_, err = svc.Copies.Responsive(ctx, source.Holder)
	}
	u.Autosave = source.Sandbox.State == sandbox.Running
	if err == nil && u.Autosave && source.Sandbox.Options.Throwaway {
		err = errInUse
	}
	return source, u, err
}

// Verifier checks and repairs many copies, and checks what they share only once. It is safe for concurrent use.
type Verifier struct {
	svc        *Service
	inspection *copies.Inspection
	read       bool
	restorable sync.Map // It maps what a copy needs of a host to the func() error that checks it once.
}

// Verifier returns a new Verifier. With read, it decrypts all data of each copy.
func (svc *Service) Verifier(read bool) *Verifier {
	return &Verifier{svc: svc, inspection: svc.Copies.Inspect(read), read: read}
}

// Verdict is the result of the check and the repair of one object.
type Verdict struct {
	sandbox.Object
	Problem error  // It is nil if the copy was intact.
	Remedy  string // It is empty if the problem has been repaired.
}

// Verify checks an object's copy. It replaces a damaged copy, and repeats an upload that failed. After an
// error, the copy's condition is unknown.
func (in *Verifier) Verify(ctx context.Context, id string) (Verdict, error) {
	sub, err := in.svc.live(ctx, id)
	v, c := Verdict{Object: sub.Object}, sub.Stored
	if c.ID == "" {
		return v, err
	}
	if c.Manifest != "" {
		v.Problem = in.inspection.Check(ctx, c)
		if v.Problem != nil && !copies.IsDamage(v.Problem) {
			return v, v.Problem
		}
	}
	if v.Problem == nil {
		if err := in.checkRestorable(ctx, c); errors.Is(err, fault.MemoryIncompatible) {
			v.Problem = err
			v.Remedy = fault.Describe(err).Remedy
			return v, nil
		} else if err != nil {
			return v, err
		}
		if cause, err := in.svc.whyHomeless(ctx, sub); cause != nil || err != nil {
			v.Problem = cause
			v.Remedy = "its copy is intact: add a host that suits it, raise a host's quota, or delete the sandbox"
			return v, err
		}
		if c.Current || c.Error == "" || !in.svc.mayUpload(ctx, sub) {
			return v, nil
		}
		v.Problem = fault.New(fault.NotDurable, "its last upload failed")
	}
	if sub, err = in.svc.live(ctx, id); sub.ID == "" {
		return Verdict{Object: v.Object}, err
	}
	switch {
	case sub.Stored.Manifest != c.Manifest: // Another upload has replaced the copy, but it may have reused the damaged data.
		again, err := in.Verify(ctx, id)
		again.Problem = cmp.Or(again.Problem, v.Problem)
		return again, err
	case errors.Is(v.Problem, copies.ErrDependency):
		v.Remedy = fault.Describe(v.Problem).Remedy
	case sub.Holder == "" || sub.Kind == sandbox.KindVolume && sub.Volumes[0].State == sandbox.VolumeLost:
		v.Remedy = "restore the store's objects or the encryption key from a backup, " +
			"or bring back its last host and see `paddock host quarantine list`; otherwise delete it"
	default:
		if err := in.repair(ctx, c); errors.Is(err, errInUse) {
			v.Remedy = "host " + string(sub.Holder) + " has its latest state: run `paddock sandbox pause --durable` on the sandbox"
		} else if err != nil {
			v.Problem = fmt.Errorf("%w; the repair failed: %w", v.Problem, err)
			v.Remedy = "keep the disk of host " + string(sub.Holder) + ", fix the cause of the failed repair, and verify again"
		}
	}
	return v, nil
}

// mayUpload reports whether a host has saved state of the object that can be durable.
func (svc *Service) mayUpload(ctx context.Context, sub copies.Subject) bool {
	_, err := svc.Copies.Constraints(ctx, sub)
	return sub.Holder != "" && sub.CheckStopped() == nil && !errors.Is(err, fault.Unsupported)
}

// repair replaces a copy, and checks the new one.
func (in *Verifier) repair(ctx context.Context, c sandbox.Copy) error {
	source, how, err := in.svc.planRepair(ctx, c)
	if err == nil {
		_, err = in.svc.Copies.Upload(ctx, source.Object, how)
	}
	if how.Autosave && errors.Is(err, fault.StateConflict) { // Its host makes no autosaves.
		return errInUse
	}
	if err != nil {
		return err
	}
	return in.checkID(ctx, c.ID)
}

// checkID checks the copy that an object has now, if any.
func (in *Verifier) checkID(ctx context.Context, id string) error {
	sub, err := in.svc.live(ctx, id)
	if sub.Stored.Manifest == "" {
		return err
	}
	return in.inspection.Check(ctx, sub.Stored)
}

// live returns the object of a copy, or the zero subject if either has been deleted.
func (svc *Service) live(ctx context.Context, id string) (copies.Subject, error) {
	sub, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (copies.Subject, error) {
		c, err := durabledb.Get(ctx, tx, id)
		if err != nil || c.ID == "" {
			return copies.Subject{}, err
		}
		return copies.Load(ctx, tx, c.Object)
	})
	if state := sub.Sandbox.State; err != nil || state == sandbox.Terminating || state == sandbox.Terminated ||
		sub.Kind == sandbox.KindVolume && sub.Volumes[0].State == sandbox.VolumeDeleting {
		return copies.Subject{}, copies.IgnoreDeleted(err)
	}
	return sub, nil
}

// whyHomeless returns why no registered host could ever resume a sandbox that is on no host, or nil. An installation
// without any host is still being set up or restored, so nothing is reported there.
func (svc *Service) whyHomeless(ctx context.Context, sub copies.Subject) (cause, err error) {
	if !sub.Sandbox.Detached() {
		return nil, nil
	}
	if view, _, err := svc.Copies.Fleet.View(ctx); err != nil || view.Len() == 0 {
		return nil, err
	}
	found, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]scheduler.Home, error) { return svc.Homes.Of(ctx, tx, sub.Sandbox) })
	if err != nil || found[0].When != scheduler.Never {
		return nil, err
	}
	return fmt.Errorf("it is only in the object store, and no host can resume it: %w", found[0].Cause), nil
}
