package templatecenter_test

import (
	"context"
	"testing"

	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/storetest"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

// The master may still be storing a progress report when the center shuts down.
func TestShutdownRequeuesAJobThatChangesMeanwhile(t *testing.T) {
	r := newRig(t, open(t, storetest.MigratedMySQL(t, service.KeptMariaDB)), nil)
	r.stop()
	r.gate.block()
	defer r.gate.open()
	id := r.job(r.image("one", "1")).JobID
	r.start()
	testkit.Eventually(t, "the build reaches the registry", func() bool { return r.gate.waiting() == 1 && r.jobRow(id).State == template.JobBuilding })
	r.update(func(ctx context.Context, tx *store.Tx) error {
		if _, err := templatedb.TouchJob(ctx, tx, r.jobRow(id)); err != nil {
			return err
		}
		go r.stop()
		testkit.Eventually(t, "the center waits for the job's row", func() bool {
			found, err := tx.Row(ctx, `SELECT 1 FROM information_schema.processlist WHERE db = DATABASE() AND id <> CONNECTION_ID()
				AND (info LIKE 'UPDATE job %' OR info LIKE '%FROM job %FOR UPDATE')`, nil, new(int))
			if err != nil {
				t.Fatal(err)
			}
			return found
		})
		return nil
	})
	r.stop() // waits for the first call
	if j := r.jobRow(id); j.State != template.JobQueued {
		t.Errorf("the job is %s", j.State)
	}
}
