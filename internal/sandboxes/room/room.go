// Package room decides what fits on a host's disk. The scheduler, the queue and the host itself all use it.
//
// A host keeps four reserves. Each kind of claim must leave those that come before it:
//
//	a pause                                 leaves the host's reserve
//	a resume or an autosave                 also leaves the pause room
//	a snapshot, install, template or cache  also leaves the wake room
//	a create                                also leaves a tenth of the disk, unless the host has a quota
//
// The space of caches and of paused sandboxes is obtainable: a host drops its caches, and the master evicts paused
// sandboxes to the object store. An Account is the host's exact knowledge, and an Offer is the summary that it reports.
//
// This package does no I/O and reads no clock.
package room

import (
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Kind says what the bytes of a Claim are for, and so which reserves the claim must leave.
type Kind int

// The kinds of claims. A pause makes no claim, because its room is always reserved.
const (
	Create     Kind = iota // a new sandbox, with its new volumes
	Resume                 // the rest of a paused sandbox's disk, or the saved state of one that is about to resume
	Install                // other saved state that arrives from the object store
	Snapshot               // a new snapshot of a running sandbox
	Cache                  // a template or a prepared image
	Autosave               // a copy that a sandbox keeps only while it runs
	CacheLimit             // bytes within the limit of the template cache, and not on the disk
)

// Claim is a demand for disk space.
type Claim struct {
	Kind  Kind
	Bytes int64
	// Disk is the size of the writable layer of a sandbox that is created, or that is installed and stays paused.
	// The first will need room for its pause, and the second for its resume. It is zero for other claims.
	Disk int64
	// Own is the part of an Offer's paused sandboxes that belongs to the claimant, which is not evicted for itself.
	Own int64
}

// After returns c together with the booked bytes of the disk that earlier claims wait for.
func (c Claim) After(booked int64) Claim {
	if c.Kind != CacheLimit {
		c.Bytes += booked
	}
	return c
}

// ArrivingSandbox returns the claim of a sandbox's saved state. wakeBytes is the size of the sandbox's disk if it stays
// paused, and zero if it is about to resume.
func ArrivingSandbox(bytes, wakeBytes int64) Claim {
	if wakeBytes > 0 {
		return Claim{Kind: Install, Bytes: bytes, Disk: wakeBytes}
	}
	return Claim{Kind: Resume, Bytes: bytes}
}

// Verdict says whether a Claim fits, and at what cost.
type Verdict int

// The verdicts, from the best to the worst.
const (
	Fits Verdict = iota
	FitsWithoutCaches
	FitsAfterEvictions
	DoesNotFit
)

// EvictionWait is how long a request waits for evictions, even if it does not wait for room.
const EvictionWait = 20 * time.Second

// The reasons for no eviction that a host finds by itself. Each completes the words "they are not evicted, because".
const (
	StayTooSlow         = "that takes too long; try again"
	StayByConfiguration = "master.paused_disk is not saved"
)

// Need returns the disk space that a host must have to install and resume a sandbox. A saved state with memory can be
// larger than the sandbox's disk.
func Need(disk, saved int64) int64 { return max(disk, saved) }

// IsLack reports whether err says that a host, or every host, has no room. Such a request may succeed later.
func IsLack(err error) bool {
	return errors.Is(err, fault.NoCapacity) || errors.Is(err, fault.InsufficientCapacity) ||
		errors.Is(err, fault.TemplateCacheFull) || errors.Is(err, fault.DiskFull)
}
