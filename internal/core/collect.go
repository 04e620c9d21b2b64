package core

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/store/workspacedb"
	"github.com/paddock-dev/paddock/internal/workspace"
)

const (
	collectEvery = time.Hour
	collectPage  = 200 // records of one transaction
)

// RunCollector removes unused objects until ctx ends: periodically, and soon after this process
// has deleted a run. Every cloud process may run it.
func (s *Store) RunCollector(ctx context.Context) error {
	deletions, stop := s.wakers.subscribe(runDeleted)
	defer stop()
	for {
		began := time.Now()
		if err := s.Collect(ctx); err != nil && ctx.Err() == nil && s.Log != nil {
			s.Log.WarnContext(ctx, "failed to remove unused objects", "error", err)
		}
		rest := 20 * time.Since(began) // a stream of deletions must not keep the database busy
		select {
		case <-ctx.Done():
		case <-deletions:
			rest = max(rest, s.resumeWindow())
		case <-time.After(min(collectEvery, s.Files.grace())):
		}
		if backoff.Sleep(ctx, rest) != nil {
			return nil //nolint:nilerr // shutdown
		}
	}
}

// resumeWindow is how long after a run's deletion a concurrent transaction may still resume it.
func (s *Store) resumeWindow() time.Duration { return cmp.Or(s.CallTime, callTime) + time.Second }

// Collect removes the objects of deleted runs that no other run needs, and the uploads that
// nothing refers to and nobody has used within the grace period. It leaves objects of runs and
// tenants that the database does not know.
func (s *Store) Collect(ctx context.Context) (failed error) {
	if s.Files.Store == nil {
		return nil
	}
	var tenants []workspace.TenantID
	err := scan(ctx, s, workspacedb.AllTenants(), func(t *workspace.Tenant) { tenants = append(tenants, t.ID) })
	for _, t := range tenants {
		if err := cmp.Or(s.collectRevisions(ctx, t), s.collectUploads(ctx, t)); err != nil {
			failed = cmp.Or(failed, fmt.Errorf("tenant %s: %w", t, err))
		}
	}
	return cmp.Or(err, failed)
}

func (s *Store) collectRevisions(ctx context.Context, tenant workspace.TenantID) error {
	var deletedBefore time.Time
	err := s.transact(ctx, false, func(_ context.Context, t *txn) error {
		deletedBefore = t.Now.Add(-s.resumeWindow())
		return nil
	})
	if err != nil {
		return err
	}
	dir := "revisions/" + string(tenant)
	runOf := func(key string) workspace.RunID {
		id, _, _ := strings.Cut(strings.TrimPrefix(key, dir+"/"), "/")
		return workspace.RunID(id)
	}
	deleted, needed := map[workspace.RunID]bool{}, map[string]bool{}
	err = scan(ctx, s, workspacedb.AllRuns(tenant), func(r *workspace.Run) {
		switch {
		case r.Discarded(deletedBefore):
			deleted[r.ID] = true
		case r.Prior != nil: // an unchanged Revision shares this bundle too
			needed[r.Prior.Bundle.Key] = true
		}
	})
	if err != nil || len(deleted) == 0 {
		return err
	}
	return s.Files.Store.WalkObjects(ctx, dir, func(key string, _ time.Time) error {
		if !deleted[runOf(key)] || needed[key] {
			return nil
		}
		return s.remove(ctx, key)
	})
}

// collectUploads reads the references before the modification times: whoever adds a reference
// renews the time first.
func (s *Store) collectUploads(ctx context.Context, tenant workspace.TenantID) error {
	needed := map[string]bool{}
	err := cmp.Or(
		scan(ctx, s, workspacedb.AllProjects(tenant), func(p *workspace.Project) { needed[p.Repository] = true }),
		scan(ctx, s, workspacedb.AllPlugins(tenant), func(e *workspace.CatalogEntry) {
			for _, d := range e.Targets {
				needed[d.URL] = true
			}
			if e.Universal != nil {
				needed[e.Universal.URL] = true
			}
		}),
	)
	if err != nil {
		return err
	}
	dir := uploadsOf(tenant)
	return s.Files.Store.WalkObjects(ctx, dir, func(key string, modified time.Time) error {
		sha256 := strings.TrimPrefix(key, dir+"/")
		if !digestForm.MatchString(sha256) || needed[uploadScheme+sha256] || time.Since(modified) <= s.Files.grace()+s.Files.touchAfter() {
			return nil
		}
		return s.remove(ctx, key)
	})
}

func (s *Store) remove(ctx context.Context, key string) error {
	err := s.Files.Store.RemoveObject(ctx, key)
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
