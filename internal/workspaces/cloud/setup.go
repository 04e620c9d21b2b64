package cloud

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// setupRetention is how long a cached setup is kept after its last use.
const setupRetention = 7 * 24 * time.Hour

// GetSessionRun returns the run of a pending session.
type GetSessionRun struct{ Execution workspace.ExecutionID }

func (GetSessionRun) class() class { return classRead }

func (c GetSessionRun) run(ctx context.Context, t *txn) (*workspace.Run, error) {
	a, e, err := lockOwned(ctx, t, workspacedb.Executions, c.Execution)
	if err != nil {
		return nil, err
	}
	return a.Run, a.CheckPendingSession(e)
}

// RecordSetup stores the progress of a session's setup; see workspace.Aggregate.RecordSetup.
type RecordSetup struct {
	Execution workspace.ExecutionID
	workspace.Setup
}

func (RecordSetup) class() class { return classWrite }

func (c RecordSetup) run(ctx context.Context, t *txn) (None, error) {
	a, e, err := lockOwned(ctx, t, workspacedb.Executions, c.Execution)
	if err != nil {
		return None{}, err
	}
	return None{}, a.RecordSetup(e, c.Setup)
}

// SkipStart is workspace.Aggregate.SkipStart.
type SkipStart struct{ Execution workspace.ExecutionID }

func (SkipStart) class() class { return classWrite }

func (c SkipStart) run(ctx context.Context, t *txn) (None, error) {
	a, e, err := lockOwned(ctx, t, workspacedb.Executions, c.Execution)
	if err != nil {
		return None{}, err
	}
	return None{}, a.SkipStart(e)
}

func setupsOf(t workspace.TenantID) string { return "setups/" + string(t) }

// setupKey returns the object key of the cache entry that r may use now.
func (s *Store) setupKey(r *workspace.Run) (string, error) {
	if r.Setup.CacheKey == "" || s.SetupCacheBytes == 0 {
		return "", fault.New(fault.StateConflict, "the setup cache is closed to run %s", r.ID)
	}
	return setupsOf(r.Tenant) + "/" + r.Setup.CacheKey, nil
}

// GrantSetupDownload signs the download of r's cached setup, or fails with fault.NotFound.
func (s *Store) GrantSetupDownload(ctx context.Context, r *workspace.Run) (none workspace.Grant, _ error) {
	key, err := s.setupKey(r)
	if err != nil {
		return none, err
	}
	info, err := s.Files.Store.Stat(ctx, key)
	if err != nil {
		return none, err
	}
	// Without a grace period every use is recorded. A failure only makes the entry seem older.
	_ = Files{Store: s.Files.Store, UploadGrace: time.Nanosecond}.markUsed(ctx, key, info.Modified)
	return s.Objects.GrantDownload(ctx, key, workspace.GrantTTL)
}

// GrantSetupUpload evicts entries from the tenant's cache until r's setup fits, and signs the upload.
func (s *Store) GrantSetupUpload(ctx context.Context, r *workspace.Run, digest string, size int64) (none workspace.Grant, _ error) {
	key, err := s.setupKey(r)
	switch _, valid := workspace.UploadDigest(workspace.UploadURL(digest)); {
	case err != nil:
		return none, err
	case !valid || size <= 0:
		return none, fault.New(fault.InvalidInput, "a cached setup needs a size and a SHA-256")
	case size > s.SetupCacheBytes:
		return none, fault.New(fault.ObjectTooLarge, "the setup has %d bytes, and objects.setup_cache_mib allows %d", size, s.SetupCacheBytes)
	}
	if err := s.trimSetups(ctx, r.Tenant, s.SetupCacheBytes-size); err != nil {
		return none, err
	}
	return s.Objects.GrantUpload(ctx, key, digest, workspace.GrantTTL)
}

// RemoveSetup removes r's cached setup, if it exists.
func (s *Store) RemoveSetup(ctx context.Context, r *workspace.Run) error {
	key, err := s.setupKey(r)
	if err != nil {
		return err
	}
	return s.removeSetup(ctx, key)
}

func (s *Store) removeSetup(ctx context.Context, key string) error {
	if err := s.guard().CheckDelete(ctx); errors.Is(err, fault.DeletionSuspended) {
		// A controller would retry that code, and its message is for operators.
		return fault.New(fault.StateConflict, "the setup cache cannot remove entries while deletion is suspended")
	} else if err != nil {
		return err
	}
	return errors.Join(s.Files.Store.Remove(ctx, key+usedSuffix), s.remove(ctx, key))
}

// trimSetups removes a tenant's expired setups, and the least recently used beyond limit bytes.
func (s *Store) trimSetups(ctx context.Context, tenant workspace.TenantID, limit int64) error {
	var keys []string
	used := map[string]time.Time{}
	err := s.Files.Store.List(ctx, setupsOf(tenant), func(key string, info blob.Info) error {
		key = strings.TrimSuffix(key, usedSuffix)
		if _, seen := used[key]; !seen {
			keys = append(keys, key)
		}
		if !info.Modified.Before(used[key]) {
			used[key] = info.Modified
		}
		return nil
	})
	if err != nil {
		return err
	}
	slices.SortFunc(keys, func(a, b string) int { return used[b].Compare(used[a]) })
	for _, key := range keys {
		info, err := s.Files.Store.Stat(ctx, key)
		if errors.Is(err, fault.NotFound) || err == nil && (info.Size > limit || time.Since(used[key]) > setupRetention) {
			info.Size, err = 0, s.removeSetup(ctx, key)
		}
		if err != nil {
			return err
		}
		limit -= info.Size
	}
	return nil
}
