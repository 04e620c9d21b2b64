package diskbudget

import (
	"testing"
)

func TestWritesWithinAReservationChangeNoLimit(t *testing.T) {
	for _, written := range []int64{0, 1 << 30, 2 << 30} {
		a := Account{Free: 10<<30 - written, Written: written, Unwritten: 2<<30 - written, Largest: 2 << 30}
		if got := a.Allocatable(new(int64(1 << 40))); got != 8<<30-HostReserve {
			t.Errorf("%+v: %d MiB are allocatable", a, got>>20)
		}
		if got := a.Spare(); got != 6<<30-HostReserve {
			t.Errorf("%+v: %d MiB are spare", a, got>>20)
		}
	}
}

func TestMemoryYieldsToOtherSandboxesFiles(t *testing.T) {
	b := Pauses{Dir: t.TempDir(), Needs: map[string]int64{"large": 1 << 60}}
	if b.Add("small", 1) {
		t.Error("took space that another sandbox needs")
	}
	if b.Done("large"); !b.Add("small", 1) {
		t.Error("the space was not released")
	}
}

func TestBelowTheFloorOnlyPausesHaveRoom(t *testing.T) {
	a := Account{Floor: 20 << 30, Free: -2 << 30, Written: 1 << 30, Largest: 1 << 30}
	if a.Allocatable(nil) != 0 || a.Spare() >= 0 || !a.UnderPressure(0) || a.PauseRoom() != 3<<30-HostReserve {
		t.Errorf("%d bytes are allocatable, %d spare, and %d for a pause", a.Allocatable(nil), a.Spare(), a.PauseRoom())
	}
}

func TestSnapshotsAndCachesLeaveRoomToWake(t *testing.T) {
	without := Account{Free: 10 << 30}
	a := Account{Free: 10 << 30, WakeRoom: 4 << 30}
	if without.Spare()-a.Spare() < 3<<30 || a.Reserved()-without.Reserved() < 4<<30 {
		t.Errorf("%d MiB are spare, and %d reserved", a.Spare()>>20, a.Reserved()>>20)
	}
	if a.WhileAwake().Spare() != without.Spare() || a.PauseRoom() != without.PauseRoom() || a.Allocatable(nil) != without.Allocatable(nil) {
		t.Error("autosaves, pauses or resumes cannot use the room")
	}
}

func TestASleeperIsAdmittedAfterAllElseHasBeenTaken(t *testing.T) {
	for _, quota := range []*int64{nil, new(int64(70 << 30))} {
		before := Account{Free: 80 << 30, Written: 20 << 30, Unwritten: 5 << 30, WakeRoom: 10 << 30, Quota: quota}
		snapshots, templates := before, before
		snapshots.Free, snapshots.Written = before.Free-before.Spare(), before.Written+before.Spare()
		templates.Free = before.Reserved()
		for what, a := range map[string]Account{"snapshots": snapshots, "templates": templates} {
			if left := a.Allocatable(quota) - a.Written - a.Unwritten; left < a.WakeRoom || a.Free == before.Free {
				t.Errorf("%s have left %d MiB for a resume", what, left>>20)
			}
		}
	}
}

func TestExcess(t *testing.T) {
	for _, c := range []struct{ bytes, spare, largest, want int64 }{
		{bytes: 800, spare: 100, largest: 50, want: 0},
		{bytes: 800, spare: 40, largest: 50, want: 60},
		{bytes: 600, spare: 100, largest: 250, want: 150},
		{bytes: 130, spare: -200, largest: 250, want: 30},
		{bytes: 90, spare: -200, largest: 250, want: 0}, // running sandboxes have filled it
	} {
		if got := Excess(c.bytes, 1000, c.spare, c.largest); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
