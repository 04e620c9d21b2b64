package backlog

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/master/quota"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const (
	// summaryLifetime is how long the summary of a master that has stopped remains in effect.
	summaryLifetime = 5 * time.Second
	maxGroups       = 1000 // the limit for a summary, and for a response
	maxReason       = 512  // in bytes
)

// summary is what other masters know of a backlog.
type summary struct {
	Groups   []group   `json:"groups"`
	Earmarks []earmark `json:"holds"`
}

// group describes one line of equal creates.
type group struct {
	client.WaitingCreates
	Owner  string    `json:"owner"`
	Oldest time.Time `json:"oldest"`

	Quota quota.Demand `json:"quota,omitzero"`  // what each create needs
	Hosts []host.ID    `json:"hosts,omitempty"` // the hosts or zones that the creates are tied to
}

func oldestGroups(groups []group) []group {
	slices.SortFunc(groups, func(x, y group) int { return x.Oldest.Compare(y.Oldest) })
	return groups[:min(len(groups), maxGroups)]
}

// summarize returns the summary of this master's backlog. It leaves out the lines that have not been tried yet.
func (b *Backlog) summarize() (s summary) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, f := range b.flows {
		for _, l := range f.lines {
			t := l.first()
			if l.cause != nil {
				s.Groups = append(s.Groups,
					group{Owner: f.owner, Oldest: t.since, Quota: t.Quota, Hosts: t.namedHosts(), WaitingCreates: client.WaitingCreates{
						Caller: f.queue, TemplateID: string(t.Sandboxes[0].Template),
						Count: l.tickets.Len(), Resources: client.Resources(t.size()),
						Code: fault.Of(l.cause).Name, Reason: fault.Clip(describe(l.cause), maxReason), HeldHosts: len(t.earmark.Hosts),
					}})
			}
		}
	}
	s.Earmarks = b.ownEarmarks()
	return s
}

// share updates the earmarks, and stores the summary for the other masters.
func (b *Backlog) share(ctx context.Context) {
	bounded, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	err := b.updateEarmarks(bounded)
	if err == nil {
		err = b.publish(bounded)
	}
	if err != nil && ctx.Err() == nil {
		b.Log.WarnContext(ctx, "failed to share the waiting creates with other masters", slog.String("error", err.Error()))
	}
}

func (b *Backlog) refreshForeign(ctx context.Context) {
	if time.Since(b.foreignAt) < b.ShareInterval/2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	// Earmarks only affect the order of creates, and each create reports an outage of the database itself.
	others, _ := b.readOthers(ctx)
	b.foreign = others.Earmarks
	b.foreignAt = time.Now()
}

func (b *Backlog) publish(ctx context.Context) error {
	s := b.summarize()
	s.Groups = oldestGroups(s.Groups)
	if len(s.Groups) == 0 && !b.shared {
		return nil
	}
	b.shared = len(s.Groups) > 0
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return b.DB.UpdateWithRetry(ctx, func(tx *store.Tx) error { return sandboxdb.PutBacklog(ctx, tx, b.id, text) })
}

func (b *Backlog) readOthers(ctx context.Context) (all summary, _ error) {
	texts, err := store.Read(ctx, b.DB, func(tx *store.Tx) ([][]byte, error) {
		return sandboxdb.OtherBacklogs(ctx, tx, b.id, tx.Now.Add(-summaryLifetime))
	})
	for _, text := range texts {
		var s summary
		if err := json.Unmarshal(text, &s); err != nil {
			return all, fault.Wrap(fault.Internal, err, "another master's summary of waiting creates")
		}
		all.Groups = append(all.Groups, s.Groups...)
		all.Earmarks = append(all.Earmarks, s.Earmarks...)
	}
	return all, err
}

func (b *Backlog) Routes() []httpapi.Route {
	return httpapi.Tagged("scheduling",
		httpapi.Read.Route("GET", roleapi.PathSandboxQueue, "List the creates that wait for capacity or quota, oldest first.",
			httpapi.NoBody(b.serveList)),
	)
}

func (b *Backlog) serveList(r *http.Request) (client.WaitingCreatesResponse, error) {
	others, err := b.readOthers(r.Context())
	caller, nameOf := auth.PrincipalOf(r.Context()), b.DB.TenantNamer(r.Context())
	visible := slices.DeleteFunc(append(others.Groups, b.summarize().Groups...), func(g group) bool { return !caller.Sees(g.Owner) })
	resp := client.WaitingCreatesResponse{Envelope: httpapi.OK(r, ""), Data: []client.WaitingCreates{}}
	for _, g := range oldestGroups(visible) {
		g.Tenant = nameOf(g.Owner)
		g.Since = httpapi.Timestamp(g.Oldest)
		resp.Data = append(resp.Data, g.WaitingCreates)
	}
	return resp, err
}

func (b *Backlog) gauges() (list []prometheus.Collector) {
	for _, reason := range []string{"capacity", "quota"} {
		total := func(amount func(client.Resources) float64) func() float64 {
			return func() (sum float64) {
				for _, g := range b.summarize().Groups {
					if (g.Code == fault.QuotaExceeded.Name) == (reason == "quota") {
						sum += float64(g.Count) * amount(g.Resources)
					}
				}
				return sum
			}
		}
		list = append(list,
			prometheus.NewGaugeFunc(prometheus.GaugeOpts{
				Name: "paddock_create_backlog_sandboxes", Help: "Sandboxes whose creates wait for capacity or quota in this master.",
				ConstLabels: prometheus.Labels{"reason": reason},
			}, total(func(r client.Resources) float64 { return float64(r.Slots) })),
			prometheus.NewGaugeFunc(prometheus.GaugeOpts{
				Name: "paddock_create_backlog_cpu_cores", Help: "CPU that the waiting creates of this master request.",
				ConstLabels: prometheus.Labels{"reason": reason},
			}, total(func(r client.Resources) float64 { return float64(r.MilliCPU) / 1000 })),
			prometheus.NewGaugeFunc(prometheus.GaugeOpts{
				Name: "paddock_create_backlog_memory_bytes", Help: "Memory that the waiting creates of this master request.",
				ConstLabels: prometheus.Labels{"reason": reason},
			}, total(func(r client.Resources) float64 { return float64(r.MemBytes) })),
			prometheus.NewGaugeFunc(prometheus.GaugeOpts{
				Name: "paddock_create_backlog_gpus", Help: "GPUs that the waiting creates and wake-ups of this master request.",
				ConstLabels: prometheus.Labels{"reason": reason},
			}, total(func(r client.Resources) float64 { return float64(r.GPUs) })),
		)
	}
	return list
}
