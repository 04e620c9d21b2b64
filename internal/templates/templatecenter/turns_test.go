package templatecenter_test

import (
	"context"
	"slices"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/templates/templatecenter"
	"github.com/paddock-dev/paddock/test/testkit"
)

func TestTenantsTakeTurns(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db *store.Store) {
		r := newRig(t, db, func(d *templatecenter.Deps) { d.Config.TemplateCenter.MaxConcurrentBuilds = 1 })
		r.stop()
		// The builds fail at once, because tenants may not pull from loopback.
		image, want := r.image("app", "1"), make([]string, 7)
		for _, c := range []struct {
			tenant string
			place  int
		}{{"busy", 0}, {"busy", 3}, {"busy", 5}, {"busy", 6}, {"quiet", 1}, {"third", 2}, {"quiet", 4}} {
			want[c.place] = r.jobOf(c.tenant, image).JobID
		}
		for i, id := range want {
			j := r.jobRow(id)
			if place, err := store.Read(t.Context(), db, func(tx *store.Tx) (place int, err error) {
				place, _, err = templatedb.QueuePosition(t.Context(), tx, j)
				return place, err
			}); err != nil || place != i+1 {
				t.Errorf("job %d has the position %d, %v", i+1, place, err)
			}
		}
		r.start()
		for _, id := range want {
			testkit.Eventually(t, "the end of "+id, func() bool { return r.jobRow(id).State == template.JobFailed })
		}
		got := slices.SortedFunc(slices.Values(want), func(a, b string) int { return r.jobRow(a).ChangedAt.Compare(r.jobRow(b).ChangedAt) })
		if !slices.Equal(got, want) {
			t.Errorf("order %v, want %v", got, want)
		}
	})
}

func TestRestartsDoNotUseUpAttempts(t *testing.T) {
	forEachDatabase(t, func(t *testing.T, db *store.Store) {
		r := newRig(t, db, func(*templatecenter.Deps) {})
		r.gate.block()
		b := r.job(r.image("app", "1"))
		for restart := range template.MaxBuilders + 1 {
			testkit.Eventually(t, "a builder pulls", func() bool {
				l, _ := r.leaseOf(b)
				return int(l.Epoch) > restart && r.gate.waiting() > 0
			})
			before := r.jobRow(b.JobID).Plan
			r.stop()
			r.update(func(ctx context.Context, tx *store.Tx) error { // a killed process does not requeue its job
				j, err := templatedb.GetJob(ctx, tx, template.JobID(b.JobID))
				if j.Plan = before; err == nil {
					_, err = templatedb.MoveJob(ctx, tx, j, template.OnJobStarted)
				}
				return err
			})
			r.start()
		}
		r.gate.open()
		if out := r.master.outcome(b.JobID); out.Status != client.StatusBuilt {
			t.Errorf("outcome %+v", out)
		}
	})
}
