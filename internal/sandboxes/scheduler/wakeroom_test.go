package scheduler_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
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

func TestPausedSandboxesAreObtainable(t *testing.T) {
	crowded, roomy := newHost("crowded"), newHost("roomy")
	crowded.Allocatable.DiskBytes, crowded.Allocated.DiskBytes, crowded.Sleepers = 1000, 510, host.Sleepers{Bytes: 10, WakeRoom: 480}
	roomy.Allocatable.DiskBytes, roomy.Allocated.DiskBytes = 1000, 900
	s := newScheduler(t)
	choose := func(ledger *scheduler.Ledger, bytes int64) (host.ID, error) {
		r := newRequest()
		r.Sandbox, r.Resources.DiskBytes = sandbox.ID(fmt.Sprint("sandbox", ledger.Len())), bytes
		d, err := s.Choose(scheduler.NewView([]host.Record{crowded, roomy}, roomy.HeartbeatAt), ledger, r, roomy.HeartbeatAt)
		return d.Host, err
	}
	ledger := scheduler.NewLedger()
	for _, c := range []struct {
		bytes int64
		want  host.ID
	}{{60, "roomy"}, {60, "crowded"}, {441, ""}, {440, "crowded"}} {
		if got, err := choose(ledger, c.bytes); got != c.want {
			t.Errorf("%d bytes go to %q, want %q: %v", c.bytes, got, c.want, err)
		}
	}
	crowded.Sleepers.Stay, roomy.Cordoned = "the store is down", true
	_, err := choose(scheduler.NewLedger(), 60)
	if !errors.Is(err, fault.NoCapacity) || !strings.Contains(err.Error(), "for the room to resume a paused sandbox; its paused sandboxes are not evicted, because the store is down") {
		t.Errorf("got %v", err)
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
