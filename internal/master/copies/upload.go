package copies

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/transfer"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
)

// maxRetryIntervals caps the backoff after failed uploads, in units of Config.Interval.
const maxRetryIntervals = 60

// UploadOptions is the request for one upload.
type UploadOptions struct {
	Autosave bool       // The object is a running sandbox, and its autosave is uploaded.
	Mounter  sandbox.ID // the sandbox that has the volume, and has not started yet
	// Move exempts the upload from the storage quota, which must not block a drain. It also repeats the
	// upload of a volume: unlike a sandbox, a volume cannot show that it changed after a database backup.
	Move bool
	// Confirm makes it fail unless the stores show that the copy and its dependencies exist.
	Confirm bool
}

// Persist returns when the object store has the latest state of a paused sandbox, a snapshot or a free
// volume.
func (svc *Service) Persist(ctx context.Context, o sandbox.Object) (*client.Durability, error) {
	c, err := svc.Upload(ctx, o, UploadOptions{Confirm: true})
	if err != nil {
		return nil, err
	}
	return View(c), svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		return audit.Record(audit.For(ctx, o.Tenant), tx, audit.ActionStatePersist, cmp.Or(o.Name, o.ID), "kind", string(o.Kind))
	})
}

// Upload makes the latest saved state of an object durable, and returns its copy. It does nothing if that copy is
// current and intact.
func (svc *Service) Upload(ctx context.Context, o sandbox.Object, u UploadOptions) (c sandbox.Copy, err error) {
	if err := svc.recheck(ctx, o, u); err != nil {
		return c, err
	}
	sub, needed, err := svc.planUpload(ctx, o, u)
	if !needed {
		return sub.Stored, err
	}
	err = svc.withSlot(ctx, svc.uploads, UploadLock(o.ID), func(ctx context.Context) (err error) {
		sub, needed, err = svc.planUpload(ctx, o, u)
		c = sub.Stored
		if !needed {
			return err
		}
		c, err = svc.send(ctx, sub, u)
		svc.countUpload(ctx, err)
		if err != nil {
			return svc.uploadFailed(ctx, sub, err)
		}
		return nil
	})
	return c, err
}

// planUpload reads an object, and reports whether it needs an upload.
func (svc *Service) planUpload(ctx context.Context, o sandbox.Object, u UploadOptions) (sub Subject, needed bool, err error) {
	if sub, err = svc.Lookup(ctx, o); err != nil {
		return sub, false, err
	}
	if u.Autosave {
		return sub, sub.Sandbox.State == sandbox.Running, nil
	}
	if u.Mounter == "" || sub.Volumes[0].Holder != u.Mounter {
		if err := sub.CheckStopped(); err != nil {
			return sub, false, err
		}
	}
	switch {
	case sub.Holder != "":
		if sub.Stored.Current && sub.Stored.LacksDependency() { // The damage was found after this upload's own check.
			return sub, false, fault.New(fault.NotDurable, "%s is saved on host %s only: %s", o, sub.Holder, sub.Stored.Damage)
		}
		copies, err := svc.CopiesOf(ctx, sub)
		return sub, err == nil &&
			(!sub.Stored.Current || slices.ContainsFunc(copies, IsCorrupt) || u.Move && sub.Kind == sandbox.KindVolume), err
	case sub.Stored.Outdated():
		return sub, false, sub.OutdatedError()
	case sub.Stored.Damage != "":
		// The new error names the code itself.
		damage := strings.ReplaceAll(sub.Stored.Damage, ": "+fault.DurableCopyDamaged.Name, "")
		return sub, false, fault.New(fault.DurableCopyDamaged, "%s is on no host: %s", o, damage)
	}
	return sub, false, nil
}

// send has the object's holder upload it, and then publishes the copy. The caller has the object's UploadLock.
func (svc *Service) send(ctx context.Context, sub Subject, u UploadOptions) (c sandbox.Copy, err error) {
	req := transfer.Upload{Tenant: sub.Tenant, Name: transfer.NewName(), Kind: transfer.Kind(sub.Kind), ID: sub.ID, Family: sub.Family()}
	for _, v := range sub.Volumes {
		req.Volumes = append(req.Volumes, string(v.ID))
	}
	if u.Autosave {
		req.Kind = transfer.Autosave
	}
	if _, err := svc.Constraints(ctx, sub); err != nil {
		return c, err
	}
	earlier, err := svc.CopiesOf(ctx, sub)
	if err != nil {
		return c, err
	}
	req.Verify = slices.ContainsFunc(earlier, IsCorrupt)
	if err := svc.Transfer.Check(ctx); err != nil {
		return c, err
	}
	if err := svc.checkWritable(ctx); err != nil {
		return c, err
	}
	if sub.Kind == sandbox.KindVolume {
		req.MinVersion = int64(sub.Stored.HostGeneration)
	}
	if sub.Kind == sandbox.KindSandbox {
		// After a move or a resume has failed, the row has a higher generation than the host.
		reported, err := svc.AskHost(ctx, sub.Holder, sub.Sandbox.ID)
		if err != nil {
			return c, err
		}
		req.Generation = min(reported.GetGeneration(), int64(sub.Generation()))
	}
	if err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return beginUpload(ctx, tx, sub, req.Name, u) }); err != nil {
		return c, err
	}
	var sent transfer.Copy
	err = svc.WhileRegistered(ctx, sub.Holder, func(ctx context.Context, f host.Record) (err error) {
		sent, err = svc.Transfer.Upload(ctx, f, req)
		return err
	})
	if err != nil {
		return c, err
	}
	var share durabledb.Share
	if sub.Kind != sandbox.KindVolume {
		// If the dependencies cannot be checked, for example without a template center, only a confirmation fails.
		// Drains and background uploads go ahead.
		if err := svc.Inspect(false).dependencies(ctx, sub.Object, sent); IsDamage(err) || err != nil && u.Confirm {
			return c, err
		}
		share = durabledb.Share{ID: sub.ID, Tenant: sub.Tenant, Manifest: sent.Name, Family: req.Family, WithMemory: sent.WithMemory}
		if share, err = svc.measureShare(ctx, share); err != nil {
			return c, err
		}
	}
	if err := svc.putRecords(ctx, sub, sent); err != nil {
		return c, err
	}
	if err := svc.Failpoint("master.durable.after_upload"); err != nil {
		return c, err
	}
	err = svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if err = publish(ctx, tx, sub, sent, share, u); err == nil {
			c, err = durabledb.Get(ctx, tx, sub.ID)
		}
		return err
	})
	if err == nil {
		svc.AdvanceStore(ctx)
	}
	return c, err
}

func beginUpload(ctx context.Context, tx *store.Tx, sub Subject, name string, u UploadOptions) error {
	if !u.Move && sub.Stored.Manifest == "" { // Only a first copy is checked here, because a replacement may need no more storage.
		if err := tenantdb.CheckStorage(ctx, tx, sub.Tenant); err != nil {
			return err
		}
	}
	for manifest, o := range sub.Parts(name) {
		err := durabledb.AddManifest(ctx, tx, durabledb.Manifest{
			Name: manifest, Status: durabledb.Uploading, Lock: UploadLock(sub.ID), Object: o.ID,
		})
		if err != nil {
			return err
		}
	}
	return sub.track(ctx, tx)
}

// track makes sure that the object has a row that shows the status of its first upload. It fails if the object has
// changed.
func (sub Subject) track(ctx context.Context, tx *store.Tx) error {
	now, err := sub.Reload(ctx, tx)
	if err != nil || now.Stored.ID != "" {
		return err
	}
	return durabledb.Put(ctx, tx, sandbox.Copy{Object: sub.Object, Writer: sub.Sandbox.ID, Generation: sandbox.NoGeneration})
}

// publish makes an upload the copy of sub and of its volumes, unless sub has changed.
func publish(ctx context.Context, tx *store.Tx, sub Subject, sent transfer.Copy, share durabledb.Share, u UploadOptions) error {
	storage, err := tenantdb.LockStorage(ctx, tx, sub.Tenant)
	if err != nil {
		return err
	}
	if _, err := sub.Reload(ctx, tx); err != nil {
		return err
	}
	writer, generation := sub.Sandbox.ID, sub.Generation()
	if u.Autosave {
		generation = sandbox.NoGeneration
	}
	if sub.Kind == sandbox.KindVolume {
		writer, err = durabledb.LastWriter(ctx, tx, sub.Object)
	} else {
		err = checkArtifact(ctx, tx, sent)
	}
	if err != nil {
		return err
	}
	parts := sub.Parts(sent.Name)
	if len(parts) != 1+len(sent.Volumes) {
		return fault.New(fault.StateConflict, "host %s sent %d volumes, not %d", sub.Holder, len(sent.Volumes), len(parts)-1)
	}
	var more int64
	for _, part := range append([]transfer.Copy{sent}, sent.Volumes...) {
		grown, err := publishPart(ctx, tx, sandbox.Copy{Object: parts[part.Name], Writer: writer, Generation: generation}, part, u.Autosave)
		if err != nil {
			return err
		}
		more += grown
	}
	if share.ID != "" {
		if _, err := durabledb.SetShare(ctx, tx, share); err != nil { // If a base has changed meanwhile, a recount follows soon.
			return err
		}
	}
	if u.Move {
		return nil
	}
	return storage.Fit(more - share.Bytes)
}

// publishPart completes and stores c, and returns by how many bytes it exceeds the earlier copy.
func publishPart(ctx context.Context, tx *store.Tx, c sandbox.Copy, part transfer.Copy, autosave bool) (int64, error) {
	if ok, err := durabledb.MoveManifest(ctx, tx, part.Name, durabledb.Uploading, durabledb.Published); !ok {
		return 0, cmp.Or(err, fault.New(fault.StateConflict, "the upload of %s was abandoned", part.ID))
	}
	earlier, err := durabledb.Get(ctx, tx, c.ID)
	if err != nil {
		return 0, err
	}
	if c.Kind == sandbox.KindSandbox && earlier.Damage == "" && part.Generation < int64(earlier.HostGeneration) {
		return 0, fault.New(fault.CopyOutdated, "the object store has a later state of %s than its host", c.Object)
	}
	if c, err = Describing(c, part); err != nil {
		return 0, err
	}
	freed, err := durabledb.Freed(ctx, tx, c.ID)
	if err != nil {
		return 0, err
	}
	if read, err := sandboxdb.IsRead(ctx, tx, earlier.Manifest); err != nil {
		return 0, err
	} else if read {
		freed = 0 // A sandbox still mounts the earlier copy, so that continues to count.
	}
	if err := durabledb.Put(ctx, tx, c); err != nil {
		return 0, err
	}
	// The retention would keep hundreds of autosaves, outside any quota. Only the last one of each hour gets it.
	if autosave && earlier.Generation == sandbox.NoGeneration && earlier.Writer == c.Writer && earlier.AsOf.Truncate(time.Hour).Equal(c.AsOf.Truncate(time.Hour)) {
		err = durabledb.EndRetention(ctx, tx, earlier.Manifest)
	}
	return c.Bytes - freed, err
}

// uploadFailed records the cause for the object's status, and returns the error for the caller.
func (svc *Service) uploadFailed(ctx context.Context, sub Subject, cause error) error {
	if errors.Is(cause, errOtherStore) { // Recording this failure would delay the uploads of the masters that have the right store.
		return fault.Wrap(fault.NotDurable, cause, "%s is saved on host %s only", sub.Object, sub.Holder)
	}
	limit := maxRetryIntervals * svc.Interval
	if errors.Is(cause, ErrDependency) { // Such damage may last, and each attempt costs requests to the store.
		limit = 24 * AuditIntervals * svc.Interval
	}
	ctx, cancel := svc.Tasks.Detach(ctx, hostconn.CallTimeout)
	defer cancel()
	err := svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error {
		if err := sub.track(ctx, tx); err != nil {
			return err
		}
		if sub.Kind == sandbox.KindSnapshot && errors.Is(cause, fault.MemoryImageDamaged) {
			if err := sandboxdb.SetSnapshotDamage(ctx, tx, sub.Snapshot, cause.Error()); err != nil {
				return err
			}
		}
		return durabledb.RecordFailure(ctx, tx, sub.ID, cause.Error(), backoff.Delay(svc.Interval, limit, sub.Stored.Failures))
	})
	if class := fault.Of(err).Class; err != nil && (class == fault.ClassConflict || class == fault.ClassNotFound) {
		return errors.Join(err, svc.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return durabledb.DeletePending(ctx, tx, sub.ID) }))
	}
	// A retry would not help, so the cause keeps its code.
	if code := fault.Of(cause); code == fault.QuotaExceeded || code == fault.Unsupported {
		return fmt.Errorf("%s is saved on host %s, but is not durable: %w", sub.Object, sub.Holder, cause)
	}
	return fault.Wrap(fault.NotDurable, errors.Join(cause, err), "%s is saved on host %s only", sub.Object, sub.Holder)
}

// StoreVersion uploads a volume that no sandbox writes, so that sandboxes can mount its latest state read-only.
func (svc *Service) StoreVersion(ctx context.Context, v sandbox.Volume) error {
	return svc.Once(ctx, fmt.Sprint(v.ID, "/", v.Version), func(ctx context.Context) error {
		_, err := svc.Upload(ctx, v.Object(), UploadOptions{})
		return err
	})
}
