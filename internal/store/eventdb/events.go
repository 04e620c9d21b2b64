// Package eventdb stores events, webhooks and their deliveries.
//
// A change adds its event to a queue, in its own transaction and without a shared lock. MySQL commits
// those rows out of ID order, so their IDs cannot serve as cursors. Publish moves committed rows to the
// log, and numbers them there consecutively.
package eventdb

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"
	"uuid"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// Retention is how long events and delivery attempts are kept.
const Retention = 7 * 24 * time.Hour

// NoOwner owns the events that only operators see. It is no tenant's ID.
const NoOwner = "-"

const (
	maxReason  = 1024
	maxSubject = 255

	// MaxPageBytes ends a page early if a cursor can continue it.
	MaxPageBytes = 1 << 20
	// maxWholeBytes holds 100 events with the largest labels: a default page, and E2B's largest.
	maxWholeBytes = 16 << 20
)

// Event is a change of an object. Its JSON is stored.
type Event struct {
	Cursor `json:"-"` // set by Publish
	At     time.Time  `json:"-"`

	Owner   string            `json:"owner,omitempty"`
	Type    string            `json:"type"` // KIND.WHAT
	E2BType string            `json:"e2b_type,omitempty"`
	Subject string            `json:"subject"`
	From    string            `json:"from,omitempty"`
	Reason  string            `json:"reason,omitempty"`
	Detail  map[string]string `json:"detail,omitempty"`
	Labels  map[string]string `json:"labels,omitempty"`

	size int // of the stored JSON
}

// Kind returns the kind of the event's object.
func (e Event) Kind() string {
	kind, _, _ := strings.Cut(e.Type, ".")
	return kind
}

// Cursor is the position after an event. The random ID reveals a database that was restored and has
// used the number again. The zero value precedes the first event ever.
type Cursor struct {
	Seq int64
	ID  string
}

// Add queues an event. Call it after the write to the object's row, whose lock orders that object's events.
func Add(ctx context.Context, tx *store.Tx, e Event) error {
	e.Reason = fault.Clip(e.Reason, maxReason)
	if e.isUpdate() && e.hasLargeLabels() {
		e.omitLabels()
	}
	maps.DeleteFunc(e.Detail, func(_, value string) bool { return value == "" })
	body, err := json.Marshal(e)
	if err != nil {
		return err
	}
	return tx.InsertRow(ctx, store.ErrLostRace, `INSERT INTO event_queue (at_us, body) VALUES (?, ?)`, tx.Now.UnixMicro(), body)
}

// scanEvent reads seq, id, at_us and body.
func scanEvent(r store.Scanner) (Event, error) { return scanEventWith(r) }

func scanEventWith(r store.Scanner, more ...any) (e Event, _ error) {
	var at int64
	var body []byte
	if err := r.Scan(append([]any{&e.Seq, &e.ID, &at, &body}, more...)...); err != nil {
		return e, err
	}
	e.At, e.size = time.UnixMicro(at), len(body)
	err := json.Unmarshal(body, &e)
	return e, err
}

var errPageFull = errors.New("the page is full")

// collectPage reads rows until their events exceed a budget of bytes. cut reports that rows remain.
func collectPage[T any](ctx context.Context, tx *store.Tx, budget int, scan func(store.Scanner) (T, int, error), query string, args ...any) (list []T, cut bool, _ error) {
	_, err := store.Collect(ctx, tx, func(r store.Scanner) (none struct{}, _ error) {
		if cut = budget < 0; cut {
			return none, errPageFull
		}
		row, size, err := scan(r)
		list, budget = append(list, row), budget-size
		return none, err
	}, query, args...)
	if err := ignore.Error(err, errPageFull); err != nil {
		return nil, false, err
	}
	return list, cut, nil
}

const eventColumns = `e.seq, e.id, e.at_us, e.body`

// Queued reports whether any event awaits Publish.
func Queued(ctx context.Context, tx *store.Tx) (bool, error) {
	return tx.Row(ctx, `SELECT 1 FROM event_queue LIMIT 1`, nil, new(int))
}

// Publish moves up to limit events to the log, and returns how many. Concurrent calls collide on the
// next number, so numbers become visible in order. Runs name the operator's tenant by its ID, which
// Publish replaces with the owner that the master uses. It applies the tenants' budgets, so no change waits for one.
func Publish(ctx context.Context, tx *store.Tx, operator tenant.ID, limit int) (int, error) {
	head, err := Head(ctx, tx) // before the queue, so that an outdated queue implies a collision
	if err != nil {
		return 0, err
	}
	queued, err := store.Collect(ctx, tx, scanEvent, `SELECT id, '', at_us, body FROM event_queue ORDER BY id LIMIT ?`, limit)
	if err != nil || len(queued) == 0 {
		return 0, err
	}
	ids, rows, all := make([]any, len(queued)), make([][]any, 0, len(queued)), budgets{}
	for i, e := range queued {
		if e.Owner == string(operator) {
			e.Owner = tenant.OperatorOwner
		}
		ids[i] = e.Seq
		if keep, err := all.fit(ctx, tx, &e); err != nil {
			return 0, err
		} else if !keep {
			continue
		}
		body, err := json.Marshal(e)
		if err != nil {
			return 0, err
		}
		subject := e.Subject[:min(len(e.Subject), maxSubject)]
		rows = append(rows, []any{body, head.Seq + int64(len(rows)) + 1, uuid.New().String(), e.At.UnixMicro(), e.Owner, e.Kind(), e.Type, e.E2BType, []byte(subject)})
	}
	for batch := range store.Batches(rows, func(row []any) int { return len(row[0].([]byte)) }) {
		values := strings.Repeat(", ("+store.Placeholders(len(batch[0]))+")", len(batch))[1:]
		if err := tx.ExecAll(ctx, len(batch), `INSERT INTO event_log (body, seq, id, at_us, tenant_id, kind, type, e2b_type, subject) VALUES`+values, slices.Concat(batch...)...); err != nil {
			return 0, err
		}
	}
	if err := all.save(ctx, tx); err != nil {
		return 0, err
	}
	return len(ids), tx.DeleteByID(ctx, "event_queue", ids)
}

// Head returns the position after the newest event.
func Head(ctx context.Context, tx *store.Tx) (c Cursor, err error) {
	_, err = tx.Row(ctx, `SELECT seq, id FROM event_log ORDER BY seq DESC LIMIT 1`, nil, &c.Seq, &c.ID)
	return c, err
}

// Check returns fault.EventCursorExpired unless the log has all events after c.
func Check(ctx context.Context, tx *store.Tx, c Cursor) error {
	var first Cursor
	_, err := tx.Row(ctx, `SELECT seq, id FROM event_log WHERE seq >= ? ORDER BY seq LIMIT 1`, []any{c.Seq}, &first.Seq, &first.ID)
	switch {
	case err != nil, first == c, c.Seq == 0 && first.Seq == 1:
		return err
	case first.Seq > c.Seq:
		return fault.New(fault.EventCursorExpired, "the cursor is older than the retained events")
	}
	return fault.New(fault.EventCursorExpired, "the cursor is from another database, or from before this one was restored")
}

// Filter selects events. Zero fields are ignored.
type Filter struct {
	Owner   *string
	Types   []string // types, kinds or E2B's types
	Subject string
}

// Matches reports whether List would select e.
func (f Filter) Matches(e *Event) bool {
	return (f.Owner == nil || *f.Owner == e.Owner) && (f.Subject == "" || f.Subject == e.Subject) &&
		(len(f.Types) == 0 || slices.ContainsFunc(f.Types, func(t string) bool { return t == e.Type || t == e.E2BType || t == e.Kind() }))
}

func (f Filter) where() (w store.Where) {
	if f.Owner != nil {
		w.And("e.tenant_id = ?", *f.Owner)
	}
	w.AndIf(f.Subject != "", "e.subject = ?", []byte(f.Subject))
	in, args := store.In(store.Strings(f.Types))
	w.AndIf(len(f.Types) > 0, "(e.type"+in+" OR e.e2b_type"+in+" OR e.kind"+in+")", slices.Repeat(args, 3)...)
	return w
}

// Page is a part of the log.
type Page struct {
	After         int64
	NewestFirst   bool
	Offset, Limit int
	Whole         bool // fail instead of ending early, which would look like the end of the log; NewestFirst needs it
}

// List returns a page of events, and the position from which newer ones follow. tx must be a View.
func List(ctx context.Context, tx *store.Tx, f Filter, p Page) ([]Event, Cursor, error) {
	w, order := f.where(), "e.seq"
	if w.And("e.seq > ?", p.After); p.NewestFirst {
		order += " DESC"
	}
	budget := MaxPageBytes
	if p.Whole {
		budget = maxWholeBytes
	}
	list, cut, err := collectPage(ctx, tx, budget, func(r store.Scanner) (Event, int, error) {
		e, err := scanEvent(r)
		return e, e.size, err
	}, `SELECT `+eventColumns+` FROM event_log e`+w.SQL()+` ORDER BY `+order+` LIMIT ? OFFSET ?`, append(w.Args, p.Limit, p.Offset)...)
	if err != nil {
		return nil, Cursor{}, err
	}
	if cut && p.Whole {
		return nil, Cursor{}, fault.New(fault.InvalidInput, "limit %d: these events exceed %d MiB; ask for at most %d", p.Limit, budget>>20, len(list))
	}
	if cut || len(list) == p.Limit && !p.NewestFirst {
		return list, list[len(list)-1].Cursor, nil
	}
	head, err := Head(ctx, tx)
	return list, head, err
}

// Prune deletes up to limit events from before a time, with their deliveries, and returns how many. The
// newest expired event stays, so that its cursor remains valid and numbering continues.
func Prune(ctx context.Context, tx *store.Tx, before time.Time, limit int) (int64, error) {
	var keep int64
	const oldest = `(SELECT seq, at_us FROM event_log ORDER BY seq LIMIT ?) oldest`
	if _, err := tx.Row(ctx, `SELECT COALESCE(MIN(CASE WHEN at_us >= ? THEN seq END) - 1, MAX(seq), 0) FROM `+oldest, []any{before.UnixMicro(), limit + 1}, &keep); err != nil {
		return 0, err
	}
	if found, err := tx.Row(ctx, `SELECT 1 FROM event_log WHERE seq < ? LIMIT 1`, []any{keep}, new(int)); !found {
		return 0, err
	}
	if err := dropDeliveries(ctx, tx, keep); err != nil {
		return 0, err
	}
	return tx.Exec(ctx, `DELETE FROM event_log WHERE seq < ?`, keep)
}

// PruneUnpublished deletes up to limit expired events from the queue of a database that no master uses.
func PruneUnpublished(ctx context.Context, tx *store.Tx, limit int) error {
	if head, err := Head(ctx, tx); err != nil || head.Seq > 0 {
		return err
	}
	ids, err := store.Collect(ctx, tx, store.ScanValue[any], `SELECT id FROM (SELECT id, at_us FROM event_queue ORDER BY id LIMIT ?) oldest WHERE at_us < ?`, limit, tx.Now.Add(-Retention).UnixMicro())
	if err != nil || len(ids) == 0 {
		return err
	}
	return tx.DeleteByID(ctx, "event_queue", ids)
}
