package cloud

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/workspaces/gitsource"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// The database records the size of each upload and Revision, for the tenant's storage quota. The
// quota rejects uploads and new runs. It never rejects a Revision, which would lose finished work.

// reservationLifetime is how long quota stays reserved for an object that is not yet in the store.
const reservationLifetime = time.Hour

// checkStorage rejects a request that starts a run if the tenant's quota is used up.
func (t *txn) checkStorage(ctx context.Context, req any) error {
	switch req.(type) {
	case StartRun, CreateRun:
		return tenantdb.CheckStorage(ctx, t.tx, string(t.caller.Tenant))
	}
	return nil
}

// putWithinQuota stores an upload if it fits in the tenant's quota. The reservation is also the intent to
// remove it once it is unused, so a failed request must not leave one for an upload that exists.
func (s *Store) putWithinQuota(ctx context.Context, tenant workspace.TenantID, o blob.Object, exists bool, body io.Reader) error {
	err := s.guard().BeforeWrite(ctx)
	if err == nil && !exists {
		err = s.DB.Update(ctx, func(tx *store.Tx) error {
			return tenantdb.ReserveObject(ctx, tx, string(tenant), o.Key, int64(o.Size)) // objects.max_upload_mib bounds it
		})
	}
	if err != nil {
		return err
	}
	if err = s.Files.Store.Put(ctx, o, body); err == nil || !exists {
		s.refreshUsage(ctx, o.Key)
	}
	return err
}

// isCharged reports whether key is a user's data, and not a cache or a marker.
func isCharged(key string) bool {
	kind, _, name := splitKey(key)
	return kind == "revisions" || kind == "uploads" && gitsource.IsDigest(name)
}

// refreshUsage updates the recorded size of an object that was written or removed, even if ctx is done.
func (s *Store) refreshUsage(ctx context.Context, key string) {
	if s.Files.Store == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cmp.Or(s.CallTimeout, defaultCallTimeout))
	defer cancel()
	defer s.guard().AfterWrite()
	if err := s.recordSize(ctx, key, false); err != nil && s.Log != nil {
		s.Log.WarnContext(ctx, "failed to record the size of an object; the collector will retry", "key", key, "error", err)
	}
}

// recordSize records an object's size, or releases its charge if it is missing. found means that the caller
// neither wrote nor removed the object, so a recent reservation stays.
func (s *Store) recordSize(ctx context.Context, key string, found bool) error {
	if !isCharged(key) {
		return nil
	}
	_, tenant, _ := splitKey(key)
	info, err := s.Files.Store.Stat(ctx, key)
	missing := errors.Is(err, fault.NotFound)
	if err != nil && !missing {
		return err
	}
	return s.DB.Update(ctx, func(tx *store.Tx) error {
		switch {
		case missing && found:
			return tenantdb.ReleaseObject(ctx, tx, string(tenant), key, reservationLifetime)
		case missing:
			return tenantdb.ReleaseObject(ctx, tx, string(tenant), key, 0)
		case found:
			return tenantdb.RecordFoundObject(ctx, tx, string(tenant), key, info.Size)
		}
		return tenantdb.RecordObject(ctx, tx, string(tenant), key, info.Size)
	})
}

// reconcileStorage corrects a tenant's recorded usage, for example after a crash, restore or upgrade.
func (s *Store) reconcileStorage(ctx context.Context, tenant workspace.TenantID) error {
	keys, err := store.Read(ctx, s.DB, func(tx *store.Tx) ([]string, error) { return tenantdb.ObjectKeys(ctx, tx, string(tenant)) })
	if err != nil {
		return err
	}
	differs := make(map[string]bool, len(keys)) // in the database or the store, but not both
	for _, key := range keys {
		differs[key] = true
	}
	for _, dir := range []string{uploadsOf(tenant), "revisions/" + string(tenant)} {
		if err := s.Files.Store.List(ctx, dir, func(key string, _ blob.Info) error {
			differs[key] = !differs[key]
			return nil
		}); err != nil {
			return err
		}
	}
	for key, wrong := range differs {
		if wrong && err == nil {
			err = s.recordSize(ctx, key, true)
		}
	}
	return err
}
