package room

import (
	"fmt"
	"strings"
)

const raiseQuota = "raise the quota with `paddock host quota`"

// share is a part of a host's disk, and the action that frees it.
type share struct {
	bytes        int64
	what, remedy string
}

// Explain says what takes the space of a host that refuses a claim, and what would free it. stay is the reason why its
// paused sandboxes are not evicted, if their eviction would have helped.
func (a Account) Explain(stay string) (cause, remedy string) {
	shares := []share{
		{a.reserved[Sandboxes], "running sandboxes", "pause or delete running sandboxes"},
		{a.reserved[Paused], "paused sandboxes", "delete paused sandboxes"},
		{a.sleepers.wakeRoom, "the room to resume a paused sandbox", ""},
		{a.reserved[Snapshots], "snapshots", "delete snapshots"},
		{a.reserved[Volumes], "volumes", "delete volumes"},
		{a.reserved[Transfers], "downloads of saved state", ""},
	}
	if a.Quota != nil && *a.Quota < a.pool()-a.kept() {
		return explain(fmt.Sprintf("its disk quota is %s", size(*a.Quota)), shares, stay, raiseQuota)
	}
	shares = append(shares, share{a.kept(), "pauses and the host's reserve", ""})
	limit := fmt.Sprintf("templates and other files leave %s of its disk", size(a.pool()))
	return explain(limit, shares, stay, "delete templates or other files, or add disk space")
}

// Explain is like Account.Explain, for a master.
func (o Offer) Explain() (cause, remedy string) {
	paused := min(o.Sleepers.Bytes, o.Allocated)
	shares := []share{
		{o.Allocated - paused, "sandboxes, snapshots and volumes", "pause or delete running sandboxes, delete snapshots or volumes"},
		{paused, "paused sandboxes", "delete paused sandboxes"},
		{o.Sleepers.WakeRoom, "the room to resume a paused sandbox", ""},
	}
	var stay string
	if paused > 0 {
		stay = o.Sleepers.Stay
	}
	if o.AtQuota {
		return explain(fmt.Sprintf("its disk quota is %s", size(o.Allocatable)), shares, stay, raiseQuota)
	}
	return explain(fmt.Sprintf("it offers %s of disk", size(o.Allocatable)), shares, stay, "add disk space or a host")
}

func explain(limit string, shares []share, stay, lastRemedy string) (cause, remedy string) {
	var taken, remedies []string
	for _, s := range shares {
		if s.bytes <= 0 {
			continue
		}
		taken = append(taken, size(s.bytes)+" for "+s.what)
		if s.remedy != "" {
			remedies = append(remedies, s.remedy+", ")
		}
	}
	cause = limit
	if len(taken) > 0 {
		cause += ", and it reserves " + strings.Join(taken, ", ")
	}
	if stay != "" {
		cause += "; its paused sandboxes are not evicted, because " + stay
	}
	if len(remedies) > 0 {
		lastRemedy = "or " + lastRemedy
	}
	return cause, strings.Join(remedies, "") + lastRemedy
}

// size rounds up, so that nothing is shown as 0 MiB.
func size(bytes int64) string { return fmt.Sprintf("%d MiB", (bytes+1<<20-1)>>20) }
