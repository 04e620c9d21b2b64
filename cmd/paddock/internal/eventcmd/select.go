package eventcmd

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	maxPage   = 1000
	maxOffset = 1_000_000 // the master's limits
)

// plainTypes replaces a pattern such as sandbox.* by its kind, which means the same.
func plainTypes(types []string) {
	for i := range types {
		types[i] = strings.TrimSuffix(types[i], ".*")
	}
}

// findSubject returns the ID under which the events of the named object are kept. Events outlive
// their object, so a name that has some needs no lookup.
func findSubject(ctx context.Context, a *cli.App, api *client.Client, name string) (string, error) {
	if name == "" {
		return "", nil
	}
	if list, _, err := api.ListEvents(ctx, client.EventQuery{Subject: name, Limit: 1}); err != nil || len(list) > 0 {
		return name, err
	}
	matches, err := api.Lookup(ctx, name)
	var ids []string
	for _, m := range matches {
		if m.Kind == "sandbox" || m.Kind == "template" {
			ids = append(ids, m.ID)
		}
	}
	if len(ids) > 1 {
		return "", &fault.Error{Code: fault.InvalidInput, Message: "several objects have this name", Remedy: "pass one of their IDs: " + strings.Join(ids, ", ")}
	}
	if len(ids) == 1 {
		return ids[0], nil
	}
	if err == nil && len(matches) == 0 {
		a.Warnf("no event is about %q; pass the ID of a sandbox, template, job, host or run, a live sandbox's name, or a template's alias", name)
	}
	return name, err
}

// listEvents returns events in the order in which they happened, and the cursor after them. since may be zero.
func listEvents(ctx context.Context, api *client.Client, q client.EventQuery, since time.Time) ([]client.Event, string, error) {
	if !since.IsZero() {
		return listSince(ctx, api, q, since)
	}
	list, cursor, err := api.ListEvents(ctx, q)
	if q.After == "" {
		slices.Reverse(list)
	}
	return list, cursor, err
}

// listSince returns the events from a time on, oldest first, and the cursor after them. A q.Limit of 0 means all.
//
// The API has no filter by time. So it looks back in growing steps for an event that is too old, and reads on from there.
func listSince(ctx context.Context, api *client.Client, q client.EventQuery, since time.Time) (list []client.Event, cursor string, _ error) {
	tooOld := func(e client.Event) bool {
		at, err := time.Parse(time.RFC3339Nano, e.At)
		return err == nil && at.Before(since)
	}
	list, probe := []client.Event{}, q
	probe.Limit = 1
	page, cursor, err := api.ListEvents(ctx, probe)
	if err != nil || len(page) == 0 || tooOld(page[0]) {
		return list, cursor, err
	}
	newest := page[0].Sequence
	for step := 64; !probe.OldestFirst && (len(page) == 0 || !tooOld(page[0])); step *= 2 {
		if probe.Offset = step; len(page) == 0 || step > maxOffset {
			probe.Offset, probe.OldestFirst = 0, true
		}
		if page, cursor, err = api.ListEvents(ctx, probe); err != nil {
			return nil, "", err
		}
	}
	limit := q.Limit
	for q.Limit = maxPage; len(page) > 0; {
		for _, e := range page {
			if !tooOld(e) {
				list = append(list, e)
			}
			if q.After = e.Cursor; e.Sequence >= newest || limit > 0 && len(list) == limit {
				return list, e.Cursor, nil
			}
		}
		if page, cursor, err = api.ListEvents(ctx, q); err != nil {
			return nil, "", err
		}
	}
	return list, cursor, nil
}
