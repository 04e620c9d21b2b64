package proxy

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

const (
	// maxMisses is how many lookups in a second may find nothing before IDs are screened.
	maxMisses = 100
	// screenDelay is how long an ID waits for others to share its call.
	screenDelay = 25 * time.Millisecond
)

// screener is a Source that can check many IDs in one call.
type screener interface {
	Known(ctx context.Context, ids []string) ([]string, error)
}

var _ screener = (*roleapi.HostClient)(nil)

// screen bounds the calls to the master that made-up IDs cause. It cannot refuse an ID unchecked, which may be
// a new sandbox's, so during a flood it checks them in batches.
type screen struct {
	source Source

	mu     sync.Mutex
	since  time.Time
	misses int      // lookups since then that have not found a route, or not yet
	next   *idBatch // nil unless one is being collected
}

type idBatch struct {
	ids  []string
	done chan struct{} // closed when the fields below are set

	known []string
	err   error
}

// route is Source.Route for an ID that may not exist.
func (s *screen) route(ctx context.Context, id string) (roleapi.Route, error) {
	b := s.join(id)
	if b != nil {
		switch <-b.done; {
		case b.err != nil:
			return roleapi.Route{}, b.err
		case !slices.Contains(b.known, id):
			return roleapi.Route{}, fault.New(fault.SandboxNotFound, "sandbox %s", id)
		}
	}
	route, err := s.source.Route(ctx, id)
	if b == nil && err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.misses = max(0, s.misses-1)
	}
	return route, err
}

// join returns the batch that will check an ID, or nil if it may be looked up at once.
func (s *screen) join(id string) *idBatch {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.since) >= time.Second {
		s.since, s.misses = time.Now(), 0
	}
	source, ok := s.source.(screener)
	if !ok || s.misses < maxMisses {
		s.misses++
		return nil
	}
	if s.next == nil || len(s.next.ids) == roleapi.MaxKnown {
		b := &idBatch{done: make(chan struct{})}
		s.next = b
		time.AfterFunc(screenDelay, func() { s.check(source, b) })
	}
	s.next.ids = append(s.next.ids, id)
	return s.next
}

func (s *screen) check(source screener, b *idBatch) {
	s.mu.Lock()
	if s.next == b {
		s.next = nil
	}
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	b.known, b.err = source.Known(ctx, b.ids)
	close(b.done)
}
