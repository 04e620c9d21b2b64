package copies

import (
	"context"
	"runtime/debug"
	"sync"

	"github.com/paddock-dev/paddock/internal/master/transfer"
)

// A master runs minTransfers uploads at once, and as many installs, and one more of each for every hostsPerTransfer hosts.
const (
	minTransfers     = 4
	hostsPerTransfer = 16
)

// Transfers returns how many uploads this master runs at once, and separately how many installs.
func (svc *Service) Transfers() int {
	affordable := debug.SetMemoryLimit(-1) / 4 / transfer.MemoryBytes // both directions get half of GOMEMLIMIT
	return int(min(int64(minTransfers+svc.Fleet.Len()/hostsPerTransfer), max(affordable, minTransfers), transfer.MaxTransfers))
}

// slots is a semaphore whose size can change. A nil one has no limit.
type slots struct {
	size  func() int
	taken chan struct{}

	mu       sync.Mutex
	withheld int // the part of taken that no caller holds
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

// resize withholds the slots beyond the size, as far as they are free.
func (s *slots) resize() {
	s.mu.Lock()
	defer s.mu.Unlock()
	want := cap(s.taken) - s.size()
	for ; s.withheld > want; s.withheld-- {
		<-s.taken
	}
	for ; s.withheld < want; s.withheld++ {
		select {
		case s.taken <- struct{}{}:
		default:
			return
		}
	}
}
