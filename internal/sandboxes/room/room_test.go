package room

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

const (
	mib = 1 << 20
	gib = 1 << 30
)

func TestWritesWithinAReservationChangeNoLimit(t *testing.T) {
	for _, written := range []int64{0, gib, 2 * gib} {
		a := Account{Free: 10*gib - written, Quota: new(int64(1 << 40))}
		a.Add(Sandboxes, 2*gib, written)
		a.AddPauseRoom(2*gib, 0, 0)
		if got := a.Offer().Allocatable; got != 8*gib-HostReserve {
			t.Errorf("with %d MiB written, %d MiB are allocatable", written>>20, got>>20)
		}
		if got := a.Left(Claim{Kind: Snapshot}); got != 6*gib-HostReserve {
			t.Errorf("with %d MiB written, %d MiB are left for a snapshot", written>>20, got>>20)
		}
	}
}

func TestEachKindLeavesItsReserves(t *testing.T) {
	a := Account{Free: 99 * gib}
	a.Add(Sandboxes, 2*gib, 0)
	a.AddPauseRoom(2*gib, 0, 0)
	a.AddSleeper(11*gib, gib, 0)
	const free, pauseRoom, wakeRoom, tenth = 97 * gib, 2 * gib, 10 * gib, 10 * gib
	for kind, want := range map[Kind]int64{
		Resume:   free - HostReserve - pauseRoom,
		Autosave: free - HostReserve - pauseRoom,
		Install:  free - HostReserve - pauseRoom - wakeRoom,
		Snapshot: free - HostReserve - pauseRoom - wakeRoom,
		Cache:    free - HostReserve - pauseRoom - wakeRoom,
		Create:   free - tenth - wakeRoom, // The tenth includes the first two reserves.
	} {
		if got := a.Left(Claim{Kind: kind}); got != want {
			t.Errorf("kind %d: %d MiB are left, want %d", kind, got>>20, want>>20)
		}
	}
}

func TestBelowTheFloorOnlyPausesHaveRoom(t *testing.T) {
	a := Account{Floor: 20 * gib, Free: -2 * gib}
	a.Add(Sandboxes, gib, gib)
	a.AddPauseRoom(gib, 0, 0)
	if a.Offer().Allocatable != 0 || a.Left(Claim{Kind: Snapshot}) >= 0 || !a.ShouldTrimCache(0) || a.LeftForMemory() != 3*gib-HostReserve {
		t.Errorf("it offers %+v, and %d bytes for a pause", a.Offer(), a.LeftForMemory())
	}
}

func TestASleeperCanResumeAfterAllElseHasBeenTaken(t *testing.T) {
	for _, quota := range []*int64{nil, new(int64(70 * gib))} {
		for _, kind := range []Kind{Create, Install, Snapshot, Cache} {
			a := Account{Free: 80 * gib, Quota: quota}
			a.Add(Volumes, 25*gib, 20*gib)
			a.AddSleeper(10*gib, 0, 0)
			most := a.Left(Claim{Kind: kind})
			a.Free -= most
			if kind != Cache {
				a.Add(Snapshots, most, most)
			}
			resume := Claim{Kind: Resume, Bytes: 10 * gib}
			if most <= 0 || a.Check(resume) != Fits || a.Offer().Left(resume) < resume.Bytes {
				t.Errorf("kind %d took %d MiB, and left %d MiB for a resume", kind, most>>20, a.Left(resume)>>20)
			}
		}
	}
}

func TestEvictionsAlsoFreeTheWakeRoom(t *testing.T) {
	a := Account{Free: 100 * gib, Quota: new(int64(gib))}
	a.Add(Sandboxes, 128*mib, 0)
	a.AddSleeper(860*mib, 2*mib, 0)
	for _, kind := range []Kind{Create, Install, Snapshot} {
		if got := a.Check(Claim{Kind: kind, Bytes: 256 * mib}); got != FitsAfterEvictions {
			t.Errorf("kind %d: verdict %d", kind, got)
		}
	}
	if got := a.Check(Claim{Kind: Create, Bytes: 897 * mib}); got != DoesNotFit {
		t.Errorf("verdict %d for more than the running sandbox leaves", got)
	}
}

func TestCachesGoFirstAndOnlyIfThatHelps(t *testing.T) {
	a := Account{Free: gib, Cached: 4 * gib}
	a.AddSleeper(gib, gib, 0)
	install := func(bytes int64) Verdict { return a.Check(Claim{Kind: Install, Bytes: bytes - HostReserve}) }
	for bytes, want := range map[int64]Verdict{gib: Fits, 5 * gib: FitsWithoutCaches, 6 * gib: FitsAfterEvictions, 6*gib + 1: DoesNotFit} {
		if got := install(bytes); got != want {
			t.Errorf("%d MiB: verdict %d, want %d", bytes>>20, got, want)
		}
	}
	a.Quota = new(int64(gib))
	if got := install(gib); got != FitsAfterEvictions {
		t.Errorf("caches do not count against a quota, but the verdict is %d", got)
	}
}

// The master must neither send a host what it refuses, nor keep from it what it would take.
func TestOfferAgreesWithAccount(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	seen := map[Verdict]bool{}
	for range 2000 {
		a := Account{Free: random.Int64N(40 * gib), Cached: random.Int64N(2) * gib}
		if random.IntN(2) == 0 {
			a.Quota = new(random.Int64N(40 * gib))
		}
		for range random.IntN(4) {
			disk, volume := random.Int64N(8*gib), random.Int64N(gib)
			a.Add(Sandboxes, disk, random.Int64N(disk+1))
			a.AddPauseRoom(disk, 0, random.Int64N(2*gib))
			a.Add(Volumes, volume, random.Int64N(volume+1))
			a.AddSleeper(random.Int64N(8*gib), random.Int64N(4*gib), volume)
		}
		c := Claim{Kind: []Kind{Create, Resume, Install}[random.IntN(3)], Bytes: 1 + random.Int64N(20*gib)}
		verdict, o := a.Check(c), a.Offer()
		seen[verdict] = true
		if (c.Bytes <= o.Left(c)) != (verdict <= FitsWithoutCaches) || (c.Bytes <= o.Obtainable(c)) != (verdict != DoesNotFit) {
			t.Fatalf("%+v gets verdict %d from %+v, which offers %+v", c, verdict, a, o)
		}
	}
	if len(seen) != 4 {
		t.Errorf("only these verdicts were drawn: %v", seen)
	}
}

func TestSleepersThatStayAreNotObtainable(t *testing.T) {
	o := Offer{Allocatable: 100, Allocated: 70, Sleepers: host.Sleepers{Bytes: 50, WakeRoom: 20}}
	if all, others := o.Obtainable(Claim{}), o.Obtainable(Claim{Kind: Resume, Own: 15}); all != 80 || others != 65 {
		t.Errorf("a create can obtain %d bytes, and a resume %d", all, others)
	}
	o.Sleepers.Stay = "the store is down"
	if got := o.Obtainable(Claim{}); got != 10 {
		t.Errorf("%d bytes are obtainable", got)
	}
}

func TestExcess(t *testing.T) {
	for _, c := range []struct{ bytes, left, largest, want int64 }{
		{bytes: 800, left: 100, largest: 50, want: 0},
		{bytes: 800, left: 40, largest: 50, want: 60},
		{bytes: 600, left: 100, largest: 250, want: 150},
		{bytes: 130, left: -200, largest: 250, want: 30},
		{bytes: 90, left: -200, largest: 250, want: 0}, // Running sandboxes have filled the host.
	} {
		o := Offer{Allocatable: 1000, Allocated: 1000 - c.left, Sleepers: host.Sleepers{Bytes: c.bytes}}
		if got := excess(o, c.largest); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestExplainNamesWhatTakesTheSpace(t *testing.T) {
	a := Account{Free: 100 * gib, Quota: new(int64(gib))}
	a.Add(Snapshots, 100*mib, 100*mib)
	a.AddSleeper(860*mib, 2*mib, 0)
	cause, remedy := a.Explain("the store is down")
	for _, want := range []string{"quota is 1024 MiB", "2 MiB for paused sandboxes", "858 MiB for the room to resume", "100 MiB for snapshots", "because the store is down"} {
		if !strings.Contains(cause, want) {
			t.Errorf("%q lacks %q", cause, want)
		}
	}
	if want := "delete paused sandboxes, delete snapshots, or raise the quota with `paddock host quota`"; remedy != want {
		t.Errorf("the remedy is %q", remedy)
	}
}

func TestVacantIsWhatAnEmptyHostOffersAResume(t *testing.T) {
	busy := Account{Free: 5 * gib, Cached: gib, SleeperTemplates: gib}
	busy.Add(Sandboxes, 4*gib, 2*gib)
	busy.AddPauseRoom(4*gib, 2*gib, 3*gib)
	busy.AddSleeper(2*gib, gib, 0)
	if got := busy.Offer().Sleepers.Vacant; got != 10*gib-HostReserve {
		t.Errorf("%d MiB would be vacant", got>>20)
	}
}

func TestOnlyASandboxThatResumesArrivesInTheWakeRoom(t *testing.T) {
	a := Account{Free: 3 * gib}
	a.AddSleeper(3*gib, gib, 0)
	if resumes, stays := a.Check(ArrivingSandbox(gib, 0)), a.Check(ArrivingSandbox(gib, gib)); resumes != Fits || stays != FitsAfterEvictions {
		t.Errorf("the verdict is %d for a sandbox that resumes, and %d for one that stays paused", resumes, stays)
	}
}

func TestAMasterNamesTheQuotaAndNoAbsentSleepers(t *testing.T) {
	var h host.Record
	h.Allocatable.DiskBytes, h.Settings.Quota.DiskBytes, h.Sleepers.Stay = gib, new(int64(gib)), "the store is down"
	if cause, remedy := OfferOf(&h).Explain(); cause != "its disk quota is 1024 MiB" || remedy != raiseQuota {
		t.Errorf("got %q, with the remedy %q", cause, remedy)
	}
}
