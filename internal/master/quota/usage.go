package quota

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/tenantdb"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// defaultRange is the length of a report whose start is not given.
const defaultRange = 30 * 24 * time.Hour

// Reporter serves usage reports.
type Reporter struct{ DB *masterdb.DB }

// Routes returns the route of usage reports.
func (rep Reporter) Routes() []httpapi.Route {
	params := []openapi.Param{
		httpapi.Query("from", "start of the range, in RFC 3339; the default is 30 days before its end"),
		httpapi.Query("to", "end of the range, exclusive, in RFC 3339; the default and the latest is now"), httpapi.TenantParam,
	}
	return httpapi.Tagged("tenants",
		// The runs of a tenant without the grant for sandboxes count too.
		httpapi.AnyKey.Route("GET", roleapi.PathUsage, "Report each tenant's running time in a range, and its current use and quota. Only an operator key sees other tenants.",
			httpapi.NoBody(rep.serveUsage), params...),
	)
}

func (rep Reporter) serveUsage(r *http.Request) (client.TenantUsageResponse, error) {
	ctx := r.Context()
	resp, err := store.Read(ctx, rep.DB, func(tx *store.Tx) (client.TenantUsageResponse, error) { return rep.report(ctx, tx, r.URL.Query()) })
	resp.Envelope = httpapi.OK(r, "")
	return resp, err
}

func parseRange(q url.Values, now time.Time) (from, to time.Time, err error) {
	parse := func(name string, absent time.Time) (time.Time, error) {
		if q.Get(name) == "" {
			return absent, nil
		}
		return httpapi.ParseTime(q, name)
	}
	if to, err = parse("to", now); err != nil {
		return from, to, err
	}
	if to.After(now) {
		to = now
	}
	if from, err = parse("from", to.Add(-defaultRange)); err == nil && from.After(to) {
		err = fault.New(fault.InvalidInput, "from %s is after the end of the range, %s", httpapi.Timestamp(from), httpapi.Timestamp(to))
	}
	return from, to, err
}

func (rep Reporter) report(ctx context.Context, tx *store.Tx, q url.Values) (resp client.TenantUsageResponse, err error) {
	from, to, err := parseRange(q, tx.Now)
	if err != nil {
		return resp, err
	}
	used, err := sandboxdb.UsageBetween(ctx, tx, rep.DB.Owners(q.Get("tenant")), from, to)
	if err != nil {
		return resp, err
	}
	tenants, err := rep.tenants(ctx, tx, q.Get("tenant"), used)
	if err != nil {
		return resp, err
	}
	resp.From, resp.To = httpapi.Timestamp(from), httpapi.Timestamp(to)
	for owner, t := range tenants {
		held, err := sandboxdb.QuotaUsageOf(ctx, tx, owner)
		if err != nil {
			return resp, err
		}
		stored, err := tenantdb.StorageOf(ctx, tx, owner, rep.DB.Operator.IDOfOwner(owner))
		if err != nil {
			return resp, err
		}
		u := used[owner]
		resp.Data = append(resp.Data, client.TenantUsage{
			Tenant: t.Slug, SandboxSeconds: u.SandboxSeconds, CPUSeconds: u.MilliCPUSeconds / 1000,
			MemoryGiBSeconds: u.MemByteSeconds / (1 << 30), DiskGiBSeconds: u.DiskByteSeconds / (1 << 30),
			Current: client.TenantHoldings{Sandboxes: held.Sandboxes, CPUMillis: held.MilliCPU, MemoryBytes: held.MemBytes, DiskBytes: held.DiskBytes, StorageBytes: stored.Used(), GPUs: held.GPUs},
			Quota:   client.TenantQuota(t.Quota),
		})
	}
	slices.SortFunc(resp.Data, func(a, b client.TenantUsage) int { return cmp.Compare(a.Tenant, b.Tenant) })
	return resp, nil
}

// tenants returns the tenants of a report by owner. An operator who names none gets all that exist,
// and the deleted ones that have usage.
func (rep Reporter) tenants(ctx context.Context, tx *store.Tx, name string, used map[string]sandboxdb.Usage) (map[string]tenant.Tenant, error) {
	p := auth.PrincipalOf(ctx)
	own := map[string]tenant.Tenant{p.Tenant: {Slug: p.TenantName, Quota: p.Quota}}
	switch owner := rep.DB.Operator.OwnerOf(name); {
	case name == "" && !p.IsOperator(), name != "" && owner == p.Tenant:
		return own, nil
	case name != "":
		t, err := tenantdb.OfOwner(ctx, tx, owner)
		if errors.Is(err, fault.TenantNotFound) || !p.IsOperator() {
			err = fault.New(fault.TenantNotFound, "the tenant of the usage report") // not quoted: it may be a misplaced key
		}
		return map[string]tenant.Tenant{owner: t}, err
	}
	all := own
	list, err := tenantdb.List(ctx, tx, "", math.MaxInt32)
	if err != nil {
		return nil, err
	}
	for _, t := range list {
		if owner := rep.DB.Operator.OwnerOf(string(t.ID)); owner != tenant.OperatorOwner {
			all[owner] = t
		}
	}
	for owner := range used {
		if _, listed := all[owner]; listed {
			continue
		}
		t, err := tenantdb.OfOwner(ctx, tx, owner)
		if err != nil && !errors.Is(err, fault.TenantNotFound) {
			return nil, err
		}
		all[owner] = tenant.Tenant{Slug: cmp.Or(t.Slug, owner)}
	}
	return all, nil
}
