package cloud

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/workspaces/gitsource"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

const (
	collectInterval = time.Hour
	collectPage     = 200 // records per transaction
)

// RunCollector removes unused objects until ctx ends: periodically, and soon after this process
// has deleted a run. Every cloud process may run it.
func (s *Store) RunCollector(ctx context.Context) error {
	deletions, stop := s.wakers.Subscribe(runDeleted)
	defer stop()
	for {
		start := time.Now()
		if err := s.Collect(ctx); err != nil && ctx.Err() == nil && s.Log != nil {
			s.Log.WarnContext(ctx, "failed to remove unused objects", "error", err)
		}
		delay := 20 * time.Since(start) // a stream of deletions must not keep the database busy
		select {
		case <-ctx.Done():
		case <-deletions:
			delay = max(delay, s.resumeWindow())
		case <-time.After(min(collectInterval, s.Files.grace())):
		}
		if backoff.Sleep(ctx, delay) != nil {
			return nil //nolint:nilerr // shutdown
		}
	}
}

// resumeWindow is how long after a run's deletion a concurrent transaction may still resume it.
func (s *Store) resumeWindow() time.Duration {
	return cmp.Or(s.CallTimeout, defaultCallTimeout) + time.Second
}

// Collect removes the objects of deleted runs that no other run needs, superseded autosaves, and unreferenced uploads whose grace
// period has expired. It ignores objects whose run or tenant is not in the database.
func (s *Store) Collect(ctx context.Context) (failed error) {
	if s.Files.Store == nil {
		return nil
	}
	tenants, err := store.Read(ctx, s.DB, func(tx *store.Tx) ([]workspace.TenantID, error) { return tenantdb.IDs(ctx, tx) })
	for _, t := range tenants {
		if err := s.collect(ctx, t); err != nil {
			failed = cmp.Or(failed, fmt.Errorf("tenant %s: %w", t, err))
		}
	}
	return cmp.Or(err, failed)
}

// references describes which objects a tenant's records still need.
type references struct {
	deleted map[workspace.RunID]bool // runs whose objects can be removed
	bundles map[string]bool          // keys of the Revisions that other runs resumed
	urls    map[string]bool          // repository and plugin URLs

	autosaved map[workspace.RunID]*workspace.Run // runs that have begun an autosave
}

func (r references) addPlugin(p *workspace.Plugin) {
	if p == nil {
		return
	}
	for _, d := range p.Targets {
		r.urls[d.URL] = true
	}
	if p.Universal != nil {
		r.urls[p.Universal.URL] = true
	}
}

func (s *Store) references(ctx context.Context, tenant workspace.TenantID) (references, error) {
	refs := references{map[workspace.RunID]bool{}, map[string]bool{}, map[string]bool{}, map[workspace.RunID]*workspace.Run{}}
	var deletedBy time.Time
	err := s.transact(ctx, false, func(_ context.Context, t *txn) error {
		deletedBy = t.Now.Add(-s.resumeWindow())
		return nil
	})
	if err != nil {
		return refs, err
	}
	return refs, cmp.Or(
		scan(ctx, s, workspacedb.AllRuns(tenant), func(r *workspace.Run) {
			if r.Discarded(deletedBy) && (r.PluginVersion != "" || !s.Files.KeepPluginRuns) {
				refs.deleted[r.ID] = true
				return
			}
			if key := r.Earlier.HistoryKey; key != "" {
				refs.bundles[key] = true
			}
			if r.Autosaves.Number > 0 {
				refs.autosaved[r.ID] = r
			}
			if refs.urls[r.Options.Repository] = true; r.Prior != nil { // an unchanged Revision shares this bundle too
				refs.bundles[r.Prior.Bundle.Key] = true
			}
		}),
		scan(ctx, s, workspacedb.AllProjects(tenant), func(p *workspace.Project) {
			if !p.Hidden() { // users cannot delete a hidden Project, so only its runs count
				refs.urls[p.Repository] = true
			}
		}),
		scan(ctx, s, workspacedb.AllPlugins(tenant), func(e *workspace.CatalogEntry) { refs.addPlugin(&e.Plugin) }),
		scan(ctx, s, workspacedb.AllAgents(tenant), func(a *workspace.Agent) { refs.addPlugin(a.Plugin()) }),
		// A run keeps its version of an agent that is replaced or deleted.
		scan(ctx, s, workspacedb.AllWorkspaces(tenant), func(w *workspace.Workspace) { refs.addPlugin(w.Agent) }),
	)
}

func (s *Store) collect(ctx context.Context, tenant workspace.TenantID) error {
	refs, err := s.references(ctx, tenant)
	if err != nil {
		return err
	}
	return cmp.Or(s.collectUploads(ctx, tenant, refs), s.collectRevisions(ctx, tenant, refs), s.reconcileStorage(ctx, tenant), s.trimSetups(ctx, tenant, s.SetupCacheBytes))
}

// collectUploads reads an upload's last use after refs: a writer that adds a reference records a use first.
func (s *Store) collectUploads(ctx context.Context, tenant workspace.TenantID, refs references) error {
	dir := uploadsOf(tenant) + "/"
	recent := func(t time.Time) bool { return time.Since(t) <= s.Files.grace()+s.Files.markAfter() }
	live, unused := map[string]bool{}, map[string]bool{} // by digest
	err := s.Files.Store.List(ctx, uploadsOf(tenant), func(key string, info blob.Info) error {
		switch digest := strings.TrimSuffix(strings.TrimPrefix(key, dir), usedSuffix); { // a marker is retained or removed with its upload
		case !gitsource.IsDigest(digest):
		case live[digest] || refs.urls[workspace.UploadURL(digest)] || recent(info.Modified):
			live[digest] = true
			delete(unused, digest)
		default:
			unused[digest] = true
		}
		return nil
	})
	if err != nil {
		return err
	}
	retainParts := func(digest string) error {
		if len(unused) == 0 {
			return nil
		}
		m, err := s.Files.readManifest(ctx, dir+digest)
		if err == nil {
			for _, part := range m.Parts() {
				delete(unused, part)
			}
		} else if errors.Is(err, gitsource.ErrNoManifest) || errors.Is(err, fault.InvalidInput) || errors.Is(err, fault.NotFound) {
			return nil
		}
		return err
	}
	for digest := range live {
		if err := retainParts(digest); err != nil {
			return err
		}
	}
	for digest := range unused {
		used, err := s.Files.lastUse(ctx, dir+digest, time.Time{})
		if err == nil && recent(used) { // used since the listing
			delete(unused, digest)
			err = retainParts(digest)
		} else if err == nil {
			err = cmp.Or(s.remove(ctx, dir+digest), s.Files.Store.Remove(ctx, dir+digest+usedSuffix))
		}
		if err != nil {
			return err
		}
	}
	return s.Files.Store.List(ctx, repositoriesOf(tenant), func(key string, info blob.Info) error {
		if live[path.Base(key)] || recent(info.Modified) {
			return nil
		}
		return s.Files.Store.Remove(ctx, key)
	})
}

func (s *Store) collectRevisions(ctx context.Context, tenant workspace.TenantID, refs references) error {
	if len(refs.deleted)+len(refs.autosaved) == 0 {
		return nil
	}
	dir := "revisions/" + string(tenant)
	return s.Files.Store.List(ctx, dir, func(key string, _ blob.Info) error {
		run, _, _ := strings.Cut(strings.TrimPrefix(key, dir+"/"), "/")
		r := refs.autosaved[workspace.RunID(run)]
		if unused := refs.deleted[workspace.RunID(run)] || r != nil && r.SupersededAutosave(key); !unused || refs.bundles[key] {
			return nil
		}
		return s.remove(ctx, key)
	})
}

func (s *Store) remove(ctx context.Context, key string) error {
	err := s.Files.Store.Remove(ctx, key)
	s.refreshUsage(ctx, key)
	if err == nil && s.Log != nil {
		s.Log.InfoContext(ctx, "removed an unused object", "key", key)
	}
	return err
}

// scan visits every record of a list, with one transaction for each page.
func scan[T any](ctx context.Context, s *Store, list workspacedb.Scan[T], visit func(*T)) error {
	for p := (Page{Limit: collectPage}); ; {
		var page List[*T]
		err := s.transact(ctx, false, func(ctx context.Context, t *txn) (err error) {
			page, err = list(ctx, t.u, p)
			return err
		})
		if err != nil {
			return err
		}
		for _, record := range page.Items {
			visit(record)
		}
		if p.After = page.Next; p.After == "" {
			return nil
		}
	}
}
