package master_test

import (
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/test/testkit"
)

func TestBacklogWaitsForDiskThatABusyHostWithholds(t *testing.T) {
	t.Parallel()
	r, h := smallRig(t, sqlite(t), 4)
	ctx, q := t.Context(), waitingCreate("1000m")
	first := r.mustCreate(q)
	h.set(func(h *fakeHost) {
		h.report = func(s *roleapi.HostStatusRequest) {
			s.Allocatable = new(h.Capacity)
			if s.Sandboxes > 0 { // it keeps room for a pause
				s.Allocatable.DiskBytes = s.Allocated.DiskBytes * 3 / 2
			}
		}
	})
	must(t, h.say(ctx))
	must(t, r.m.Look(ctx))
	batch := client.SandboxBatchRequest{SandboxCreateRequest: q, Count: 2}
	batch.Wait = 1
	refused(t, errOf(r.api.CreateSandboxes(ctx, batch)), fault.WaitExpired)
	must(t, r.api.DeleteSandbox(ctx, first))
	batch.Wait = q.Wait
	must(t, errOf(r.api.CreateSandboxes(ctx, batch)))
}

func TestBacklogRejectsACreateThatExceedsALoweredQuota(t *testing.T) {
	t.Parallel()
	r, _ := smallRig(t, sqlite(t), 16)
	ctx, u, q := t.Context(), r.tenantUser("team", client.TenantQuota{CPUMillis: 3000}), waitingCreate("3000m")
	u.sandbox(waitingCreate("1000m"))
	q.Wait = 20
	large := createAsync(ctx, u.Client, q)
	awaitWaiting(t, u.Client, 1)
	must(t, errOf(r.api.UpdateTenant(ctx, client.TenantUpdateRequest{Name: "team", Quota: map[string]int64{"cpu_millis": 2000}})))
	wantOverQuota(t, errOf(large()), "alone exceeds")
}

func TestBacklogKeepsTheQuotaOrderWhenHostsFill(t *testing.T) {
	t.Parallel()
	r, _ := smallRig(t, sqlite(t), 3)
	ctx, u := t.Context(), r.tenantUser("team", client.TenantQuota{CPUMillis: 2000})
	u.sandbox(waitingCreate("1000m"))
	createAsync(ctx, u.Client, waitingCreate("2000m"))
	awaitWaiting(t, u.Client, 1)
	r.mustCreate(waitingCreate("1000m"))
	small := waitingCreate("1000m")
	small.Wait = 1
	refused(t, errOf(u.CreateSandbox(ctx, small)), fault.WaitExpired)
}

func TestBacklogKeepsCreatesWhileAHostRestarts(t *testing.T) {
	t.Parallel()
	r, h := smallRig(t, sqlite(t), 1)
	ctx, first := t.Context(), r.mustCreate(waitingCreate("1000m"))
	second := createAsync(ctx, r.api, waitingCreate("1000m"))
	since := awaitWaiting(t, r.api, 1)[0].Since
	h.hush()
	must(t, r.db.Update(ctx, func(tx *store.Tx) error { return errOf(tx.Exec(ctx, `UPDATE placement SET created_us = 1`)) }))
	must(t, h.register(ctx))
	testkit.Eventually(t, "the create waits for the host", func() bool {
		g := awaitWaiting(t, r.api, 1)[0]
		return g.Code == fault.NoHost.Name && g.Since == since
	})
	h.speak()
	must(t, r.api.DeleteSandbox(ctx, first))
	must(t, errOf(second()))
}
