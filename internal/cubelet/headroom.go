package cubelet

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	headroomSlack = 32 << 20 // for the runtime's buffers beside file contents
	headroomNoise = 4 << 20  // heap growth that the sandbox's own limit absorbs
	// headroomTime is how long a runtime has to free its buffers. An idle Go
	// program collects garbage every two minutes and returns pages slowly.
	headroomTime = 10 * time.Minute
	// unpackFactor is the memory that reading a layer takes per byte of it: every
	// file goes into a buffer that grows by doubling.
	unpackFactor = 4
)

// headroom is memory that a sandbox has above its limit for a
// runtime.LayerBufferer, which would otherwise be killed over a large file.
type headroom struct {
	mu       sync.Mutex
	bytes    int64     // above the limit
	baseline int64     // the runtime's heap before there was any
	until    time.Time // when all of it is due
	watched  bool      // a goroutine takes it back
}

// withHeadroom runs do, in which the runtime writes or reads a layer of s, with the
// memory limit raised by need bytes, or by up to want on a host with plenty. It
// returns fault.HostFull without calling do when the host lacks need.
func (c *Cubelet) withHeadroom(s *instance, need, want int64, do func() error) error {
	limit := s.entry.Resources.MemBytes
	if _, ok := s.driver.(runtime.LayerBufferer); !ok || limit <= 0 {
		return do()
	}
	granted, err := c.reserveHeadroom(s.id, need, want)
	if err != nil {
		return err
	}
	defer c.reserved.Add(-granted) // what stays in use is missing from MemAvailable by then
	h := &s.headroom
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.bytes == 0 {
		h.baseline = heapBytes(s.entry.Kernel.PID)
	}
	// Repeated snapshots must not add up without a bound.
	h.bytes = max(granted, min(h.bytes+granted, unpackFactor*s.entry.layerLimit()))
	defer c.watchHeadroomLocked(s)
	if err := s.group.LimitMemory(limit + h.bytes); err != nil {
		return err
	}
	if err := do(); err != nil {
		return err // the runtime may still be filling a buffer
	}
	s.shrinkHeadroomLocked(limit, heapBytes(s.entry.Kernel.PID)-h.baseline)
	return nil
}

// reserveHeadroom adds to c.reserved what it returns. All reservations together
// leave a quarter of the available memory, and half of it unless they are needed.
func (c *Cubelet) reserveHeadroom(id string, need, want int64) (int64, error) {
	available, err := memory("MemAvailable")
	if err != nil {
		return 0, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	taken := c.reserved.Load()
	if spare := max(0, available/4*3-taken); need > spare {
		return 0, fault.New(fault.HostFull, "sandbox %s: copying its files may take %d MiB of memory and its host can spare %d MiB; "+
			"free memory on the host, or remove files", id, need>>20, spare>>20)
	}
	granted := max(need, min(want, available/2-taken))
	c.reserved.Add(granted)
	return granted, nil
}

// adoptHeadroom takes back the headroom that an earlier process left to s.
func (c *Cubelet) adoptHeadroom(s *instance) {
	if _, ok := s.driver.(runtime.LayerBufferer); !ok || s.entry.Resources.MemBytes <= 0 {
		return
	}
	s.headroom.mu.Lock()
	defer s.headroom.mu.Unlock()
	s.headroom.bytes = max(0, s.group.MemoryLimit()-s.entry.Resources.MemBytes)
	c.watchHeadroomLocked(s)
}

// watchHeadroomLocked lowers the limit as the runtime frees its buffers, until no
// headroom is left, s stops running or the cubelet stops.
func (c *Cubelet) watchHeadroomLocked(s *instance) {
	h, limit, pid := &s.headroom, s.entry.Resources.MemBytes, s.entry.Kernel.PID
	h.until = time.Now().Add(headroomTime)
	if h.watched || h.bytes == 0 || pid == 0 {
		return
	}
	h.watched = true
	c.work.Go(func() {
		ctx, cancel := s.during(c.base)
		defer cancel()
		for last, more := heapBytes(pid), true; more && pause(ctx, time.Second); {
			h.mu.Lock()
			heap := heapBytes(pid)
			if time.Now().After(h.until) {
				s.shrinkHeadroomLocked(limit, 0)
			} else if heap <= last+headroomNoise {
				s.shrinkHeadroomLocked(limit, heap-h.baseline)
			}
			h.watched = h.bytes > 0
			last, more = heap, h.watched
			h.mu.Unlock()
		}
	})
}

// shrinkHeadroomLocked leaves s at most keep bytes above limit. A limit below what
// is in use is refused, and tried again by the watcher.
func (s *instance) shrinkHeadroomLocked(limit, keep int64) {
	if keep = min(keep, s.headroom.bytes); keep <= headroomNoise {
		keep = 0
	}
	if err := s.group.LimitMemory(limit + keep); err == nil || errors.Is(err, os.ErrNotExist) {
		s.headroom.bytes = keep
	}
}

// heapBytes is the anonymous memory of a process, 0 if it has ended. The memory of
// a sandbox's programs is shared memory of its runtime, and is not counted.
func heapBytes(pid int) int64 {
	n, _ := kibField(fmt.Sprintf("/proc/%d/status", pid), "RssAnon") // 0 on an error
	return n
}

// runtimeCode tells a refusal of withHeadroom from a failure of the runtime.
func runtimeCode(err error) *fault.Code {
	if errors.Is(err, fault.HostFull) {
		return fault.HostFull
	}
	return fault.RuntimeFailed
}
