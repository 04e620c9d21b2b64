package e2b

import (
	"cmp"
	"math"
	"net/http"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// sandboxEvent is roleapi.E2BEvent as the lists spell it.
type sandboxEvent struct {
	ID          string         `json:"id"`
	Version     string         `json:"version"`
	Type        string         `json:"type"`
	Timestamp   string         `json:"timestamp"`
	Data        map[string]any `json:"eventData"`
	SandboxID   string         `json:"sandboxId"`
	ExecutionID string         `json:"sandboxExecutionId"`
	TemplateID  string         `json:"sandboxTemplateId"`
	BuildID     string         `json:"sandboxBuildId"`
	TeamID      string         `json:"sandboxTeamId"`
}

func checkEventTypes(types []string) error {
	for _, name := range types {
		if !roleapi.IsE2BEventType(name) {
			return fault.New(fault.InvalidInput, "event type %.64q: must be one of %s", name, strings.Join(roleapi.E2BEventTypes, ", "))
		}
	}
	return nil
}

// queryList returns the values of a parameter that is repeated or has commas.
func (c *call) queryList(name string) []string {
	return strings.FieldsFunc(strings.Join(c.r.URL.Query()[name], ","), func(r rune) bool { return r == ',' })
}

func (c *call) orderAsc() (bool, error) {
	ascending, err := strconv.ParseBool(cmp.Or(c.query("orderAsc"), "false"))
	if err != nil {
		return false, fault.New(fault.InvalidInput, "orderAsc: must be true or false")
	}
	return ascending, nil
}

func (c *call) listEvents() error {
	limit, errLimit := c.number("limit", 10, 1, maxPage)
	offset, errOffset := c.number("offset", 0, 0, math.MaxInt32)
	ascending, errOrder := c.orderAsc()
	q := client.EventQuery{Types: c.queryList("types"), Subject: c.r.PathValue("sandbox"), Limit: int(limit), Offset: int(offset), OldestFirst: ascending}
	if err := cmp.Or(errLimit, errOffset, errOrder, checkEventTypes(q.Types)); err != nil {
		return err
	}
	if len(q.Types) == 0 {
		q.Types = roleapi.E2BEventTypes
	}
	list, _, err := c.api.ListEvents(c.ctx, q)
	if err != nil {
		return err
	}
	page := make([]sandboxEvent, len(list))
	for i, e := range list {
		page[i] = sandboxEvent(roleapi.E2BEventOf(e))
	}
	return c.reply(http.StatusOK, page)
}
