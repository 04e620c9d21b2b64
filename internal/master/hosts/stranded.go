package hosts

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// strandedBy returns the sandboxes that are only in the object store, and that could resume nowhere without the host f.
// The other hosts for which gone is true do not count as their homes either. The items' tenants are IDs.
func (svc *Service) strandedBy(ctx context.Context, tx *store.Tx, f host.Record, gone func(host.Record) bool) ([]client.HostItem, error) {
	others, err := sandboxdb.ListHosts(ctx, tx)
	if err != nil {
		return nil, err
	}
	others = slices.DeleteFunc(others, func(other host.Record) bool { return other.ID == f.ID || gone(other) })
	stranded, err := svc.Homes.StrandedWithout(ctx, tx, f, others)
	var items []client.HostItem
	for _, s := range stranded {
		item := sandboxItem(s.Sandbox)
		item.Name = s.Name
		item.Reason = strandedReason(s.Cause)
		items = append(items, item)
	}
	return items, err
}

func strandedReason(cause error) string {
	return fault.Clip("it is only in the object store, and no other host can resume it: "+cause.Error(), maxMoveReason)
}

const (
	// A search for stranded sandboxes reads every sandbox that is on no host, and callers poll a drain's progress. So the
	// result of a search that took longer than slowSearch is reused for searchRestRatio times as long as it took.
	slowSearch      = 100 * time.Millisecond
	searchRestRatio = 20
)

// strandedSearch is the result of a slow search for one drain.
type strandedSearch struct {
	items        []client.HostItem
	drain, until time.Time
}

// strandedByDrain returns the sandboxes that would have no home if all hosts that are being drained were removed, and
// for which f is a home.
func (svc *Service) strandedByDrain(ctx context.Context, tx *store.Tx, f host.Record) ([]client.HostItem, error) {
	drain, began := f.Settings.Drain.RequestedAt, time.Now()
	cached, _ := svc.strandedSearches.Load(f.ID)
	if last, ok := cached.(strandedSearch); ok && last.drain.Equal(drain) && began.Before(last.until) {
		return last.items, nil
	}
	svc.strandedSearches.Delete(f.ID)
	items, err := svc.strandedBy(ctx, tx, f, func(other host.Record) bool { return other.Settings.Drain.Requested() })
	if took := time.Since(began); err == nil && took > slowSearch {
		svc.strandedSearches.Store(f.ID, strandedSearch{items, drain, time.Now().Add(searchRestRatio * took)})
	}
	return items, err
}

// strandingError refuses the removal of a host that is the last home of some sandboxes.
func strandingError(id host.ID, stranded []client.HostItem) error {
	const maxNamed = 10
	var names []string
	for _, item := range stranded[:min(len(stranded), maxNamed)] {
		names = append(names, item.ID)
	}
	if more := len(stranded) - maxNamed; more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	return &fault.Error{
		Code: fault.StateConflict,
		Message: fmt.Sprintf("host %s is the only one that can resume these sandboxes, which are in the object store: %s",
			id, strings.Join(names, ", ")),
		Remedy: "add a host that suits them, or delete them; or stop the host's cubelet and use --force, " +
			"which keeps them in the store until such a host exists",
	}
}

// adviseHomeless tells which of the sandboxes that outlive their host cannot resume on any of the remaining hosts.
func (svc *Service) adviseHomeless(ctx context.Context, tx *store.Tx, kept []client.HostItem) error {
	var rows []sandbox.Sandbox
	var items []*client.HostItem
	for i, item := range kept {
		if item.Kind != client.HostItemSandbox {
			continue
		}
		s, err := sandboxdb.GetSandbox(ctx, tx, sandbox.ID(item.ID))
		if err != nil {
			return err
		}
		rows = append(rows, s)
		items = append(items, &kept[i])
	}
	found, err := svc.Homes.Of(ctx, tx, rows...)
	for i, home := range found {
		if home.When == scheduler.Never {
			items[i].Reason = strings.TrimPrefix(items[i].Reason+"; "+strandedReason(home.Cause), "; ")
		}
	}
	return err
}
