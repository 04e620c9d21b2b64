package cubelet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
)

const (
	// claimPoll is how often a claim that waits for evictions tries again.
	claimPoll = 20 * time.Millisecond
	// claimReminder is how often it reminds the master with a heartbeat.
	claimReminder = 250 * time.Millisecond
)

// diskNeed is the disk space that an operation needs.
type diskNeed struct {
	room.Claim
	what string // names the operation in an error

	// The host must not drop these from its caches to make room.
	artifact string
	versions []volume.ReadOnly
}

// diskClaim is one operation's attempt to get disk space. The ledger's lock guards it.
type diskClaim struct {
	diskNeed
	ledger         *ledger
	needsEvictions bool   // as of the last check
	reported       bool   // A heartbeat has told the master that it waits.
	stay           string // why it no longer waits for evictions
}

// diskLack is the error of a check that has failed.
type diskLack struct {
	error
	verdict room.Verdict
}

func (l *diskLack) Unwrap() error { return l.error }

// claim runs try, which is the admission of an operation, until the operation has its disk space. Every operation that
// needs disk space passes through here.
//
// try states its need with checkLocked, and must leave nothing behind if that fails. If the space is in caches, claim
// drops them. If paused sandboxes have it, claim asks the master to evict them, and waits for up to room.EvictionWait.
// Then it runs try again. The caller must not hold the ledger's lock.
func (l *ledger) claim(ctx context.Context, try func(*diskClaim) error) error {
	return l.runClaim(ctx, &diskClaim{ledger: l}, try)
}

func (l *ledger) runClaim(ctx context.Context, c *diskClaim, try func(*diskClaim) error) error {
	defer c.withdraw()
	var waitingSince, reminded time.Time
	for {
		err := try(c)
		lack, ok := errors.AsType[*diskLack](err)
		if !ok {
			return err
		}
		switch lack.verdict {
		case room.FitsWithoutCaches:
			if ctx.Err() != nil || !l.cache.dropOne(ctx) {
				return lack.error
			}
		case room.FitsAfterEvictions:
			now := time.Now()
			if waitingSince.IsZero() {
				waitingSince = now
			}
			if now.Sub(waitingSince) > room.EvictionWait {
				c.stopWaiting(room.StayTooSlow)
			}
			if now.Sub(reminded) > claimReminder {
				reminded = now
				l.heartbeatSoon()
			}
			if err := backoff.Sleep(ctx, claimPoll); err != nil {
				return err
			}
		default:
			return lack.error
		}
	}
}

// checkLocked returns a *diskLack unless the host has the space of d now. A caller that reserves the space must do so
// before it releases the lock.
func (c *diskClaim) checkLocked(d diskNeed) error {
	l := c.ledger
	c.diskNeed = d
	booked := l.bookedBeforeLocked(c)
	if l.diskLocked(nil).Check(c.After(booked)) == room.Fits {
		c.withdrawLocked()
		return nil
	}
	if !slices.Contains(l.claims, c) {
		l.claims = append(l.claims, c) // From here on, its template and its versions do not count as droppable.
	}
	a := l.obtainableDiskLocked()
	verdict, _ := a.Decide(c.Claim, booked, c.stay == "")
	if verdict == room.Fits {
		c.withdrawLocked()
		return nil
	}
	c.needsEvictions = verdict == room.FitsAfterEvictions
	return &diskLack{c.refusalLocked(a, booked), verdict}
}

// refusalLocked says what takes the space that c lacks, and what would free it.
func (c *diskClaim) refusalLocked(a room.Account, booked int64) error {
	l := c.ledger
	cause, remedy := a.Explain(c.stay)
	err := &fault.Error{
		Code: fault.DiskFull, Remedy: remedy,
		Message: fmt.Sprintf("%s needs %d MiB more disk than host %s has left in %s: %s",
			c.what, max(1, (a.Short(c.After(booked))+1<<20-1)>>20), l.nodeID, l.dir, cause),
	}
	if c.Kind == room.Create || c.Kind == room.Resume || c.Kind == room.Install { // The master may try another host.
		err.Code = fault.InsufficientCapacity
		return l.withUsageLocked(err)
	}
	return err
}

func (c *diskClaim) waitsLocked() bool { return c.needsEvictions && c.stay == "" }

func (c *diskClaim) stopWaiting(why string) {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	c.stay = why
}

func (c *diskClaim) withdraw() {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	c.withdrawLocked()
}

func (c *diskClaim) withdrawLocked() {
	c.ledger.claims = slices.DeleteFunc(c.ledger.claims, func(other *diskClaim) bool { return other == c })
}

// bookedBeforeLocked returns the bytes of the claims that began to wait for evictions before c. They keep later claims
// from taking what is freed for them. A resume does not yield to them, because it does not depend on the object store.
func (l *ledger) bookedBeforeLocked(c *diskClaim) (bytes int64) {
	if c.Kind == room.Resume {
		return 0
	}
	for _, earlier := range l.claims {
		if earlier == c {
			break
		}
		if earlier.waitsLocked() && earlier.Kind != room.CacheLimit {
			bytes += earlier.Bytes
		}
	}
	return bytes
}

// wantedLocked returns the bytes that evictions must still free for the claims that wait.
func (l *ledger) wantedLocked(a room.Account) (wanted int64) {
	for _, c := range l.claims {
		_, evict := a.Decide(c.Claim, l.bookedBeforeLocked(c), c.waitsLocked())
		wanted = max(wanted, evict)
	}
	return wanted
}

// markReportedLocked records that the heartbeat which is being built includes the claims that wait.
func (l *ledger) markReportedLocked() {
	for _, c := range l.claims {
		c.reported = c.waitsLocked()
	}
}

// applyEvictionAnswer ends the wait of the claims that a heartbeat has reported, if the master cannot evict.
func (l *ledger) applyEvictionAnswer(answer roleapi.HostStatusAnswer) {
	stay := answer.SleepersStay
	if answer.PausedDisk != host.ReserveSaved {
		stay = room.StayByConfiguration
	}
	l.Lock()
	defer l.Unlock()
	for _, c := range l.claims {
		if c.reported && stay != "" {
			c.stay = stay
		}
	}
}

// claimBytes returns once the disk has the space of d. It reserves nothing, and so suits an operation that only writes.
func (l *ledger) claimBytes(ctx context.Context, d diskNeed) error {
	return l.claim(ctx, func(c *diskClaim) error { return c.check(d) })
}

func (c *diskClaim) check(d diskNeed) error {
	c.ledger.Lock()
	defer c.ledger.Unlock()
	return c.checkLocked(d)
}

// copyOf returns the need of a snapshot or an autosave of s.
func copyOf(s *Runner, kind room.Kind, bytes int64) diskNeed {
	return diskNeed{Claim: room.Claim{Kind: kind, Bytes: bytes}, what: "a copy of sandbox " + s.id}
}

// frozenCopy makes the claims of a copy that learns its size while its sandbox is frozen. It must not wait for
// evictions then, so it fails, and remembers what it has lacked.
type frozenCopy struct {
	s      *Runner
	kind   room.Kind
	lacked bool
	short  int64
}

// claim gets bytes more for the copy, if that needs no eviction.
func (f *frozenCopy) claim(ctx context.Context, bytes int64) error {
	l := f.s.ledger
	impatient := &diskClaim{ledger: l, stay: room.StayTooSlow}
	err := l.runClaim(ctx, impatient, func(c *diskClaim) error { return c.check(copyOf(f.s, f.kind, bytes)) })
	if err != nil {
		f.lacked = true
		f.short = bytes - l.diskLeft(f.kind)
	}
	return err
}

// claimForRetry claims what the copy had written and what it then lacked. The sandbox must run again, and the
// incomplete copy must be gone.
func (f *frozenCopy) claimForRetry(ctx context.Context) error {
	if !f.lacked {
		return nil
	}
	l := f.s.ledger
	return l.claimBytes(ctx, copyOf(f.s, f.kind, l.diskLeft(f.kind)+f.short))
}
