package durable

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
)

const repairIntervals = 3 // between searches for damaged copies, in units of Config.Interval

// errInUse reports that a host has no saved state that could replace a copy.
var errInUse = errors.New("it is in use")

// runRepairs replaces damaged copies until ctx ends. It runs in every mode: they were reported as durable.
func (u *Uploader) runRepairs(ctx context.Context) {
	svc := u.Service
	periodic.Run(ctx, repairIntervals*svc.Interval, func(ctx context.Context) {
		damaged, err := store.Read(ctx, svc.DB, func(tx *store.Tx) ([]sandbox.Copy, error) { return durabledb.Damaged(ctx, tx) })
		u.report(ctx, err)
		for _, c := range slices.DeleteFunc(damaged, sandbox.Copy.LacksDependency) {
			u.report(ctx, ignore.Error(ignore.Error(u.repair(ctx, c), errInUse), fault.HostUnreachable))
		}
	})
}

func (u *Uploader) repair(ctx context.Context, c sandbox.Copy) error {
	svc := u.Service
	source, how, err := svc.planRepair(ctx, c)
	if err != nil {
		return err
	}
	due, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (bool, error) {
		now, err := durabledb.Get(ctx, tx, c.ID)
		return isCorrupt(now) && !source.stored.RetryAt.After(tx.Now), err
	})
	if !due {
		return err
	}
	return svc.ifIdle(ctx, []string{"paddock_master_copy_repair"}, func(ctx context.Context) error {
		_, err := svc.persist(ctx, source.Object, how)
		return err
	})
}

// planRepair returns the object whose upload replaces a copy. For a mounted volume, that is its sandbox.
func (svc *Service) planRepair(ctx context.Context, c sandbox.Copy) (source subject, u upload, err error) {
	if source, err = svc.read(ctx, c.Object); err == nil && c.Kind == sandbox.KindVolume && source.volumes[0].Holder != "" {
		source, err = svc.read(ctx, sandbox.Object{Kind: sandbox.KindSandbox, ID: string(source.volumes[0].Holder)})
	}
	if err == nil {
		_, err = svc.responsive(ctx, source.holder)
	}
	if err != nil || source.sandbox.State != sandbox.Running {
		return source, u, err
	}
	reported, err := svc.inspect(ctx, source.holder, source.sandbox.ID)
	if at := reported.GetAutosavedAt(); err == nil && (at == nil || at.AsTime().Before(c.AsOf)) {
		err = errInUse
	}
	return source, upload{autosave: true}, err
}

// Verdict is the result of Inspection.Verify.
type Verdict struct {
	sandbox.Object
	Problem error  // nil: the copy was intact
	Remedy  string // empty: the problem has been repaired
}

// Verify checks an object's copy. It replaces a damaged copy, and repeats an upload that failed. After an
// error, the copy's condition is unknown.
func (in *Inspection) Verify(ctx context.Context, id string) (Verdict, error) {
	sub, err := in.svc.live(ctx, id)
	v, c := Verdict{Object: sub.Object}, sub.stored
	if c.ID == "" {
		return v, err
	}
	if c.Manifest != "" {
		if v.Problem = in.check(ctx, c); v.Problem != nil && !isDamage(v.Problem) {
			return v, v.Problem
		}
	}
	if v.Problem == nil {
		if err := in.checkRestorable(ctx, c); errors.Is(err, fault.MemoryIncompatible) {
			v.Problem, v.Remedy = err, fault.Describe(err).Remedy
			return v, nil
		} else if err != nil {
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
	case sub.stored.Manifest != c.Manifest: // another upload has repaired it, unless that reused the damaged data
		again, err := in.Verify(ctx, id)
		again.Problem = cmp.Or(again.Problem, v.Problem)
		return again, err
	case errors.Is(v.Problem, errDependency):
		v.Remedy = fault.Describe(v.Problem).Remedy
	case sub.holder == "" || sub.Kind == sandbox.KindVolume && sub.volumes[0].State == sandbox.VolumeLost:
		v.Remedy = "restore the store's objects or the encryption key from a backup, or bring back its last host and see `paddock host quarantine list`; otherwise delete it"
	default:
		if err := in.repair(ctx, c); errors.Is(err, errInUse) {
			v.Remedy = "host " + string(sub.holder) + " has its latest state: run `paddock sandbox pause --durable` on the sandbox"
		} else if err != nil {
			v.Problem = fmt.Errorf("%w; the repair failed: %w", v.Problem, err)
			v.Remedy = "keep the disk of host " + string(sub.holder) + ", fix the cause of the failed repair, and verify again"
		}
	}
	return v, nil
}

// mayUpload reports whether a host has saved state of the object that can be durable.
func (svc *Service) mayUpload(ctx context.Context, sub subject) bool {
	_, err := svc.constraints(ctx, sub)
	return sub.holder != "" && sub.checkStopped() == nil && !errors.Is(err, fault.Unsupported)
}

// repair replaces a copy, and checks the new one.
func (in *Inspection) repair(ctx context.Context, c sandbox.Copy) error {
	source, how, err := in.svc.planRepair(ctx, c)
	if err == nil {
		_, err = in.svc.persist(ctx, source.Object, how)
	}
	if err != nil {
		return err
	}
	return in.checkID(ctx, c.ID)
}

// checkID checks the copy that an object has now, if any.
func (in *Inspection) checkID(ctx context.Context, id string) error {
	sub, err := in.svc.live(ctx, id)
	if sub.stored.Manifest == "" {
		return err
	}
	return in.check(ctx, sub.stored)
}

// live returns the object of a copy, or the zero subject if either has been deleted.
func (svc *Service) live(ctx context.Context, id string) (subject, error) {
	sub, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (subject, error) {
		c, err := durabledb.Get(ctx, tx, id)
		if err != nil || c.ID == "" {
			return subject{}, err
		}
		return load(ctx, tx, c.Object)
	})
	if state := sub.sandbox.State; err != nil || state == sandbox.Terminating || state == sandbox.Terminated ||
		sub.Kind == sandbox.KindVolume && sub.volumes[0].State == sandbox.VolumeDeleting {
		return subject{}, ignoreDeleted(err)
	}
	return sub, nil
}
