package jobs

import (
	"context"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/diskspace"
	"github.com/paddock-dev/paddock/internal/platform/periodic"
)

const (
	publishInterval = time.Second
	// Measuring the sandboxes takes at most one part in measureShare of the time.
	measureShare       = 100
	maxMeasureInterval = 15 * time.Second
)

// DiskMonitor measures the sandboxes' disk usage and publishes their reservation to the other roles.
type DiskMonitor struct {
	Dir      string // the cubelet's directory
	Measure  func()
	Reserved func() int64 // the free bytes that templates and caches must leave

	mu        sync.Mutex
	published int64 // 0 before the first success
}

// Run works until ctx ends.
func (m *DiskMonitor) Run(ctx context.Context) {
	var next time.Time
	periodic.Run(ctx, publishInterval, func(context.Context) {
		if began := time.Now(); began.After(next) {
			m.Measure()
			next = began.Add(min(measureShare*time.Since(began), maxMeasureInterval))
		}
		m.Publish()
	})
}

// Publish writes the reservation if it has changed.
func (m *DiskMonitor) Publish() {
	m.mu.Lock()
	defer m.mu.Unlock()
	// Only a full or failed disk rejects the write, and then templates cannot be written either.
	if n := m.Reserved() >> 20 << 20; n != m.published && diskspace.Publish(m.Dir, n) == nil {
		m.published = n
	}
}
