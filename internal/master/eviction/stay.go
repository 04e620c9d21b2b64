package eviction

import (
	"context"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/diskspace"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// The reasons why a host's paused sandboxes stay. Each completes the words "they are not evicted, because".
const (
	staySameDisk   = "artifact_store.state_dir is on the same disk"
	stayDraining   = "the host is being drained"
	stayNotAllowed = "deletion is suspended, or the store's disk is unknown"
	stayNoneLeft   = "they cannot be uploaded, or no host could take them back"
	stayFailed     = "the last eviction failed with "
)

var (
	errNoneLeft = errors.New("the host's other paused sandboxes must stay")
	errDraining = errors.New(stayDraining)
)

// rest is a time in which the Evictor leaves a host alone, because its last round could not free the space.
type rest struct {
	why   string
	until time.Time
	// whileBytes, if set, ends the rest as soon as the host's paused sandboxes have another size. A new one may be evictable.
	whileBytes *int64
}

// WhyStay returns why the paused sandboxes of a heartbeat's host cannot be evicted now, or "". While there is a reason,
// the scheduler does not count on their space, and the host refuses instead of waiting. It does no I/O.
func (ev *Evictor) WhyStay(id host.ID, heartbeat roleapi.HostStatusRequest) string {
	return ev.whyStay(id, heartbeat.Disk, heartbeat.Sleepers.Bytes)
}

func (ev *Evictor) whyStay(id host.ID, disk string, bytes int64) string {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	if ev.StoreDir != "" && time.Since(ev.diskAt) > ev.Copies.Interval {
		ev.diskAt = time.Now()
		ev.Tasks.Go(ev.Tasks.Context(), func(context.Context) { ev.readStoreDisk() }) // A network file system may hang.
	}
	if disk != "" && disk == ev.storeDisk {
		return staySameDisk
	}
	h := ev.hosts[id]
	if h == nil || time.Now().After(h.rest.until) || h.rest.whileBytes != nil && *h.rest.whileBytes != bytes {
		return ""
	}
	return h.rest.why
}

// readStoreDisk returns the ID of the file system of StoreDir. If that is unknown, it is empty, and nothing is evicted.
func (ev *Evictor) readStoreDisk() string {
	id, _ := diskspace.ID(ev.StoreDir)
	ev.mu.Lock()
	defer ev.mu.Unlock()
	ev.storeDisk = id
	return id
}
