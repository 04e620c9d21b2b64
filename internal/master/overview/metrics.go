package overview

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

const scrapeTimeout = 3 * time.Second

var (
	hostsDesc       = prometheus.NewDesc("paddock_hosts", "Registered hosts by health. A host that sends no heartbeats is unknown.", []string{"health"}, nil)
	unreachableDesc = prometheus.NewDesc("paddock_sandboxes_unreachable", "Sandboxes on hosts that send no heartbeats.", nil, nil)
	allocatableDesc = prometheus.NewDesc("paddock_fleet_allocatable", "What the healthy hosts offer to sandboxes: cpu in cores, memory and disk in bytes, and sandboxes.", []string{"resource"}, nil)
	allocatedDesc   = prometheus.NewDesc("paddock_fleet_allocated", "The part of paddock_fleet_allocatable that is taken.", []string{"resource"}, nil)
	copiesDesc      = prometheus.NewDesc("paddock_durable_problems", "Sandboxes, snapshots and volumes whose latest upload failed, or whose copy is damaged.", []string{"problem"}, nil)
	suspendedDesc   = prometheus.NewDesc("paddock_deletion_suspended", "Hosts and stores that show a rewound database, or have the data of a foreign one. Deletions wait for `paddock recover` while there are any.", []string{"cause"}, nil)
)

// Metrics returns a collector of the cluster's state. It reads the database on each scrape, so all masters
// report the same values, and omits them while the database is down.
func (svc Service) Metrics() prometheus.Collector { return collector{svc, rate.NewLimiter(10, 100)} }

type collector struct {
	Service
	pace *rate.Limiter // anyone may scrape; those who do so meanwhile share the result
}

func (collector) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{hostsDesc, unreachableDesc, allocatableDesc, allocatedDesc, copiesDesc, suspendedDesc} {
		to <- d
	}
}

// clusterState is what one scrape reads.
type clusterState struct {
	hosts                  map[host.Health]int
	unreachable            int
	allocatable, allocated host.Resources
	failed, damaged        int64
	problems               map[installdb.Problem]int
}

func (c collector) read(ctx context.Context, tx *store.Tx) (s clusterState, _ error) {
	hosts, err := sandboxdb.ListHosts(ctx, tx)
	if err != nil {
		return s, err
	}
	s.hosts = map[host.Health]int{host.Healthy: 0, host.NotReady: 0, host.Cordoned: 0, host.Unknown: 0}
	for _, h := range hosts {
		health := host.HealthOf(h, tx.Now, c.HostStaleAfter)
		switch s.hosts[health]++; health {
		case host.Healthy:
			s.allocatable, s.allocated = s.allocatable.Add(h.Allocatable), s.allocated.Add(h.Allocated)
		case host.Unknown:
			n, err := sandboxdb.CountOnHost(ctx, tx, h.ID)
			if err != nil {
				return s, err
			}
			s.unreachable += n
		}
	}
	problems, err := installdb.Problems(ctx, tx)
	if err != nil {
		return s, err
	}
	s.problems = map[installdb.Problem]int{installdb.Rewound: 0, installdb.Foreign: 0}
	for _, l := range problems {
		s.problems[l.Problem]++
	}
	s.failed, s.damaged, err = durabledb.CountProblems(ctx, tx)
	return s, err
}

func (c collector) Collect(to chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTimeout)
	defer cancel()
	if c.pace.Wait(ctx) != nil {
		return
	}
	s, err := store.Read(ctx, c.DB, func(tx *store.Tx) (clusterState, error) { return c.read(ctx, tx) })
	if err != nil {
		return
	}
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	for health, n := range s.hosts {
		gauge(hostsDesc, float64(n), string(health))
	}
	for d, r := range map[*prometheus.Desc]host.Resources{allocatableDesc: s.allocatable, allocatedDesc: s.allocated} {
		gauge(d, float64(r.MilliCPU)/1000, "cpu")
		gauge(d, float64(r.MemBytes), "memory")
		gauge(d, float64(r.DiskBytes), "disk")
		gauge(d, float64(r.Slots), "sandboxes")
		gauge(d, float64(r.GPUs), "gpus")
	}
	for problem, n := range s.problems {
		gauge(suspendedDesc, float64(n), string(problem))
	}
	gauge(unreachableDesc, float64(s.unreachable))
	gauge(copiesDesc, float64(s.failed), "upload_failed")
	gauge(copiesDesc, float64(s.damaged), "damaged")
}
