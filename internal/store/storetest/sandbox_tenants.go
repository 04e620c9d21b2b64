package storetest

import (
	"context"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// tenantPagesSeek lists a tenant whose few sandboxes are older than all of another's.
func tenantPagesSeek(t *testing.T, fresh Fresh) {
	s := open(t, fresh(t))
	addSandboxes(t, s, 400, func(i int, b *sandbox.Sandbox) {
		if b.Tenant = "large"; i < 4 {
			b.Tenant = "small"
		}
	})
	member := auth.Principal{Tenant: "small", Role: tenant.RoleMember}
	for name, c := range map[string]struct {
		caller auth.Principal
		filter sandboxdb.Filter
		want   []int
	}{
		"member":              {member, sandboxdb.Filter{}, []int{3, 2, 1}},
		"member, second page": {member, sandboxdb.Filter{After: sandboxdb.Cursor{At: time.UnixMicro(1), ID: testSandbox(1).ID}}, []int{0}},
		"member, other":       {member, sandboxdb.Filter{Owners: sandboxdb.OwnedBy("large")}, nil},
		"operator":            {auth.Operator(), sandboxdb.Filter{}, []int{399, 398, 397}},
		"operator, small":     {auth.Operator(), sandboxdb.Filter{Owners: sandboxdb.OwnedBy("small")}, []int{3, 2, 1}},
		"operator, large":     {auth.Operator(), sandboxdb.Filter{Owners: sandboxdb.OwnedBy("large"), After: sandboxdb.Cursor{At: time.UnixMicro(101), ID: testSandbox(200).ID}}, []int{199, 198, 197}},
		"operator, own":       {auth.Operator(), sandboxdb.Filter{Owners: sandboxdb.OwnedBy(tenant.OperatorOwner)}, nil},
	} {
		c.filter.Limit = 3
		var want []sandbox.ID
		for _, i := range c.want {
			want = append(want, testSandbox(i).ID)
		}
		view(t, s, func(ctx context.Context, tx *store.Tx) error {
			before := rowsRead(ctx, t, s, tx)
			page, err := sandboxdb.PageSandboxes(auth.WithPrincipal(ctx, c.caller), tx, c.filter)
			if read := rowsRead(ctx, t, s, tx) - before; read > 40 {
				t.Errorf("%s: read %d rows for a page of 3", name, read)
			}
			wantIDs(t, name, idsOf(page), want...)
			return err
		})
	}
}

// usageAndQuotaFollowState moves one sandbox through its states at chosen times.
func usageAndQuotaFollowState(t *testing.T, fresh Fresh) {
	s := open(t, fresh(t))
	at := func(second int64) time.Time { return time.Unix(1000+second, 0) }
	const mem = 1 << 50 // overflows an integer when multiplied by microseconds
	wantUsage := func(now, from, to int64, seconds float64) {
		t.Helper()
		view(t, s, func(ctx context.Context, tx *store.Tx) error {
			tx.Now = at(now)
			all, err := sandboxdb.UsageBetween(ctx, tx, sandboxdb.OwnedBy("a"), at(from), at(to))
			if want := (sandboxdb.Usage{SandboxSeconds: seconds, MilliCPUSeconds: 500 * seconds, MemByteSeconds: mem * seconds, DiskByteSeconds: 7 * seconds}); all["a"] != want {
				t.Errorf("at %d, from %d to %d: got %+v, want %+v", now, from, to, all["a"], want)
			}
			return err
		})
	}
	b := testSandbox(0)
	b.Tenant, b.HostID, b.Resources = "a", "host", host.Resources{MilliCPU: 500, MemBytes: mem, DiskBytes: 7}
	update(t, s, func(ctx context.Context, tx *store.Tx) (err error) {
		tx.Now = at(0)
		b, err = sandboxdb.AddSandbox(ctx, tx, b)
		return err
	})
	active, paused := sandboxdb.QuotaUsage{Sandboxes: 1, MilliCPU: 500, MemBytes: mem, DiskBytes: 7}, sandboxdb.QuotaUsage{Sandboxes: 1, DiskBytes: 7}
	for i, step := range []struct {
		on    sandbox.Event // happens at second 10*i
		ran   float64       // five seconds later
		usage sandboxdb.QuotaUsage
	}{
		{sandbox.OnPlaced, 0, active},
		{sandbox.OnStarted, 5, active},
		{sandbox.OnPauseRequested, 15, active},
		{sandbox.OnPaused, 20, paused},
		{sandbox.OnResumeRequested, 20, active},
		{sandbox.OnResumed, 25, active},
		{sandbox.OnRollbackRequested, 35, active},
		{sandbox.OnRollbackPaused, 40, paused},
		{sandbox.OnTerminateRequested, 40, paused},
		{sandbox.OnTerminateRequested, 40, paused},
		{sandbox.OnGone, 40, sandboxdb.QuotaUsage{}},
	} {
		now := int64(10 * i)
		update(t, s, func(ctx context.Context, tx *store.Tx) error {
			tx.Now = at(now)
			row, err := sandboxdb.GetSandbox(ctx, tx, b.ID)
			if err != nil {
				return err
			}
			if _, err := sandboxdb.MoveSandbox(ctx, tx, row, step.on); err != nil {
				return err
			}
			usage, err := sandboxdb.QuotaUsageOf(ctx, tx, "a")
			if usage != step.usage {
				t.Errorf("after %s: quota usage %+v, want %+v", step.on, usage, step.usage)
			}
			return err
		})
		wantUsage(now+5, 0, 1000, step.ran)
	}
	update(t, s, func(ctx context.Context, tx *store.Tx) error {
		n, err := sandboxdb.PruneSandboxes(ctx, tx, tx.Now, 10)
		if n != 1 {
			t.Errorf("pruned %d sandboxes, want 1", n)
		}
		return err
	})
	// It ran from 10 to 30 and from 50 to 70.
	wantUsage(200, 0, 1000, 40)
	wantUsage(200, 0, 15, 5)
	wantUsage(200, 15, 62, 27)
	wantUsage(200, 62, 1000, 8)
	wantUsage(200, 30, 50, 0)
	update(t, s, func(ctx context.Context, tx *store.Tx) error {
		_, err := sandboxdb.PruneUsage(ctx, tx, at(60), 10)
		return err
	})
	wantUsage(200, 0, 1000, 20)
}
