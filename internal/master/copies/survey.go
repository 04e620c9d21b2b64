package copies

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/master/transfer"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const (
	recordReaders = 16
	// briefTimeout limits how long the store may delay a request that works without it.
	briefTimeout = 5 * time.Second
)

// list returns what the store has, and the rows of all manifests. It reads the rows last. An upload writes its row
// before its manifest, so every listed manifest that this database made has a row.
func (svc *Service) list(ctx context.Context) (s GuardedStore, l transfer.Listing, known map[string]durabledb.Manifest, err error) {
	if s, err = svc.OpenStore(ctx); err != nil {
		return s, l, nil, err
	}
	if l, err = s.List(ctx); err != nil {
		return s, l, nil, err
	}
	known, err = store.Read(ctx, svc.DB, func(tx *store.Tx) (map[string]durabledb.Manifest, error) { return durabledb.Manifests(ctx, tx) })
	return s, l, known, err
}

// Unknown returns the records of the copies that the database did not make, newest first, and the tombstones.
func (svc *Service) Unknown(ctx context.Context) ([]Record, map[string]time.Time, error) {
	s, l, known, err := svc.list(ctx)
	if err != nil {
		return nil, nil, err
	}
	records, err := svc.readRecords(ctx, s, l, func(name string) bool {
		return cmp.Or(known[name].Status, durabledb.Unknown) == durabledb.Unknown
	})
	return records, l.Tombstones, err
}

// readRecords returns the records of the wanted copies. The newest come first, and a sandbox comes before its volumes.
func (svc *Service) readRecords(ctx context.Context, s GuardedStore, l transfer.Listing, wanted func(name string) bool) ([]Record, error) {
	var names []string
	for name := range l.Copies {
		if wanted(name) {
			names = append(names, name)
		}
	}
	records, errs := make([]Record, len(names)), make([]error, len(names))
	hostconn.Each(names, recordReaders, func(i int, name string) {
		records[i], errs[i] = svc.readRecord(ctx, s, name)
		errs[i] = ignore.Error(errs[i], fault.DurableCopyMissing) // The copy was collected after the listing.
	})
	records = slices.DeleteFunc(records, func(r Record) bool { return r.Copy.Name == "" })
	slices.SortFunc(records, func(a, b Record) int { return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.Copy.Name, b.Copy.Name)) })
	return records, cmp.Or(errs...)
}

// survey gives a row to each copy that this database did not make, so that the copy stays until `paddock recover`. It
// also marks the older copies of the same objects as outdated. Concurrent calls share one survey, which continues if
// they leave.
func (svc *Service) survey(ctx context.Context) error {
	result := svc.surveying.DoChan("", func() (any, error) {
		ctx, cancel := svc.Tasks.Detach(ctx, svc.Timeout)
		defer cancel()
		s, l, known, err := svc.list(ctx)
		if err != nil {
			return nil, err
		}
		return nil, svc.recordUnknown(ctx, s, l, known)
	})
	select {
	case r := <-result:
		return r.Err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (svc *Service) recordUnknown(ctx context.Context, s GuardedStore, l transfer.Listing, known map[string]durabledb.Manifest) error {
	// An upload that a restored database shows as in progress may have been completed since, so it counts as unknown.
	// If it really is in progress, it fails.
	suspended, err := svc.storeSuspended(ctx, s)
	if err != nil {
		return err
	}
	records, err := svc.readRecords(ctx, s, l, func(name string) bool {
		return known[name].Status == "" || suspended && known[name].Status == durabledb.Uploading
	})
	if err != nil || len(records) == 0 {
		return err
	}
	svc.Log.WarnContext(ctx, "the object store has saved state that the database lacks; it is kept for `paddock recover`",
		slog.Int("copies", len(records)))
	return InBatches(ctx, svc.DB, records, func(tx *store.Tx, r Record) error {
		if claimed, err := durabledb.ClaimUnknown(ctx, tx, r.Manifest(durabledb.Unknown)); !claimed || r.Object.ID == "" {
			return err
		}
		return DistrustOlder(ctx, tx, r)
	})
}

func (svc *Service) storeSuspended(ctx context.Context, s GuardedStore) (bool, error) {
	name, err := s.Name(ctx)
	if err != nil {
		return false, err
	}
	l, err := store.Read(ctx, svc.DB, func(tx *store.Tx) (installdb.Location, error) { return installdb.GetLocation(ctx, tx, name) })
	return l.Problem != "", err
}

// Manifest returns the row of r's manifest.
func (r Record) Manifest(status durabledb.Status) durabledb.Manifest {
	return durabledb.Manifest{Name: r.Copy.Name, Status: status, Object: r.Object.ID, Artifact: r.Copy.ArtifactID}
}

// NewerThan reports whether r was uploaded after the object's copy, if it has one.
func (r Record) NewerThan(ctx context.Context, tx *store.Tx, c sandbox.Copy) (bool, error) {
	m, err := durabledb.GetManifest(ctx, tx, c.Manifest)
	return r.At.After(m.ChangedAt), err
}

// DistrustOlder marks every state of r's object that is older than r, in the store or on a host. Such a state is then
// used only with the user's consent.
func DistrustOlder(ctx context.Context, tx *store.Tx, r Record) error {
	c, err := durabledb.Get(ctx, tx, r.Object.ID)
	if err != nil || r.Object.Kind == sandbox.KindSnapshot {
		return err
	}
	if newer, err := r.NewerThan(ctx, tx, c); !newer || err != nil {
		return err
	}
	if c.ID == "" { // The database is from before the object's first upload.
		sub, err := Load(ctx, tx, r.Object)
		if err == nil {
			err = sub.track(ctx, tx)
		}
		if err != nil && fault.Of(err).Class != fault.ClassNotFound {
			return err
		}
	}
	if err := durabledb.RequireNewer(ctx, tx, r.Object.ID, r.Copy.Generation); err != nil || r.Object.Kind == sandbox.KindSandbox {
		return err
	}
	v, err := sandboxdb.GetVolume(ctx, tx, r.Object.Tenant, cmp.Or(c.Name, r.Object.Name))
	switch {
	case err != nil:
		return ignore.Error(err, fault.VolumeNotFound)
	case v.State == sandbox.VolumeUnplaced && v.CreatedAt.Equal(r.Volume.CreatedAt):
		// A mount would otherwise find the volume empty.
		v.ID = r.Volume.ID
	case v.State != sandbox.VolumeReady || v.HostID != "" || string(v.ID) != r.Object.ID:
		return nil
	}
	v.State = sandbox.VolumeLost
	return sandboxdb.ReplaceVolume(ctx, tx, v, v.Holder)
}

// AwaitSurvey is called before saved state is used on its own host, and reports whether the database was restored from
// a backup. After a start or a restore, it waits briefly to learn whether the store has a later state. A store that is
// down does not stop the request.
func (svc *Service) AwaitSurvey(ctx context.Context) (restored bool) {
	rewound := func() bool { return errors.Is(svc.CheckDelete(ctx, ""), fault.DeletionSuspended) }
	if svc.compared.Load() && !rewound() {
		return false
	}
	brief, cancel := context.WithTimeout(ctx, briefTimeout)
	defer cancel()
	_ = svc.compareIfUsed(brief) // Package stategc retries, and logs the error.
	return rewound()
}

func (svc *Service) compareIfUsed(ctx context.Context) error {
	defer svc.compared.Store(true)
	used, err := svc.StoreInUse(ctx)
	if used && err == nil {
		_, err = svc.CompareStore(ctx)
	}
	return err
}

// CheckDelete returns fault.DeletionSuspended while the database may be older than what it would delete.
func (svc *Service) CheckDelete(ctx context.Context, location string) error {
	return svc.DB.ViewShared(ctx, func(tx *store.Tx) error { return installdb.CheckDelete(ctx, tx, location) })
}

// InBatches calls write for each item, in transactions of a limited size.
func InBatches[T any](ctx context.Context, db *masterdb.DB, items []T, write func(*store.Tx, T) error) error {
	for batch := range slices.Chunk(items, sweep.BatchSize) {
		err := db.UpdateWithRetry(ctx, func(tx *store.Tx) error {
			for _, item := range batch {
				if err := write(tx, item); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
