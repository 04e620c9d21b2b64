package kubenodes

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

var (
	blockedDesc = prometheus.NewDesc("paddock_node_eviction_blocked",
		"For each host that still holds its cordoned or deleted Kubernetes node: 1 if it cannot be emptied, and 0 while its drain proceeds.", []string{"host_id"}, nil)
	unprotectedDesc = prometheus.NewDesc("paddock_node_unprotected",
		"For each host that needs its Kubernetes node: 1 if no guard runs there, and otherwise 0.", []string{"host_id"}, nil)
	unknownDesc = prometheus.NewDesc("paddock_node_protection_unknown",
		"1 if the master's last attempt to read the Kubernetes nodes and their guards failed, and otherwise 0.", nil, nil)
)

// figures is what a round has found.
type figures struct {
	blocked, unprotected map[host.ID]bool
	unknown              bool // the last round could not read the cluster
}

func (r *Reconciler) record(s *state) {
	f := &figures{blocked: map[host.ID]bool{}, unprotected: map[host.ID]bool{}}
	for _, m := range s.members {
		if m.node == nil || m.released {
			continue
		}
		f.unprotected[m.ID] = !protected(m.guards)
		if m.node.leaving() {
			f.blocked[m.ID] = m.stuck
		}
	}
	r.figures.Store(f)
}

// recordUnknown keeps the earlier figures, so that their alerts do not end.
func (r *Reconciler) recordUnknown() {
	f := figures{}
	if last := r.figures.Load(); last != nil {
		f = *last
	}
	f.unknown = true
	r.figures.Store(&f)
}

// Describe implements prometheus.Collector.
func (*Reconciler) Describe(to chan<- *prometheus.Desc) {
	to <- blockedDesc
	to <- unprotectedDesc
	to <- unknownDesc
}

// Collect reports the last round that this master ran.
func (r *Reconciler) Collect(to chan<- prometheus.Metric) {
	f := r.figures.Load()
	if f == nil {
		return
	}
	gauge := func(desc *prometheus.Desc, set bool, labels ...string) {
		value := 0.0
		if set {
			value = 1
		}
		to <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, labels...)
	}
	gauge(unknownDesc, f.unknown)
	for id, stuck := range f.blocked {
		gauge(blockedDesc, stuck, string(id))
	}
	for id, unprotected := range f.unprotected {
		gauge(unprotectedDesc, unprotected, string(id))
	}
}
