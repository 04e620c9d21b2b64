// Package quota enforces tenants' quotas and their rate limit on creates, and reports their usage.
//
// Usage is read from counters that change in the transactions of the rows. Every transaction which takes resources
// holds the tenant's lock until it commits, so the limits are exact under several masters.
package quota

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// Demand is what an operation adds to a tenant's use.
type Demand struct {
	Sandboxes int64 // each is also one create
	MilliCPU  int64
	MemBytes  int64
	DiskBytes int64
	GPUs      int64
}

// Add returns d plus n times o.
func (d Demand) Add(o Demand, n int64) Demand {
	return Demand{
		d.Sandboxes + n*o.Sandboxes, d.MilliCPU + n*o.MilliCPU, d.MemBytes + n*o.MemBytes, d.DiskBytes + n*o.DiskBytes, d.GPUs + n*o.GPUs,
	}
}

// ForCreate returns the demand of new sandboxes of the given sizes.
func ForCreate(sizes ...host.Resources) (d Demand) {
	for _, r := range sizes {
		d = Demand{d.Sandboxes + 1, d.MilliCPU + r.MilliCPU, d.MemBytes + r.MemBytes, d.DiskBytes + r.DiskBytes, d.GPUs + r.GPUs}
	}
	return d
}

// ForResume returns the demand of a paused sandbox, which has kept its slot and its disk.
func ForResume(r host.Resources) Demand {
	return Demand{MilliCPU: r.MilliCPU, MemBytes: r.MemBytes, GPUs: r.GPUs}
}

// ForSnapshot returns the most that a snapshot of a sandbox can store. Its row holds that much until
// the host reports the size.
func ForSnapshot(r host.Resources, withMemory bool) Demand {
	if withMemory {
		return Demand{DiskBytes: r.DiskBytes + r.MemBytes}
	}
	return Demand{DiskBytes: r.DiskBytes}
}

// Account is a tenant's quota and use within one transaction.
type Account struct {
	name    string
	limit   tenant.Quota
	held    sandboxdb.QuotaUsage
	creates int64 // in the last second
}

// Open returns a tenant's account. Call it before tx locks or adds any row. For a tenant without
// limits it locks nothing, and for the caller's own it also reads nothing.
func Open(ctx context.Context, tx *store.Tx, owner string) (*Account, error) {
	return open(ctx, tx, owner, auth.PrincipalOf(ctx))
}

// OpenCurrent is Open for a request that has waited, during which its caller's limits may have changed.
func OpenCurrent(ctx context.Context, tx *store.Tx, owner string) (*Account, error) {
	return open(ctx, tx, owner, auth.Operator())
}

func open(ctx context.Context, tx *store.Tx, owner string, p auth.Principal) (*Account, error) {
	a := &Account{}
	switch owner {
	case tenant.OperatorOwner:
	case p.Tenant:
		a.name, a.limit = p.TenantName, p.Quota
	default:
		t, err := tenantdb.OfOwner(ctx, tx, owner)
		if err != nil && !errors.Is(err, fault.TenantNotFound) {
			return nil, err
		}
		a.name, a.limit = t.Slug, t.Quota
	}
	if !a.limited() {
		return a, nil
	}
	if err := LockExpected(ctx, tx); err != nil {
		return nil, err
	}
	if err := sandboxdb.LockQuota(ctx, tx, owner); err != nil {
		return nil, err
	}
	return a, a.read(ctx, tx, owner)
}

// limited ignores the limit that tenantdb.Storage enforces.
func (a *Account) limited() bool {
	return a.limit != (tenant.Quota{StorageBytes: a.limit.StorageBytes})
}

// expected is the context key of Expect.
type expected struct{}

// Expect returns the context for a shared call that may open a tenant's account.
func Expect(ctx context.Context, owner string) context.Context {
	return context.WithValue(ctx, expected{}, owner)
}

// LockExpected takes the locks of all accounts that the calls of a group expect, in one order. The groups of two
// masters would otherwise often deadlock.
func LockExpected(ctx context.Context, tx *store.Tx) error {
	_, err := store.Memoize(tx, expected{}, func() (bool, error) {
		owners := store.GroupValues[string](tx, expected{})
		if owner, ok := ctx.Value(expected{}).(string); ok { // a call that runs alone
			owners = append(owners, owner)
		}
		for _, owner := range slices.Compact(slices.Sorted(slices.Values(owners))) {
			if owner == tenant.OperatorOwner {
				continue
			}
			t, err := tenantdb.OfOwner(ctx, tx, owner)
			if err = ignore.Error(err, fault.TenantNotFound); err == nil && (&Account{limit: t.Quota}).limited() {
				err = sandboxdb.LockQuota(ctx, tx, owner)
			}
			if err != nil {
				return false, err
			}
		}
		return true, nil
	})
	return err
}

// TooLargeError is Check's error for a demand that exceeds even an unused quota.
type TooLargeError struct{ error }

func (e TooLargeError) Unwrap() error { return e.error }

// ExceededError is Check's error for a demand that does not fit now.
type ExceededError struct {
	error
	account Account
}

func (e ExceededError) Unwrap() error { return e.error }

// Fits reports whether another demand would have fit.
func (e ExceededError) Fits(d Demand) bool { return e.account.Take(d) == nil }

// Check returns the error that Take would now return for d after pending. It takes and locks nothing. Without an
// error, it returns the account as it would be after both.
func Check(ctx context.Context, tx *store.Tx, owner string, pending, d Demand) (*Account, error) {
	t, err := tenantdb.OfOwner(ctx, tx, owner)
	if err != nil {
		return nil, err
	}
	a := &Account{name: t.Slug, limit: t.Quota}
	if err := new(*a).Take(d); err != nil {
		return nil, TooLargeError{err}
	}
	if !a.limited() {
		return a, nil
	}
	if err := a.read(ctx, tx, owner); err != nil {
		return nil, err
	}
	a.add(pending)
	if err := a.Take(d); err != nil {
		return nil, ExceededError{err, *a}
	}
	return a, nil
}

// CheckLimits returns fault.QuotaExceeded if d alone exceeds the caller's quota.
func CheckLimits(ctx context.Context, d Demand) error {
	p := auth.PrincipalOf(ctx)
	for _, q := range (&Account{limit: p.Quota}).items(d) {
		if q.limit > 0 && q.more > q.limit {
			return &fault.Error{
				Code:    fault.QuotaExceeded,
				Message: fmt.Sprintf("the request alone exceeds the quota %q of tenant %s: the limit is %s, and it needs %s", q.name, p.TenantName, q.format(q.limit), q.format(q.more)),
				Remedy:  "request less, or ask the operator to raise the quota",
			}
		}
	}
	return nil
}

func (a *Account) read(ctx context.Context, tx *store.Tx, owner string) (err error) {
	if a.held, err = sandboxdb.QuotaUsageOf(ctx, tx, owner); err != nil || a.limit.CreatesPerSecond == 0 {
		return err
	}
	// This includes the creates of transactions that began after tx and got the lock first.
	a.creates, err = sandboxdb.CountCreatedAfter(ctx, tx, owner, tx.Now.Add(-time.Second))
	return err
}

// item is one limit of a quota, with its use and a demand.
type item struct {
	name              string
	limit, used, more int64
	format            func(int64) string
	remedy            string
}

func (a *Account) items(d Demand) []item {
	count := func(n int64) string { return strconv.FormatInt(n, 10) }
	return []item{
		{"sandboxes", a.limit.Sandboxes, a.held.Sandboxes, d.Sandboxes, count, "delete sandboxes (paused ones count too)"},
		{"cpu", a.limit.CPUMillis, a.held.MilliCPU, d.MilliCPU, func(n int64) string { return count(n) + "m" }, "pause or delete sandboxes"},
		{"memory", a.limit.MemoryBytes, a.held.MemBytes, d.MemBytes, formatBytes, "pause or delete sandboxes"},
		{"disk", a.limit.DiskBytes, a.held.DiskBytes, d.DiskBytes, formatBytes, "delete sandboxes, snapshots or volumes"},
		{"gpus", a.limit.GPUs, a.held.GPUs, d.GPUs, count, "pause or delete sandboxes with GPUs"},
		{"creates_per_second", a.limit.CreatesPerSecond, a.creates, d.Sandboxes, count, "retry in a second, with no more sandboxes in one request than the limit"},
	}
}

// Take adds d to the account, or changes nothing and returns fault.QuotaExceeded ("quota exceeded"). The caller stores
// the rows that d stands for in the same transaction.
func (a *Account) Take(d Demand) error {
	for _, q := range a.items(d) {
		if q.limit > 0 && q.more > 0 && q.more > q.limit-q.used {
			return &fault.Error{
				Code:    fault.QuotaExceeded,
				Message: fmt.Sprintf("tenant %s would exceed its quota %q: the limit is %s, it uses %s, and the request needs %s more", a.name, q.name, q.format(q.limit), q.format(q.used), q.format(q.more)),
				Remedy:  q.remedy + ", or ask the operator to raise the quota",
			}
		}
	}
	a.add(d)
	return nil
}

func (a *Account) add(d Demand) {
	a.held.Sandboxes += d.Sandboxes
	a.held.MilliCPU += d.MilliCPU
	a.held.MemBytes += d.MemBytes
	a.held.DiskBytes += d.DiskBytes
	a.held.GPUs += d.GPUs
	a.creates += d.Sandboxes
}

func formatBytes(n int64) string {
	if n == 0 {
		return "0"
	}
	return sandbox.FormatBytes(n)
}
