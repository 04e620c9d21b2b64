package integrity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/copies"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/transfer"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// Local damage is damage to the saved state on a host. A current durable copy repairs it in place, so the object keeps
// its host and its generation.

// askHost has a host verify an object, or with an empty id its cached versions of volumes.
func (svc *Service) askHost(ctx context.Context, on host.ID, id string, read bool) (*hostpb.VerifyStateResponse, error) {
	f, err := svc.Copies.Responsive(ctx, on)
	if err != nil {
		return nil, err
	}
	conn, err := svc.Hosts.Client(f)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, svc.Copies.Timeout)
	defer cancel()
	resp, err := conn.VerifyState(ctx, &hostpb.VerifyStateRequest{Id: id, Quick: !read})
	return resp, hostconn.Error(ctx, err, on)
}

// CanVerify returns nil if a host can verify its saved state, and otherwise the reason.
func (svc *Service) CanVerify(ctx context.Context, on host.ID) error {
	ctx, cancel := context.WithTimeout(ctx, hostconn.CallTimeout)
	defer cancel()
	_, err := svc.askHost(ctx, on, "none", false)
	return ignore.Error(err, fault.SandboxNotFound)
}

// VerifyLocal checks a snapshot or a paused sandbox on a host, with the read-only volumes that it mounts, and repairs
// them if it can. After an error, their condition is unknown.
func (svc *Service) VerifyLocal(ctx context.Context, o sandbox.Object, on host.ID, read bool) (Verdict, error) {
	v := Verdict{Object: o}
	sub, err := svc.Copies.Lookup(ctx, o)
	if err != nil {
		return v, err
	}
	found, err := svc.askHost(ctx, on, o.ID, read || sub.Snapshot.Error != "")
	if err != nil {
		return v, err
	}
	if found.GetDamage() != "" {
		// The new error names the code itself.
		cause := strings.ReplaceAll(found.GetDamage(), ": "+fault.MemoryImageDamaged.Name, "")
		v.Problem = fault.New(fault.MemoryImageDamaged, "%s is damaged on host %s (%s)", o, on, cause)
		if !hasIntactCopy(sub) {
			v.Problem = fmt.Errorf("%w; it has no current, intact durable copy", v.Problem)
			v.Remedy = recoveryAdvice(sub)
		} else if err := svc.repairLocal(ctx, sub, on); errors.Is(err, fault.StateConflict) {
			return v, err
		} else {
			svc.reportRepair(ctx, &v, err)
		}
	}
	if err := cmp.Or(svc.markSnapshot(ctx, sub, on, v), svc.markSleeper(ctx, sub, on, v)); err != nil {
		return v, err
	}
	err = svc.repairVersions(ctx, &v, on, found.GetDamagedVersions())
	return v, err
}

// Holds reports whether a host should have the saved state of an object. It is true in case of doubt.
func (svc *Service) Holds(ctx context.Context, on host.ID, o sandbox.Object) bool {
	sub, err := svc.Copies.Lookup(ctx, o)
	return copies.IgnoreDeleted(err) != nil || err == nil && sub.Holder == on && sub.CheckStopped() == nil
}

// VerifyVersions checks the versions of read-only volumes that a host caches, and downloads the damaged ones again.
func (svc *Service) VerifyVersions(ctx context.Context, on host.ID, read bool) (v Verdict, _ error) {
	found, err := svc.askHost(ctx, on, "", read)
	if err == nil {
		err = svc.repairVersions(ctx, &v, on, found.GetDamagedVersions())
	}
	return v, err
}

// RepairLocal tries to repair an object on a host after a start has failed with cause. It returns nil if the object is
// intact now. Concurrent calls share one repair, which continues if they leave.
func (svc *Service) RepairLocal(ctx context.Context, o sandbox.Object, on host.ID, cause error) error {
	err := svc.ensureIntact(ctx, o, on)
	if err != nil && !errors.Is(err, fault.MemoryImageDamaged) {
		return fmt.Errorf("%w; no repair was possible: %s", cause, err.Error())
	}
	return err
}

// RepairBeforeUse verifies and repairs an object before a use that would not notice damage, such as a commit. It does
// so only if a copy could repair the object, or damage is already known. The use may go ahead whatever the result.
func (svc *Service) RepairBeforeUse(ctx context.Context, o sandbox.Object) {
	if sub, err := svc.Copies.Lookup(ctx, o); err == nil && sub.Holder != "" && (hasIntactCopy(sub) || sub.Snapshot.Error != "") {
		_ = svc.ensureIntact(ctx, o, sub.Holder) // A failed repair has been logged already.
	}
}

// CheckBeforeCopy is called before a snapshot of a paused sandbox. It repairs the sandbox's saved state if necessary,
// and returns the damage that remains. Without read, the host makes only its quick check.
func (svc *Service) CheckBeforeCopy(ctx context.Context, s sandbox.Sandbox, read bool) error {
	// If the host fails, the snapshot itself will report that.
	if found, _ := svc.askHost(ctx, s.HostID, string(s.ID), read); found.GetDamage() == "" {
		return nil
	}
	if err := svc.ensureIntact(ctx, s.Object(), s.HostID); errors.Is(err, fault.MemoryImageDamaged) {
		return err
	}
	return nil
}

func (svc *Service) ensureIntact(ctx context.Context, o sandbox.Object, on host.ID) error {
	return svc.Copies.Once(ctx, "repair "+o.ID+"@"+string(on), func(ctx context.Context) error {
		v, err := svc.VerifyLocal(ctx, o, on, true)
		if err != nil || v.Remedy == "" {
			return err
		}
		d := fault.Describe(v.Problem)
		d.Remedy = v.Remedy
		return fault.Parse(d, fault.MemoryImageDamaged.HTTPStatus())
	})
}

func hasIntactCopy(sub copies.Subject) bool {
	return sub.Stored.Current && !copies.IsCorrupt(sub.Stored)
}

func recoveryAdvice(sub copies.Subject) string {
	if sub.Kind == sandbox.KindSnapshot {
		return "check the host's disk; use another snapshot, or take a new one"
	}
	advice := "check the host's disk; `paddock sandbox resume --files-only` recovers the intact files"
	if sub.Stored.Outdated() && sub.Stored.Damage == "" {
		advice += ", and `paddock sandbox resume --allow-outdated` returns to an earlier copy"
	}
	return advice
}

// repairLocal sends an object's copy to a host. The host refuses it if a sandbox has run since sub was read.
func (svc *Service) repairLocal(ctx context.Context, sub copies.Subject, on host.ID) error {
	req, lock := transfer.Install{Repair: true}, copies.CacheLock(sub.ID, on)
	if sub.Kind == sandbox.KindSandbox {
		req.Generation = int64(sub.Generation())
		req.FilesOnly = !sub.Sandbox.Lifecycle.WithMemory
		lock = copies.MoveLock(sub.ID)
	}
	return svc.Copies.WithInstallLock(ctx, lock, func(ctx context.Context) error { return svc.Holders.Install(ctx, sub.Stored, on, req) })
}

// repairVersions downloads damaged versions again, and adds the results to v.
func (svc *Service) repairVersions(ctx context.Context, v *Verdict, on host.ID, damaged []*hostpb.ReadOnlyVolume) error {
	for _, m := range damaged {
		var row durabledb.Manifest
		c, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (_ sandbox.Copy, err error) {
			if row, err = durabledb.GetManifest(ctx, tx, m.GetVersion()); err != nil {
				return sandbox.Copy{}, err
			}
			return durabledb.Get(ctx, tx, row.Object)
		})
		if err := copies.IgnoreDeleted(err); err != nil {
			return err
		}
		if c.ID == "" || row.Status == durabledb.Retired { // Nothing can mount this version again.
			continue
		}
		v.Problem = errors.Join(v.Problem,
			fault.New(fault.MemoryImageDamaged, "version %s of read-only %s is damaged on host %s", row.Name, c.Object, on))
		svc.reportRepair(ctx, v, svc.Holders.ProvideVersion(ctx, c.Tenant, c.Name, row.Name, on))
	}
	return nil
}

// reportRepair logs the result of a repair, and adds a failure to v.
func (svc *Service) reportRepair(ctx context.Context, v *Verdict, failure error) {
	if failure == nil {
		svc.Log.WarnContext(ctx, "repaired saved state from its durable copy; check the host's disk",
			slog.String("error", v.Problem.Error()))
		return
	}
	v.Problem = fmt.Errorf("%w; the repair failed: %w", v.Problem, failure)
	v.Remedy = "fix the cause of the failed repair, and try again"
	svc.Log.ErrorContext(ctx, "failed to repair saved state", slog.String("error", v.Problem.Error()))
}

// markSnapshot records the unrepaired damage of a snapshot, so that its user sees it, or clears that record if the
// snapshot is intact.
func (svc *Service) markSnapshot(ctx context.Context, sub copies.Subject, on host.ID, v Verdict) error {
	var damage string
	if v.Remedy != "" {
		damage = v.Problem.Error()
	}
	if sub.Kind != sandbox.KindSnapshot || sub.Holder != on || damage == sub.Snapshot.Error {
		return nil
	}
	return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return sandboxdb.SetSnapshotDamage(ctx, tx, sub.Snapshot, damage) })
}

// markSleeper turns the idle pause of a sandbox with unrepaired damage into an ordinary pause, so that its timeout does
// not delete it.
func (svc *Service) markSleeper(ctx context.Context, sub copies.Subject, on host.ID, v Verdict) error {
	if v.Remedy == "" || !sub.Sandbox.Asleep() {
		return nil
	}
	return svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		s, err := sandboxdb.GetSandbox(ctx, tx, sub.Sandbox.ID)
		if err == nil && s.Asleep() && s.HostID == on && s.Lifecycle.Generation == sub.Generation() {
			s.MarkDamaged(v.Problem.Error())
			_, err = sandboxdb.StayPaused(ctx, tx, s, sandbox.CauseIdle)
		}
		return err
	})
}
