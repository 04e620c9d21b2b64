package scheduler

import (
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
)

// When says how soon a sandbox that is on no host could have one, if other sandboxes made way for it.
type When int

// The answers of Scheduler.Homes.
const (
	Never When = iota // No registered host suits the sandbox.
	Later             // Each host that suits it is silent, not ready or cordoned.
	Now
)

// Home says where a sandbox can live.
type Home struct {
	When  When
	Hosts []host.ID // the hosts that could take it now
	Cause error     // why no host suits it, if When is Never
}

// EmptyFleet is a set of hosts as they would be without any sandbox. One EmptyFleet answers many calls of Homes.
type EmptyFleet struct {
	available, all emptyView
}

type emptyView struct {
	view   *View
	ledger *Ledger
}

// NewEmptyFleet empties copies of the hosts. A host is silent if its last heartbeat came before heardSince.
func NewEmptyFleet(hosts []host.Record, heardSince, now time.Time) *EmptyFleet {
	var available, all []host.Record
	for _, h := range hosts {
		isAvailable := h.Ready && !h.Cordoned && !h.HeartbeatAt.Before(heardSince)
		h = Emptied(h, now)
		all = append(all, h)
		if isAvailable {
			available = append(available, h)
		}
	}
	return &EmptyFleet{
		available: emptyView{NewView(available, now), NewLedger()},
		all:       emptyView{NewView(all, now), NewLedger()},
	}
}

// Emptied returns h as it would be at the time now if it were healthy, took creates and had no sandbox.
func Emptied(h host.Record, now time.Time) host.Record {
	forCreates, forResumes := room.Vacant(&h, room.Create), room.Vacant(&h, room.Resume)
	h.Allocatable.DiskBytes = forCreates
	h.Cordoned = false
	h.HeartbeatAt = now
	h.Status = host.Status{
		Ready: true, Artifacts: h.Artifacts,
		Usage:    host.Usage{CPUType: h.Usage.CPUType, CreateLimit: h.Usage.CreateLimit, MaxSandboxes: h.Usage.MaxSandboxes},
		Sleepers: host.Sleepers{Margin: forResumes - forCreates},
	}
	return h
}

// Homes says where a sandbox could resume after it has left its host. It applies the same filters as the placement of
// that resume, so r must have the sandbox's real size. It ignores what passes by itself, such as a host's load.
func (s *Scheduler) Homes(fleet *EmptyFleet, r Request) Home {
	r.Wake = true
	r.Breakdown = false
	r.Breakers = nil
	r.Exclude = nil

	in := fleet.available
	if suitable, err := s.Best(in.view, in.ledger, r, in.view.Len(), in.view.BuiltAt()); err == nil {
		home := Home{When: Now}
		for _, h := range suitable {
			home.Hosts = append(home.Hosts, h.Host)
		}
		return home
	}
	in = fleet.all
	if _, err := s.Decide(in.view, in.ledger, r, in.view.BuiltAt()); err != nil {
		return Home{When: Never, Cause: err}
	}
	return Home{When: Later}
}
