package core_test

import (
	"sync"
	"testing"
	"testing/synctest"

	"github.com/paddock-dev/paddock/internal/core"
	"github.com/paddock-dev/paddock/internal/store"
)

func TestFloodOfUsersDoesNotQueueBeforeOtherWriters(t *testing.T) {
	onSQLite(t, func(r rig) {
		const flood = 3 * core.MaxUserCalls
		var callers sync.WaitGroup
		var outcomes map[string]int
		var ahead int
		var err error
		r.ok(r.cloud.DB.Update(r.Context(), func(*store.Tx) error { // holds up all writers
			callers.Go(func() { outcomes = race(flood, func(int) error { return tryAsk(r, newProject) }) })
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
		r.is(all{ahead, outcomes["ok"]}, all{core.MaxUserCalls, flood})
	})
}
