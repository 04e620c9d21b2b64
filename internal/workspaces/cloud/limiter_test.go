package cloud_test

import (
	"sync"
	"testing"
	"testing/synctest"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
	ws "github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

func TestFloodOfUsersDoesNotStarveOtherWriters(t *testing.T) {
	onSQLite(t, func(r rig) {
		const flood = 3 * cloud.MaxUserCalls
		var callers sync.WaitGroup
		var outcomes map[string]int
		var ahead int
		var err error
		r.ok(r.cloud.DB.Update(r.Context(), func(*store.Tx) error { // blocks all writers
			callers.Go(func() { outcomes = race(flood, func(int) error { return tryRequest(r, newProject) }) })
			synctest.Wait()
			callers.Go(func() {
				err = r.cloud.DB.Update(r.Context(), func(tx *store.Tx) error {
					_, err := tx.Row(r.Context(), `SELECT COUNT(*) FROM project`, nil, &ahead)
					return err
				})
			})
			synctest.Wait()
			return nil
		}))
		callers.Wait()
		r.ok(err)
		r.equal(values{ahead, outcomes["ok"]}, values{cloud.MaxUserCalls, flood})
	})
}

func TestFloodOfOneTenantDoesNotStarveAnother(t *testing.T) {
	onSQLite(t, func(r rig) {
		other := r
		other.caller.Tenant = request(r, cloud.CreateTenant{Name: "Other", Slug: "other"}).ID
		var callers sync.WaitGroup
		var late ws.ProjectID
		var errSecondRound error
		r.ok(r.cloud.DB.Update(r.Context(), func(*store.Tx) error { // blocks all writers
			callers.Go(func() { race(4*cloud.MaxUserCalls, func(int) error { return tryRequest(r, newProject) }) })
			synctest.Wait()
			callers.Go(func() { late = request(other, newProject).Project.ID })
			synctest.Wait()
			// This blocks the writers again after the first round, until each request that was admitted next waits
			// for the database. Otherwise a later request could overtake one that is admitted but not yet scheduled.
			callers.Go(func() {
				errSecondRound = r.cloud.DB.Update(r.Context(), func(*store.Tx) error {
					synctest.Wait()
					return nil
				})
			})
			synctest.Wait()
			return nil
		}))
		callers.Wait()
		r.ok(errSecondRound)
		if ahead := r.queryInt(`SELECT rowid - 1 FROM project WHERE id = '` + string(late) + `'`); ahead > 2*cloud.MaxUserCalls {
			r.Errorf("%d requests of the flood came before the other tenant's, want at most %d", ahead, 2*cloud.MaxUserCalls)
		}
	})
}
