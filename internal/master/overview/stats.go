package overview

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const (
	steps       = 60
	maxWindow   = 24 * 60 * 60 // seconds; the rows of terminated sandboxes are kept that long
	maxFailures = 10
)

var failureReasons = sandboxdb.FailureReasons{sandbox.ReasonFailedPrefix, sandbox.ReasonAbandoned}

func (svc Service) serveStats(r *http.Request) (resp client.StatsResponse, err error) {
	given := cmp.Or(r.URL.Query().Get("window"), "3600")
	window, err := strconv.ParseInt(given, 10, 64)
	if err != nil || window < steps || window > maxWindow {
		return resp, fault.New(fault.InvalidInput, "window %.20q: must be %d to %d seconds", given, steps, maxWindow)
	}
	stats, err := store.Read(r.Context(), svc.DB, func(tx *store.Tx) (s client.Stats, err error) {
		s.StepSeconds = (window + steps - 1) / steps
		if err = svc.addTotals(r.Context(), tx, &s); err == nil {
			err = addRecentCreates(r.Context(), tx, &s)
		}
		return s, err
	})
	return client.StatsResponse{Envelope: httpapi.OK(r, ""), Stats: stats}, err
}

func add(sum *client.Amounts, r host.Resources) {
	sum.Sandboxes += r.Slots
	sum.MilliCPU += r.MilliCPU
	sum.MemBytes += r.MemBytes
	sum.DiskBytes += r.DiskBytes
	sum.GPUs += r.GPUs
}

func (svc Service) addTotals(ctx context.Context, tx *store.Tx, s *client.Stats) error {
	p := auth.PrincipalOf(ctx)
	s.Quota = client.Amounts{Sandboxes: p.Quota.Sandboxes, MilliCPU: p.Quota.CPUMillis, MemBytes: p.Quota.MemoryBytes, DiskBytes: p.Quota.DiskBytes, GPUs: p.Quota.GPUs}
	s.Sandboxes = map[string]int64{}
	totals, err := sandboxdb.TotalsByState(ctx, tx)
	for _, t := range totals {
		s.Sandboxes[roleapi.SandboxStatus.WireName(t.State)] += t.Sandboxes
		if !t.Unconfirmed {
			add(&s.Used, host.Resources{Slots: t.Sandboxes, MilliCPU: t.MilliCPU, MemBytes: t.MemBytes, DiskBytes: t.DiskBytes, GPUs: t.GPUs})
		}
	}
	if err != nil || !p.IsOperator() {
		return err
	}
	hosts, err := sandboxdb.ListHosts(ctx, tx)
	s.Fleet = &client.FleetStats{Hosts: len(hosts)}
	for _, h := range hosts {
		health := host.HealthOf(h, tx.Now, svc.HostStaleAfter)
		if health == host.Healthy {
			s.Fleet.HealthyHosts++
		}
		if health != host.Unknown {
			add(&s.Fleet.Allocatable, h.Allocatable)
			add(&s.Fleet.Allocated, h.Allocated)
		}
	}
	return err
}

// addRecentCreates is addCreates, but does not read a busy window for every poll.
func addRecentCreates(ctx context.Context, tx *store.Tx, s *client.Stats) error {
	type key struct {
		tenant   string
		operator bool
		step     int64
	}
	p := auth.PrincipalOf(ctx)
	recent, err := store.Recent(tx, key{p.Tenant, p.IsOperator(), s.StepSeconds}, func() (client.Stats, int, error) {
		fresh := client.Stats{StepSeconds: s.StepSeconds}
		err := addCreates(ctx, tx, &fresh)
		return fresh, int(fresh.Creates.Created), err
	})
	s.Creates, s.Series, s.Failures = recent.Creates, recent.Series, recent.Failures
	return err
}

// addCreates fills a series whose steps start at fixed times, so that a past step does not change
// between two calls.
func addCreates(ctx context.Context, tx *store.Tx, s *client.Stats) error {
	step := time.Duration(s.StepSeconds) * time.Second
	since := time.Unix((tx.Now.Unix()/s.StepSeconds-(steps-1))*s.StepSeconds, 0)
	counts, err := sandboxdb.CountCreates(ctx, tx, since, step, failureReasons)
	if err != nil {
		return err
	}
	slices.SortFunc(counts, func(a, b sandboxdb.CreateCount) int { return cmp.Compare(a.Took, b.Took) })
	var byStep [steps][]sandboxdb.CreateCount
	for _, c := range counts {
		i := min(c.Step.Sub(since)/step, steps-1) // a row can be newer than tx.Now
		byStep[i] = append(byStep[i], c)
	}
	s.Creates = summarize(counts)
	for i, list := range byStep {
		s.Series = append(s.Series, client.CreateStep{At: httpapi.Timestamp(since.Add(time.Duration(i) * step)), CreateStats: summarize(list)})
	}
	s.Failures = []client.CreateFailure{}
	if s.Creates.Failed == 0 {
		return nil
	}
	failed, err := sandboxdb.FailedCreates(ctx, tx, since, failureReasons, maxFailures)
	for _, f := range failed {
		s.Failures = append(s.Failures, client.CreateFailure{
			SandboxID: string(f.ID), TemplateID: string(f.TemplateID), At: httpapi.Timestamp(f.CreatedAt), Reason: strings.TrimPrefix(f.Reason, sandbox.ReasonFailedPrefix),
		})
	}
	return err
}

// summarize takes counts in the order of their durations. It computes nearest-rank percentiles.
func summarize(counts []sandboxdb.CreateCount) (s client.CreateStats) {
	var succeeded int64
	for _, c := range counts {
		s.Created += c.Count
		if c.Failed {
			s.Failed += c.Count
		}
		if c.Took > 0 {
			succeeded += c.Count
		}
	}
	var faster int64
	for _, c := range counts {
		if c.Took == 0 {
			continue
		}
		if faster*100 < succeeded*50 {
			s.P50MS = c.Took.Milliseconds()
		}
		if faster*100 < succeeded*95 {
			s.P95MS = c.Took.Milliseconds()
		}
		faster += c.Count
	}
	return s
}
