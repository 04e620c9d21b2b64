package fakehost

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
)

const (
	// savedBytes is the size of a paused sandbox or a snapshot, without its bulk.
	savedBytes = 1 << 20
	// endlessDisk is the size of a disk that never fills.
	endlessDisk = 1 << 60

	// A call that waits for evictions looks at the disk every claimPoll, and reminds the master every claimReminder.
	claimPoll     = 20 * time.Millisecond
	claimReminder = 100 * time.Millisecond
)

// SetBulk adds so many bytes to each saved state of a running sandbox, as if its memory had them.
func (h *Host) SetBulk(id string, bytes int64) {
	h.Lock()
	defer h.Unlock()
	h.Sandboxes[id].Bulk = bytes
}

func (s *Sandbox) disk() int64 { return s.GetResources().GetDiskBytes() }

// account lists the host's objects for the real rule. A sandbox that is about to resume does not count as evictable.
func (h *Host) account(resuming *Sandbox) room.Account {
	a := room.Account{Free: h.Capacity.DiskBytes, Quota: h.quota.DiskBytes}
	if !h.o.OwnDisk {
		a = room.Account{Free: endlessDisk, Quota: cmp.Or(h.quota.DiskBytes, &h.Capacity.DiskBytes)}
	}
	for _, v := range h.Volumes {
		a.Add(room.Volumes, v.Size, 0)
	}
	for _, n := range h.Snapshots {
		a.Free -= n.GetSizeBytes()
		a.Add(room.Snapshots, n.GetSizeBytes(), n.GetSizeBytes())
	}
	if h.o.DiskRule == ReservesWholeDisks {
		a.Add(room.Sandboxes, h.reserved.DiskBytes, 0)
		return a
	}
	for _, s := range h.Sandboxes {
		saved := s.GetKeptBytes()
		a.Free -= saved
		switch {
		case !s.paused():
			a.Add(room.Sandboxes, s.disk(), 0)
			a.AddPauseRoom(s.disk(), 0, savedBytes+s.Bulk)
		case s == resuming || slices.ContainsFunc(h.waiting, func(l *lack) bool { return l.resuming == s }):
			a.Add(room.Paused, saved, saved)
		default:
			var volumes int64
			for _, id := range s.GetVolumeIds() {
				volumes += h.Volumes[id].Size
			}
			a.AddSleeper(s.disk(), saved, volumes)
		}
	}
	return a
}

// lack is the error of a claim that evictions would make fit.
type lack struct {
	claim    room.Claim
	resuming *Sandbox
	stay     string // why the master cannot evict
}

func (*lack) Error() string { return "paused sandboxes have the disk space" }

// claim returns an error unless the disk has room for c now. The caller must not have changed anything yet.
func (h *Host) claim(c room.Claim, resuming *Sandbox) error {
	switch h.account(resuming).Check(c) {
	case room.Fits:
		return nil
	case room.FitsAfterEvictions:
		return &lack{claim: c, resuming: resuming}
	}
	return h.refusal(c, "")
}

// admitResume gets a paused sandbox what it needs to run, including the rest of its disk.
func (h *Host) admitResume(s *Sandbox) error {
	if !s.paused() {
		return nil
	}
	if err := h.admit(ResourcesOf(s.GetResources())); err != nil || h.o.DiskRule == ReservesWholeDisks {
		return err
	}
	return h.claim(room.Claim{Kind: room.Resume, Bytes: s.disk() - s.GetKeptBytes()}, s)
}

func (h *Host) refusal(c room.Claim, stay string) error {
	cause, remedy := h.account(nil).Explain(stay)
	err := &fault.Error{Code: fault.InsufficientCapacity, Message: "host " + string(h.o.ID) + " lacks disk space: " + cause, Remedy: remedy}
	if c.Kind == room.Snapshot {
		err.Code = fault.DiskFull
		return err
	}
	return serve.WithHostUsage(err, h.truth())
}

// awaitEvictions runs try again while it lacks the space of paused sandboxes. The caller holds the lock, which is released
// during the waits.
func (h *Host) awaitEvictions(ctx context.Context, try func() error) error {
	for began := time.Now(); ; {
		err := try()
		l, waits := errors.AsType[*lack](err)
		switch {
		case !waits:
			return err
		case time.Since(began) > room.EvictionWait:
			return h.refusal(l.claim, room.StayTooSlow)
		}
		if err := h.waitFor(ctx, l, began.Add(room.EvictionWait)); err != nil {
			return err
		}
		if l.stay != "" {
			return h.refusal(l.claim, l.stay)
		}
	}
}

// waitFor returns when evictions are no longer the answer to l, the master cannot evict, or the deadline has passed.
func (h *Host) waitFor(ctx context.Context, l *lack, deadline time.Time) (err error) {
	h.waiting = append(h.waiting, l)
	var reminded time.Time
	for err == nil && l.stay == "" && h.short(l) > 0 && time.Now().Before(deadline) {
		if time.Since(reminded) > claimReminder {
			reminded = time.Now()
			h.early.Fire()
		}
		h.Unlock()
		err = backoff.Sleep(ctx, claimPoll)
		h.Lock()
	}
	h.waiting = slices.DeleteFunc(h.waiting, func(other *lack) bool { return other == l })
	return err
}

// short returns the bytes that evictions must free for l, or 0 if they are no longer the answer.
func (h *Host) short(l *lack) int64 {
	if a := h.account(nil); a.Check(l.claim) == room.FitsAfterEvictions {
		return a.Short(l.claim)
	}
	return 0
}
