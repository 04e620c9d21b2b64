package e2b

import (
	"cmp"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

// list responds with one page, which the master filters and orders.
func (c *call) list() error {
	q, err := c.listQuery()
	if err != nil {
		return err
	}
	if given := c.query("template"); given != "" {
		name, err := parseName(given)
		if err != nil || !name.canBeTemplate() { // such a name matches no template
			return c.replyEmpty()
		}
		if q.TemplateID, err = c.resolve(name); err != nil {
			return err
		}
	}
	page, next, err := c.fullPage(q)
	if err != nil {
		return err
	}
	list, err := c.listed(page)
	if err != nil {
		return err
	}
	return c.replyPage(list, next)
}

// localFilter returns a test for the sandboxes that the master cannot leave out: helpers, and those
// that lack a label with = in its key. It removes such labels from the map.
func localFilter(labels map[string]string) (omit func(client.Sandbox) bool) {
	all := maps.Clone(labels)
	maps.DeleteFunc(labels, func(key, _ string) bool { return strings.Contains(key, "=") })
	return func(s client.Sandbox) bool {
		for key, want := range all {
			if value, ok := s.Labels[key]; !ok || value != want {
				return true
			}
		}
		return isHelper(s)
	}
}

// fullPage returns a page that is full unless it is the last.
func (c *call) fullPage(q client.SandboxQuery) (list []client.Sandbox, next string, _ error) {
	omit := localFilter(q.Labels)
	for {
		page, err := c.api.ListSandboxesPage(c.ctx, q)
		if err != nil {
			return nil, "", err
		}
		kept := slices.DeleteFunc(page.Data, omit)
		list, q.Limit, q.Cursor = append(list, kept...), q.Limit-len(kept), page.Next
		if q.Limit <= 0 || q.Cursor == "" {
			return list, q.Cursor, nil
		}
	}
}

// replyEmpty responds to a query that cannot match any sandbox.
func (c *call) replyEmpty() error {
	if err := c.authenticate(); err != nil {
		return err
	}
	return c.replyPage([]struct{}{}, "")
}

func (c *call) listQuery() (q client.SandboxQuery, err error) {
	limit, err := c.number("limit", maxPage, 1, maxPage)
	if err != nil {
		return q, err
	}
	q.Limit, q.Cursor, q.IdleAsRunning = int(limit), c.query("nextToken"), true
	for state := range strings.SplitSeq(cmp.Or(strings.Join(c.r.URL.Query()["state"], ","), "running,paused"), ",") {
		if statuses[state] == nil {
			return q, fault.New(fault.InvalidInput, "state %.32q: must be running or paused", state)
		}
		q.States = append(q.States, statuses[state]...)
	}
	order := cmp.Or(c.query("order"), "desc")
	if q.OldestFirst = order == "asc"; !q.OldestFirst && order != "desc" {
		return q, fault.New(fault.InvalidInput, "order %.32q: must be asc or desc", order)
	}
	if given := c.query("startedAfter"); given != "" {
		if q.CreatedSince, err = time.Parse(time.RFC3339Nano, given); err != nil {
			return q, fault.New(fault.InvalidInput, "startedAfter %.64q: must be an RFC 3339 time", given)
		}
	}
	q.Labels, err = parseMetadata(c.query("metadata"))
	return q, err
}

// parseMetadata reads a query string whose keys and values the SDKs have escaped once more.
func parseMetadata(given string) (map[string]string, error) {
	pairs, err := url.ParseQuery(given)
	if err != nil {
		return nil, fault.New(fault.InvalidInput, "metadata %.64q: must be a query string, such as user=abc&app=prod", given)
	}
	unescape := func(s string) string {
		if plain, err := url.PathUnescape(s); err == nil {
			return plain
		}
		return s
	}
	labels := make(map[string]string, len(pairs))
	for key, values := range pairs {
		key = unescape(key)
		if _, twice := labels[key]; twice || len(values) > 1 { // Two spellings can be the same key.
			return nil, fault.New(fault.InvalidInput, "metadata key %.64q: a filter cannot repeat a key", key)
		}
		labels[key] = unescape(values[0])
	}
	return labels, nil
}

// listRunning serves the original list route, which is not paginated.
func (c *call) listRunning() error {
	labels, err := parseMetadata(c.query("metadata"))
	if err != nil {
		return err
	}
	omit := localFilter(labels)
	all, err := c.api.ListSandboxes(c.ctx, client.SandboxQuery{States: statuses[stateRunning], IdleAsRunning: true, Labels: labels})
	if err != nil {
		return err
	}
	list, err := c.listed(slices.DeleteFunc(all, omit))
	if err != nil {
		return err
	}
	return c.reply(http.StatusOK, list)
}

func (c *call) listed(sandboxes []client.Sandbox) ([]listedSandbox, error) {
	list, aliases := make([]listedSandbox, len(sandboxes)), map[string]string{}
	for i, s := range sandboxes {
		alias, known := aliases[s.TemplateID]
		if !known {
			var err error
			if alias, err = c.aliasOf(s.TemplateID); err != nil {
				return nil, err
			}
			aliases[s.TemplateID] = alias
		}
		list[i] = listedOf(&s, alias)
	}
	return list, nil
}
