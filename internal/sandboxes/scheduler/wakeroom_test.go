package scheduler_test

import (
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
)

func TestOnlyResumesUseTheWakeRoom(t *testing.T) {
	h := newHost("a")
	h.Allocatable.DiskBytes, h.Allocated.DiskBytes, h.Sleepers.WakeRoom = 100, 70, 20
	s, view, ledger := newScheduler(t), scheduler.NewView([]host.Record{h}, h.HeartbeatAt), scheduler.NewLedger()
	for _, c := range []struct {
		wake            bool
		wakeBytes, most int64
	}{{most: 10}, {wake: true, most: 30}, {wakeBytes: 5, most: 10}, {wakeBytes: 25, most: 5}} {
		for _, bytes := range []int64{c.most, c.most, c.most, c.most + 1} { // a repeated shape is cached
			r := newRequest()
			r.Wake, r.WakeBytes, r.Resources.DiskBytes = c.wake, c.wakeBytes, bytes
			if _, err := s.Decide(view, ledger, r, h.HeartbeatAt); (err == nil) != (bytes == c.most) {
				t.Errorf("%+v, %d bytes: %v", c, bytes, err)
			}
		}
	}
}

func TestPausedSandboxMovesToHostAtItsLimit(t *testing.T) {
	h := newHost("a")
	h.Sandboxes, h.Usage.MaxSandboxes = 2, 2
	for wakeBytes, fits := range []bool{false, true} {
		r := newRequest()
		r.Resources, r.WakeBytes = host.Resources{DiskBytes: 1}, int64(wakeBytes)
		if _, err := withAllPlugins(t, nil).Decide(scheduler.NewView([]host.Record{h}, h.HeartbeatAt), scheduler.NewLedger(), r, h.HeartbeatAt); (err == nil) != fits {
			t.Errorf("with %d bytes to wake: %v", wakeBytes, err)
		}
	}
}
