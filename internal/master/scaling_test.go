package master_test

import (
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/test/testkit"
)

func TestScalingCountsOnlyWhatQuotasAdmit(t *testing.T) {
	t.Parallel()
	r, _ := smallRig(t, sqlite(t), 1)
	other, u := r.masters(2)[1], r.tenantUser("small", client.TenantQuota{Sandboxes: 3})
	u.sandbox(waitingCreate("1000m"))
	createAsync(t.Context(), other, waitingCreate("1000m"))
	for _, cpu := range []string{"500m", "500m", "500m", "250m", "250m"} {
		createAsync(t.Context(), u.Client, waitingCreate(cpu))
	}
	awaitWaiting(t, r.api, 6)
	testkit.Eventually(t, "the other master's create and two of the tenant's count", func() bool {
		s, err := r.m.KubeNodes().Backlog.Shortage(t.Context(), 0)
		return err == nil && s.Resources.Slots == 3
	})
}

func TestScalingDefersToWorkAndOperators(t *testing.T) {
	t.Parallel()
	onBoth(t, func(t *testing.T, dsn string) {
		r, _ := smallRig(t, dsn, 1)
		ctx, k := t.Context(), r.m.KubeNodes()
		read := func() host.Record {
			all, err := store.Read(ctx, k.DB, func(tx *store.Tx) ([]host.Record, error) { return sandboxdb.ListHosts(ctx, tx) })
			must(t, err)
			return all[0]
		}
		id := r.mustCreate(waitingCreate("1000m"))
		if must(t, k.Hosts.StartDrain(ctx, read(), host.DrainIdle, true)); read().Cordoned {
			t.Fatal("a busy host is drained as idle")
		}
		must(t, r.api.DeleteSandbox(ctx, id))
		must(t, k.Hosts.StartDrain(ctx, read(), host.DrainIdle, true))
		seen := read()
		must(t, errOf(r.api.CordonHost(ctx, string(seen.ID))))
		must(t, k.Hosts.CancelDrain(ctx, seen))
		if now := read(); seen.Settings.Drain.Cause != host.DrainIdle || !now.Cordoned || now.Settings.Drain.Cause != "" {
			t.Errorf("an operator's cordon changed %+v to %+v", seen.Settings, now.Settings)
		}

		for id, revoked := range map[host.ID]bool{"joined": false, "revoked": true} {
			f := host.Record{Registration: host.Registration{ID: id, IP: "127.0.0.1"}, Cordoned: true}
			for _, write := range []func(*store.Tx) error{
				func(tx *store.Tx) error { return sandboxdb.PutHost(ctx, tx, f.Registration) },
				func(tx *store.Tx) error { return sandboxdb.PutHostSettings(ctx, tx, f) },
				func(tx *store.Tx) error {
					return sandboxdb.PutIdentity(ctx, tx, host.Identity{ID: id, JoinedKey: "old", Revoked: revoked})
				},
			} {
				must(t, k.DB.UpdateWithRetry(ctx, write))
			}
			must(t, k.Hosts.Retire(ctx, id))
			i, err := store.Read(ctx, k.DB, func(tx *store.Tx) (host.Identity, error) { return sandboxdb.GetIdentity(ctx, tx, id) })
			if err != nil || i.Admit("old") == nil || (i.CheckJoin("") != nil) != revoked {
				t.Errorf("the retired host has the identity %+v, %v", i, err)
			}
		}
	})
}
