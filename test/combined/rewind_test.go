package combined

import (
	"cmp"
	"errors"
	"path/filepath"
	"slices"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
)

// rewind is a failover that loses only heartbeats. The tenants go on until the operator recovers, and meanwhile
// a timeout deletes only the sandboxes that were created since.
func (w *world) rewind() {
	w.pick()
	earlier, id := slices.Clone(w.sandboxes), oneOf(w, hostIDs...)
	w.logf("operator: the database loses the heartbeats of %s", id)
	db, err := store.Open(w.ctx, store.Options{DSN: cmp.Or(w.Getenv("PADDOCK_DATABASE_DSN"), "sqlite:"+filepath.Join(w.DataDir, "paddock.db"))})
	w.check(err)
	defer db.Close()
	w.await("the suspension", func() error {
		w.check(db.Update(w.ctx, func(tx *store.Tx) error {
			_, err := tx.Exec(w.ctx, `UPDATE installation_location SET counter = 1 WHERE name = ?`, []byte(installdb.Host(id)))
			return err
		}))
		return unless(w.Metric(w.Getenv("PADDOCK_MASTER_LISTEN"), `paddock_deletion_suspended{cause="rewound"}`) > 0, "the metric is 0")
	})
	w.rewound = true
	meanwhile := w.shuffle(operations)
	for _, o := range meanwhile[:min(w.rng.IntN(12), len(meanwhile))] {
		w.step(o)
	}

	timeOut := func(s *sandbox) (await func()) {
		s.onTimeout, s.autoResume = client.OnTimeoutKill, false
		announced := w.expectEvent(s, "terminated", "timeout")
		w.setTimeout(s, 1)
		return func() {
			w.sandboxes = without(w.sandboxes, s)
			announced()
		}
	}
	w.inUse = nil
	earlier = filter(earlier, func(s *sandbox) bool { return slices.Contains(w.sandboxes, s) })
	awaitEarlier := func() {}
	if len(earlier) > 0 {
		w.tenant, earlier = earlier[0].tenant, earlier[:1]
		awaitEarlier = timeOut(w.unpaused(w.use(earlier[0])))
	}
	timeOut(w.create())()
	for _, s := range earlier {
		w.check(unless(w.show(s).Status != client.SandboxTerminated, "%s has expired before the recovery", s.id))
	}
	w.logf("operator: recover")
	w.Must("recover")
	w.rewound = false
	for _, id := range hostIDs {
		w.await("the quarantine of "+id, func() error {
			items, err := w.operator.ListQuarantined(w.ctx, id)
			for _, item := range items {
				w.quarantined = append(w.quarantined, [2]string{id, item.ID})
			}
			return err
		})
	}
	awaitEarlier()
}

// clearQuarantine deletes what recoveries have left in a host's quarantine. A recovery cancels the removal
// of what a move left behind, if that may be later than the copy. Anything else in the quarantine is a leak.
func (w *world) clearQuarantine(id string) error {
	items, err := w.operator.ListQuarantined(w.ctx, id)
	for _, item := range items {
		if slices.Contains(w.quarantined, [2]string{id, item.ID}) {
			w.logf("operator: delete %s from the quarantine of %s", item.ID, id)
			err = errors.Join(err, errOf(w.operator.DeleteQuarantined(w.ctx, id, item.ID)))
		}
	}
	return err
}
