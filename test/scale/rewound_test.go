package scale_test

import (
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/storetest"
	"github.com/paddock-dev/paddock/test/scale"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

// More timeouts wait than one search returns, so they would also hide that of a new sandbox.
func TestTimeoutsThatWaitForARecoveryAreNotReadAgain(t *testing.T) {
	dsn, ctx := service.OwnMariaDB(t).DSN, t.Context()
	meter, size := storetest.MeterMariaDB(t, dsn), large.Part(growth)
	size.Hosts, size.Running = large.Hosts, 4000
	r := newRig(t, dsn, size)
	exec := func(query string, args ...any) {
		must(t, r.DB.Update(ctx, func(tx *store.Tx) error {
			_, err := tx.Exec(ctx, query, args...)
			return err
		}))
	}
	read := func() (least int64) {
		for try := range 3 {
			if n, _ := meter(func() { r.awaitSweeps(8) }); try == 0 || n < least {
				least = n
			}
		}
		return least
	}
	r.run()
	exec(`UPDATE installation_location SET counter = 1 WHERE name = 'host host-001'`)
	must(t, r.Fleet.Report(ctx))
	r.awaitSweeps(8)
	before, waiting := read(), r.count(`SELECT COUNT(*) FROM sandbox WHERE state = 'running'`)
	exec(`UPDATE sandbox SET expires_us = ?, on_timeout = 'kill', auto_resume = 0, timeout_us = 1 WHERE state = 'running'`, time.Now().Add(-time.Hour).UnixMicro())
	after := read()
	t.Logf("8 sweeps read %d rows with %d timeouts that wait, and %d without", after, waiting, before)
	// The fault would add the waiting rows eight times. Other periodic work adds more rows the longer the sweeps take.
	if after > before+4*waiting {
		t.Error("the timeouts are read again")
	}

	q := scale.Request(1)
	q.OnTimeout, q.AutoResume, q.Timeout = client.OnTimeoutKill, false, new(int64(1))
	created, err := r.tenant.CreateSandbox(ctx, q)
	must(t, err)
	testkit.Eventually(t, "the new sandbox has expired", func() bool {
		return r.count(`SELECT COUNT(*) FROM sandbox WHERE id = ? AND state = 'terminated'`, created.SandboxID) == 1
	})
	if left := r.count(`SELECT COUNT(*) FROM sandbox WHERE state = 'running'`); left != waiting {
		t.Errorf("%d of %d older sandboxes are left", left, waiting)
	}
}
