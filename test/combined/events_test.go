package combined

import (
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
)

// eventLog replays the events of sandboxes. They are in the order of their transactions, so the replay
// sees a quota that was exceeded for only a moment.
type eventLog struct {
	cursor    string
	sandboxes map[string]*timeline
	snapshots []string // all that a caller was told of
}

type timeline struct {
	tenant, state string
	idlePause     bool
	units         int64
	grown         time.Time // when a resize had added a unit
	events        []client.Event
}

func (w *world) followEvents() {
	_, cursor, err := w.operator.ListEvents(w.ctx, client.EventQuery{Limit: 1})
	w.check(err)
	w.events = eventLog{cursor: cursor, sandboxes: map[string]*timeline{}}
}

func (w *world) timeline(id string) *timeline {
	if w.events.sandboxes[id] == nil {
		s := w.show(&sandbox{id: id})
		w.events.sandboxes[id] = &timeline{tenant: s.Tenant, units: s.MemBytes / unitBytes, idlePause: s.IdlePauseMS > 0}
	}
	return w.events.sandboxes[id]
}

func (w *world) readEvents() {
	page, _, err := w.operator.ListEvents(w.ctx, client.EventQuery{Types: []string{"sandbox"}, After: w.events.cursor, Limit: 1000})
	w.check(err)
	for _, e := range page {
		w.events.cursor = e.Cursor
		w.logf("    event %s %s on %s: %s", e.Subject, e.Type, e.Detail["host_id"], e.Reason)
		line := w.timeline(e.Subject)
		line.events = append(line.events, e)
		switch word, from := strings.TrimPrefix(e.Type, "sandbox."), line.state; word {
		case "updated", "incident":
		case "snapshotted":
			w.check(unless(slices.Contains(w.events.snapshots, e.Detail["snapshot_id"]), "an event of %s names a snapshot that no caller got", e.Subject))
		default:
			line.state = word
			w.check(unless(e.From == from || from == "", "%s became %s from %s, but was last %s", e.Subject, word, e.From, from))
			impossible := e.Reason == "" || e.Reason == "idle" && !line.idlePause || e.Reason == "drain" && !w.draining
			w.check(unless(!impossible, "%s became %s with the reason %q", e.Subject, word, e.Reason))
			w.checkQuota(e)
		}
	}
}

func (w *world) checkQuota(e client.Event) {
	if e.Tenant == "default" { // It has no quota, and owns the sandboxes of the operator's builds.
		return
	}
	at, err := time.Parse(time.RFC3339, e.At)
	w.check(err)
	var count, units int64
	var active []string
	for id, line := range w.events.sandboxes {
		if line.tenant != e.Tenant || slices.Contains([]string{"", "terminating", "terminated"}, line.state) {
			continue
		}
		if count++; line.state == "paused" {
			continue
		}
		if units, active = units+line.units, append(active, id); !line.grown.IsZero() && at.After(line.grown) {
			units++
		}
	}
	w.check(unless(count <= quota.Sandboxes && units <= quotaUnits, "%s exceeds its quota with %d sandboxes, and %d units in %s", e.Tenant, count, units, active))
}

func (l *eventLog) match(s client.Sandbox) error {
	line := l.sandboxes[s.SandboxID]
	return unless(line != nil && strings.EqualFold(line.state, s.Status), "no event says that %s is %s", s.SandboxID, s.Status)
}

// expectEvent returns a function that waits for an event which follows this call.
func (w *world) expectEvent(s *sandbox, word, reason string) (wait func()) {
	w.readEvents()
	line := w.timeline(s.id)
	seen := len(line.events)
	return func() {
		if w.draining { // the drain may have made the change first
			return
		}
		w.await("an event", func() error {
			w.readEvents()
			return unless(slices.ContainsFunc(line.events[seen:], func(e client.Event) bool {
				return e.Type == "sandbox."+word && strings.HasPrefix(e.Reason, reason)
			}), "%s has no sandbox.%s with the reason %q", s.id, word, reason)
		})
	}
}
