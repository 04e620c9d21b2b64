package cloud

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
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
	var advancer sync.WaitGroup
	defer advancer.Wait()
	if s.Files.Store != nil {
		advancer.Go(func() { s.guard().Run(ctx) })
	}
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
// period has expired. It keeps objects that the database does not know, unless an operator has discarded them.
func (s *Store) Collect(ctx context.Context) (failed error) {
	if s.Files.Store == nil {
		return nil
	}
	inst, err := s.checkDelete(ctx)
	if err != nil {
		return ignore.Error(err, fault.DeletionSuspended) // the guard logs it
	}
	tenants, err := store.Read(ctx, s.DB, func(tx *store.Tx) ([]workspace.TenantID, error) { return tenantdb.IDs(ctx, tx) })
	if err != nil {
		return err
	}
	for _, t := range tenants {
		if err := s.collect(ctx, inst, t); err != nil {
			failed = cmp.Or(failed, fmt.Errorf("tenant %s: %w", t, err))
		}
	}
	return cmp.Or(failed, s.discardUnknown(ctx, inst.DiscardBefore, tenants))
}

// references describes which objects a tenant's records still need.
type references struct {
	runs    map[workspace.RunID]bool // all of them
	own     map[string]bool          // keys of the objects that this database stored or has used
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
	refs := references{
		runs: map[workspace.RunID]bool{}, own: map[string]bool{}, deleted: map[workspace.RunID]bool{},
		bundles: map[string]bool{}, urls: map[string]bool{}, autosaved: map[workspace.RunID]*workspace.Run{},
	}
	var deletedBy time.Time
	err := s.transact(ctx, false, func(ctx context.Context, t *txn) error {
		deletedBy = t.Now.Add(-s.resumeWindow())
		keys, err := tenantdb.OwnObjectKeys(ctx, t.tx, string(tenant))
		for _, key := range keys {
			refs.own[key] = true
		}
		return err
	})
	if err != nil {
		return refs, err
	}
	return refs, cmp.Or(
		scan(ctx, s, workspacedb.AllRuns(tenant), func(r *workspace.Run) {
			refs.runs[r.ID] = true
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

func (s *Store) collect(ctx context.Context, inst installdb.Installation, tenant workspace.TenantID) error {
	refs, err := s.references(ctx, tenant)
	if err != nil {
		return err
	}
	return cmp.Or(s.collectUploads(ctx, inst, tenant, refs), s.collectRevisions(ctx, inst, tenant, refs), s.reconcileStorage(ctx, tenant), s.trimSetups(ctx, tenant, s.SetupCacheBytes))
}

// collectUploads reads an upload's last use after refs: a writer that adds a reference records a use first.
func (s *Store) collectUploads(ctx context.Context, inst installdb.Installation, tenant workspace.TenantID, refs references) error {
	dir := uploadsOf(tenant) + "/"
	cutoff := inst.Cutoff(time.Now(), s.Files.grace()+s.Files.markAfter())
	recent := func(t time.Time) bool { return !t.Before(cutoff) }
	live, unused := map[string]bool{}, map[string]bool{} // by digest
	err := s.Files.Store.List(ctx, uploadsOf(tenant), func(key string, info blob.Info) error {
		digest := strings.TrimSuffix(strings.TrimPrefix(key, dir), usedSuffix) // a marker is retained or removed with its upload
		referenced, unknown := refs.urls[workspace.UploadURL(digest)], key == dir+digest && !refs.own[key]
		if referenced && unknown {
			s.adoptUpload(ctx, dir, digest)
		}
		switch {
		case !gitsource.IsDigest(digest):
		case live[digest] || referenced || recent(info.Modified) || unknown && !info.Modified.Before(inst.DiscardBefore):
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
			action := actionUploadExpire
			if !refs.own[dir+digest] {
				action = actionObjectDiscard
			}
			err = cmp.Or(s.removeAudited(ctx, action, dir+digest), s.Files.Store.Remove(ctx, dir+digest+usedSuffix))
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

// adoptUpload records a referenced upload and its parts as this database's, so that they go with their last
// reference.
func (s *Store) adoptUpload(ctx context.Context, dir, digest string) {
	if m, err := s.Files.readManifest(ctx, dir+digest); err == nil {
		for _, part := range m.Parts() {
			s.refreshUsage(ctx, dir+part)
		}
	}
	s.refreshUsage(ctx, dir+digest)
}

func (s *Store) collectRevisions(ctx context.Context, inst installdb.Installation, tenant workspace.TenantID, refs references) error {
	if len(refs.deleted)+len(refs.autosaved) == 0 {
		return nil
	}
	dir := "revisions/" + string(tenant)
	return s.Files.Store.List(ctx, dir, func(key string, info blob.Info) error {
		_, _, run := splitKey(key)
		switch r := refs.autosaved[workspace.RunID(run)]; {
		case refs.bundles[key]:
		case refs.deleted[workspace.RunID(run)]:
			return s.removeAudited(ctx, actionObjectDelete, key)
		case r != nil && r.SupersededAutosave(key) && !mayBeLatest(inst, r, info):
			return s.remove(ctx, key)
		}
		return nil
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
