package master_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/test/testkit"
)

// awaitCollectorAudit waits for the collector's entry about a subject.
func (r *rig) awaitCollectorAudit(action, subject string) {
	r.t.Helper()
	testkit.Eventually(r.t, action+" of "+subject, func() (found bool) {
		r.view(func(ctx context.Context, tx *store.Tx) error {
			list, err := templatedb.ListAudit(ctx, tx, templatedb.AuditFilter{Actor: "collector", Action: action, Subject: subject}, templatedb.Cursor{}, 1)
			found = len(list) > 0
			return err
		})
		return found
	})
}

func TestHostsDropOnlyDeletedOrDiscardedArtifacts(t *testing.T) {
	t.Parallel()
	r, hosts := ready(t, sqlite(t), 1, plenty)
	h, unknown, deleted := hosts[0], template.ArtifactIDOf(sum([]byte("unknown"))), template.ArtifactIDOf(sum([]byte("deleted")))
	h.set(func(h *fakeHost) { h.Artifacts[string(unknown)] = true })
	r.update(func(ctx context.Context, tx *store.Tx) error { return templatedb.PutTombstone(ctx, tx, deleted) })
	for range 2 { // so that one pass is complete
		h.set(func(h *fakeHost) { h.Artifacts[string(deleted)] = true })
		testkit.Eventually(t, "the removal of the deleted artifact", func() bool { return !h.holds(string(deleted)) })
	}
	if !h.holds(string(unknown)) {
		t.Fatal("the unknown artifact was removed")
	}
	r.update(installdb.Discard)
	r.awaitCollectorAudit("artifact.discard", string(unknown))
	if h.holds(string(unknown)) || !h.holds(r.shown("base").ArtifactID) {
		t.Error("the discard must remove exactly the unknown artifact")
	}
}

func TestRewoundDatabaseCollectsNoArtifacts(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		const location = "artifact store dir:test"
		r, hosts := ready(t, dsn, 1, plenty)
		base := r.shown("base")
		r.crash()
		r.update(func(ctx context.Context, tx *store.Tx) error {
			_, _, err := installdb.Compare(ctx, tx, location, installdb.Mark{}, true)
			return err
		})
		r.execSQL(`UPDATE installation_location SET compared_us = 1`)
		unused, retained := r.leave("unused", hosts[0], longAgo), r.leave("retained", hosts[0], longAgo)
		r.start()
		wantKept := func(when string, ids ...string) {
			t.Helper()
			_, err := r.api.GC(t.Context(), client.GCRequest{})
			must(t, err)
			for _, id := range ids {
				if a, err := r.api.GetArtifact(t.Context(), id); err != nil || a.Status != client.StatusReady || !hosts[0].holds(id) {
					t.Fatalf("%s: artifact %+v, %v", when, a, err)
				}
			}
		}
		wantKept("before the store is compared", string(unused.ID))

		r.update(func(ctx context.Context, tx *store.Tx) error {
			own, err := installdb.Get(ctx, tx)
			if err == nil {
				_, _, err = installdb.Compare(ctx, tx, location, installdb.Mark{Installation: own.ID, Name: location, Counter: 1 << 59}, false)
			}
			return err
		})
		_, err := r.api.GC(t.Context(), client.GCRequest{})
		refused(t, err, fault.DeletionSuspended)
		_, err = r.api.DeleteTemplateWithOptions(t.Context(), client.TemplateDeleteRequest{TemplateID: base.TemplateID})
		must(t, err)

		r.crash()
		r.update(func(ctx context.Context, tx *store.Tx) error {
			return installdb.Accept(ctx, tx, installdb.Location{Name: location, Problem: installdb.Rewound})
		})
		r.start()
		testkit.Eventually(t, "the end of the delete", func() bool { return len(r.jobs(base.TemplateID)) == 0 })
		wantKept("after the recovery", string(unused.ID), base.ArtifactID)

		r.execSQL(fmt.Sprintf(`INSERT INTO durable_manifest (name, status, lock_name, changed_us, artifact_id) VALUES ('copy-1', 'replaced', '', %d, '%s')`, time.Now().Add(time.Hour).UnixMicro(), retained.ID))
		r.update(installdb.Discard)
		r.awaitCollectorAudit("artifact.gc", string(unused.ID))
		testkit.Eventually(t, "the erasure", func() bool { return !hosts[0].holds(base.ArtifactID) })
		wantKept("with a retained copy", string(retained.ID))
	})
}

func TestFailedJobKeepsItsArtifactAfterARecovery(t *testing.T) {
	t.Parallel()
	r := newRig(t, sqlite(t))
	r.start()
	r.execSQL(`UPDATE installation SET recovered_us = 1`)
	r.host(0, plenty).set(func(h *fakeHost) {
		h.ensure = func(context.Context) error { return fault.New(fault.InvalidInput, "injected error") }
	})
	j, err := r.api.CreateTemplateFromImage(t.Context(), image())
	must(t, err)
	j = r.ended(j.JobID)
	if a, err := r.api.GetArtifact(t.Context(), j.ArtifactID); j.Status != client.StatusFailed || err != nil || a.Status != client.StatusReady {
		t.Errorf("the job is %s; artifact %+v, %v", j.Status, a, err)
	}
}
