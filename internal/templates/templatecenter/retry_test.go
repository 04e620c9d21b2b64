package templatecenter_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/storetest"
	"github.com/paddock-dev/paddock/internal/templates/templatecenter"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

func TestBuildSurvivesADatabaseOutage(t *testing.T) {
	for name, c := range map[string]struct{ private, expires bool }{
		"public": {}, "private": {private: true}, "private, beyond its lease": {private: true, expires: true},
	} {
		t.Run(name, func(t *testing.T) {
			dsn := storetest.MigratedMySQL(t, service.KeptMariaDB)
			relay, server, relayed := service.RelayDSN(t, dsn)
			r := newRig(t, open(t, dsn), func(d *templatecenter.Deps) { d.Store = open(t, relayed) })
			if c.expires {
				r.renewTimeout = 3 * time.Second
			}
			r.useFastTimings()
			r.gate.block()
			b := r.job(r.image("app", name), func(q *client.FromImageRequest) {
				if c.private {
					withCredentials(q)
				}
			})
			r.submit(b)
			testkit.Eventually(t, "the build reaches the registry", func() bool { return r.gate.waiting() == 1 && len(r.master.reportsOf(b.JobID)) > 0 })
			relay.Cut()
			if !c.expires {
				r.gate.open()
			}
			testkit.Eventually(t, "the end of the attempt", func() bool {
				_, metrics := r.do(request(t, r.url+roleapi.PathMetrics))
				return r.log.has("build failed") || strings.Contains(metrics, "paddock_build_seconds_count{outcome=\"st")
			})
			if c.expires {
				l, _ := r.leaseOf(b)
				r.update(func(ctx context.Context, tx *store.Tx) error { return tx.Release(ctx, l.Fence()) })
				r.gate.open()
			}
			relay.Point(server)
			if out := r.master.outcome(b.JobID); out.Status != client.StatusBuilt {
				t.Errorf("outcome %+v", out)
			}
		})
	}
}
