package copies

import (
	"context"
	"runtime/debug"
	"sync"

	"github.com/paddock-dev/paddock/internal/master/transfer"
)

// A master runs minTransfers uploads at once, and the same number of installs. Every hostsPerTransfer hosts add one of
// each.
const (
	minTransfers     = 4
	hostsPerTransfer = 16
)

// Transfers returns how many uploads this master runs at once, and separately how many installs.
func (svc *Service) Transfers() int {
	affordable := debug.SetMemoryLimit(-1) / 4 / transfer.MemoryBytes // Uploads and installs get a quarter of GOMEMLIMIT each.
	return int(min(int64(minTransfers+svc.Fleet.Len()/hostsPerTransfer), max(affordable, minTransfers), transfer.MaxTransfers))
}

// slots is a semaphore whose size can change. A nil one has no limit.
type slots struct {
	size  func() int
	taken chan struct{}

	mu     sync.Mutex
	unused int // the entries of taken that only make the semaphore smaller
}

func newSlots(size func() int) *slots {
	return &slots{size: size, taken: make(chan struct{}, transfer.MaxTransfers)}
}

func (s *slots) acquire(ctx context.Context) error {
	if s == nil {
		return nil
	}
	s.resize()
	select {
	case s.taken <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *slots) release() {
	if s != nil {
		<-s.taken
	}
}

// resize adapts the semaphore to its current size. It shrinks only by slots that are free.
func (s *slots) resize() {
	s.mu.Lock()
	defer s.mu.Unlock()
	want := cap(s.taken) - s.size()
	for ; s.unused > want; s.unused-- {
		<-s.taken
	}
	for ; s.unused < want; s.unused++ {
		select {
		case s.taken <- struct{}{}:
		default:
			return
		}
	}
}
