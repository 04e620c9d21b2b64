package scheduler_test

import (
	"slices"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
)

func TestHomes(t *testing.T) {
	now := time.Unix(1e9, 0)
	s, err := scheduler.New(scheduler.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	size := host.Resources{MilliCPU: 4000, MemBytes: 64 << 30, DiskBytes: 1 << 30, Slots: 4}
	for name, c := range map[string]struct {
		change func(*host.Record, *scheduler.Request)
		want   scheduler.When
	}{
		"an empty host":    {func(*host.Record, *scheduler.Request) {}, scheduler.Now},
		"a full host":      {func(h *host.Record, _ *scheduler.Request) { h.Allocated, h.Usage.DataDisk = size, 100 }, scheduler.Now},
		"a failed attempt": {func(_ *host.Record, r *scheduler.Request) { r.Exclude = r.Scope }, scheduler.Now},
		"a cordon":         {func(h *host.Record, _ *scheduler.Request) { h.Cordoned = true }, scheduler.Later},
		"not ready":        {func(h *host.Record, _ *scheduler.Request) { h.Ready = false }, scheduler.Later},
		"a silent host":    {func(h *host.Record, _ *scheduler.Request) { h.HeartbeatAt = now.Add(-time.Hour) }, scheduler.Later},
		"a removed host":   {func(h *host.Record, _ *scheduler.Request) { h.ID = "c" }, scheduler.Never},
		"too little disk":  {func(_ *host.Record, r *scheduler.Request) { r.Resources.DiskBytes = 2 << 30 }, scheduler.Never},
		"too little CPU":   {func(_ *host.Record, r *scheduler.Request) { r.Resources.MilliCPU = 8000 }, scheduler.Never},
		"a busy host on a large disk that it shares": {func(h *host.Record, r *scheduler.Request) {
			h.Capacity.DiskBytes, h.Allocated = 100<<30, size
			r.Resources.DiskBytes = 2 << 30
		}, scheduler.Never},
		"a host that keeps room for pauses": {func(h *host.Record, r *scheduler.Request) {
			h.Capacity.DiskBytes, h.Allocated, h.Sleepers.Vacant = 100<<30, size, 2<<30
			r.Resources.DiskBytes = 2 << 30
		}, scheduler.Now},
		"another runtime": {func(_ *host.Record, r *scheduler.Request) {
			r.Unfit = func(*host.Record) string { return "it lacks the runtime" }
		}, scheduler.Never},
	} {
		var hosts []host.Record
		for _, id := range []host.ID{"a", "b"} {
			hosts = append(hosts, host.Record{
				Registration: host.Registration{ID: id, Capacity: size, Allocatable: size},
				Status:       host.Status{Ready: true}, HeartbeatAt: now,
			})
		}
		r := scheduler.Request{Scope: []host.ID{"a"}, Resources: host.Resources{MilliCPU: 1000, MemBytes: 1 << 30, DiskBytes: 1 << 30, Slots: 1}}
		c.change(&hosts[0], &r)
		got := s.Homes(scheduler.NewEmptyFleet(hosts, now.Add(-time.Minute), now), r)
		if got.When != c.want || slices.Equal(got.Hosts, r.Scope) != (c.want == scheduler.Now) || (got.Cause != nil) != (c.want == scheduler.Never) {
			t.Errorf("%s: got %+v, want %v", name, got, c.want)
		}
	}
}
