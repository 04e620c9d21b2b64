package cubelet

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
)

// smallDisk is a ledger with a disk quota of 100 bytes.
type smallDisk struct {
	*ledger
	t   *testing.T
	env *environment
}

func newSmallDisk(t *testing.T) smallDisk {
	env := newTestEnvironment(t, host.Resources{})
	env.ledger.reservesSaved = true
	env.ledger.quota.DiskBytes = new(int64(100))
	return smallDisk{env.ledger, t, env}
}

// addLocked adds a sandbox, which is paused if it has saved any bytes.
func (d smallDisk) addLocked(id string, disk, saved int64) *Runner {
	s := newTestRunner(d.env, journal.Spec{ID: id, Resources: host.Resources{DiskBytes: disk}}, running)
	if saved > 0 {
		s.state, s.reserved, s.status.Saved = paused, false, &savedstate.State{Bytes: saved}
	}
	d.sandboxes[id] = s
	return s
}

// create claims the disk of a new sandbox in the background, and returns when that has ended or waits.
func (d smallDisk) create(id string, disk int64) <-chan error {
	result := make(chan error, 1)
	go func() {
		result <- d.claim(d.t.Context(), func(c *diskClaim) error {
			d.Lock()
			defer d.Unlock()
			err := c.checkLocked(diskNeed{Claim: room.Claim{Kind: room.Create, Bytes: disk}, what: id})
			if err == nil {
				d.addLocked(id, disk, 0)
			}
			return err
		})
	}()
	synctest.Wait()
	return result
}

// evict removes a sandbox, and returns what the host's response to that would still ask for.
func (d smallDisk) evict(id string) (wanted int64) {
	d.Lock()
	defer d.Unlock()
	delete(d.sandboxes, id)
	return d.usageLocked().GetDiskWanted()
}

func (d smallDisk) heartbeat(answer roleapi.HostStatusAnswer) {
	d.Lock()
	d.markReportedLocked()
	d.Unlock()
	d.applyEvictionAnswer(answer)
}

func TestClaimDropsCachesOnlyIfThatHelps(t *testing.T) {
	for need, drops := range map[int64]bool{0: false, 1 << 55: true, 1 << 57: false} {
		l, cache := newTestEnvironment(t, host.Resources{}).ledger, &stubCache{1 << 56}
		l.cache = cache
		err := l.claimBytes(t.Context(), diskNeed{Claim: room.Claim{Kind: room.Create, Bytes: need}})
		if (cache.bytes == 0) != drops {
			t.Errorf("for %d bytes, %d stay cached: %v", need, cache.bytes, err)
		}
	}
}

func TestClaimsWaitForNoMoreEvictionsThanTheyNeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newSmallDisk(t)
		for _, id := range []string{"a", "b", "c", "d"} {
			d.addLocked(id, 20, 20)
		}
		large, small := d.create("large", 45), d.create("small", 15)
		if len(small) > 0 {
			t.Fatalf("a later create has not left the space of the one that waits: %v", <-small)
		}
		if first, second := d.evict("a"), d.evict("b"); first != 20 || second != 0 {
			t.Errorf("after each eviction, the host wants %d and %d bytes", first, second)
		}
		if err := errors.Join(<-large, <-small); err != nil {
			t.Error(err)
		}
		if err := <-d.create("too large", 41); !errors.Is(err, fault.InsufficientCapacity) || len(d.claims) > 0 {
			t.Errorf("got %v, and %d claims are left", err, len(d.claims))
		}
	})
}

func TestClaimEndsWhenNothingIsEvicted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newSmallDisk(t)
		d.addLocked("tiny", 90, 2)
		for why, answer := range map[string]roleapi.HostStatusAnswer{
			"the store is down":      {PausedDisk: host.ReserveSaved, SleepersStay: "the store is down"},
			room.StayByConfiguration: {}, // a master of 0.4.0
			room.StayTooSlow:         {PausedDisk: host.ReserveSaved},
		} {
			began, result := time.Now(), d.create("new", 50)
			if usage := d.usageLocked(); usage.GetDiskWanted() != 40 || usage.GetSleepers().GetExcess() < 40 {
				t.Errorf("the host reports %v", usage)
			}
			d.heartbeat(answer)
			err := <-result
			if !errors.Is(err, fault.InsufficientCapacity) || !strings.Contains(err.Error(), why) || !strings.Contains(err.Error(), "the room to resume") {
				t.Errorf("%s: got %v", why, err)
			}
			if waited := time.Since(began); (waited > time.Second) != (why == room.StayTooSlow) {
				t.Errorf("%s: it has waited for %s", why, waited)
			}
		}
	})
}

func TestResumeUsesTheWakeRoomButNotItsOwnSavedState(t *testing.T) {
	d := newSmallDisk(t)
	resume := func(s *Runner) error {
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // It fails with that if it waits.
		s.awaited = resuming
		defer func() { s.awaited = "" }()
		return d.claimBytes(ctx, s.restOfDiskLocked())
	}
	large, small, full := d.addLocked("large", 40, 2), d.addLocked("small", 30, 3), d.addLocked("full", 4, 5)
	if usage := d.usageLocked(); usage.GetAllocated().GetDiskBytes() != 10 || usage.GetSleepers().GetBytes() != 10 || usage.GetSleepers().GetWakeRoom() != 38 {
		t.Fatalf("they are reported as %v", usage)
	}
	d.addLocked("created", 52, 0)
	if err := resume(large); err != nil {
		t.Errorf("a resume may use the wake room: %v", err)
	}
	d.addLocked("large", 40, 0)
	if !errors.Is(resume(small), fault.InsufficientCapacity) || resume(full) != nil {
		t.Error("on a full host, only a sandbox that has all of its disk may resume")
	}
	d.addLocked("large", 18, 0)
	if err := resume(small); !errors.Is(err, context.Canceled) {
		t.Errorf("it does not wait for the eviction of the other: %v", err)
	}
	d.reservesSaved = false
	if resume(small) != nil || d.usageLocked().GetSleepers().GetBytes() != 0 || d.usageLocked().GetSleepers().GetVacant() == 0 {
		t.Error("without the setting, a paused sandbox keeps its disk")
	}
}
