package core

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/internal/lease"
	"github.com/paddock-dev/paddock/internal/store"
)

const scrapeTime = 5 * time.Second

var (
	leaseEpoch = prometheus.NewDesc("paddock_control_lease_epoch", "Epoch of the controller lease; it grows with each handover.", nil, nil)
	leaseLeft  = prometheus.NewDesc("paddock_control_lease_remaining_seconds", "Time left of the controller lease; 0 if nobody holds it.", nil, nil)
)

// LeaseMetrics returns a collector that reads the lease at each scrape, so that
// every process reports the same. It reports nothing while the database is down.
func (s *Store) LeaseMetrics() prometheus.Collector { return leaseCollector{s.DB} }

type leaseCollector struct{ db *store.Store }

func (leaseCollector) Describe(to chan<- *prometheus.Desc) {
	to <- leaseEpoch
	to <- leaseLeft
}

func (c leaseCollector) Collect(to chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTime)
	defer cancel()
	var l lease.Lease
	var left time.Duration
	err := c.db.View(ctx, func(tx *store.Tx) (err error) {
		l, _, err = tx.LeaseOf(ctx, LeaseSubject)
		left = max(0, l.Until.Sub(tx.Now))
		return err
	})
	if err == nil {
		to <- prometheus.MustNewConstMetric(leaseEpoch, prometheus.GaugeValue, float64(l.Epoch))
		to <- prometheus.MustNewConstMetric(leaseLeft, prometheus.GaugeValue, left.Seconds())
	}
}
