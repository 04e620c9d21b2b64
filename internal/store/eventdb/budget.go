package eventdb

import (
	"context"
	"encoding/json"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/internal/store"
)

// ReasonTimeoutSet is the reason of a timeout call's event.
const ReasonTimeoutSet = "timeout set"

// A tenant has a budget of bytes for each purpose, so that an excess of one does not cost it the others.
// The rest of a state's event needs none.
const (
	forLabels   = "labels"   // beyond maxSmallLabels
	forUpdates  = "updates"  // the events of changed settings and sizes
	forTimeouts = "timeouts" // the events of timeout calls
	forAttempts = "attempts" // the successes in the delivery log
	forFailures = "failures" // its other attempts
)

const (
	budgetBurst    = 64 << 20
	budgetPerDay   = 256 << 20
	timeoutsPerDay = 1 << 30 // clients keep sandboxes alive with timeout calls

	maxSmallLabels = 1024 // bytes of JSON
	rowBytes       = 200  // a row's other columns and its indexes
)

// budget is a token bucket.
type budget struct {
	purpose string
	fullUS  int64 // when it will have refilled
	omitted int64 // updates since the last that was kept
}

// take spends n bytes, if the budget has them.
func (b *budget) take(now time.Time, n int) bool {
	byteTime := 24 * time.Hour / budgetPerDay // in which it regains one byte
	if b.purpose == forTimeouts {
		byteTime = 24 * time.Hour / timeoutsPerDay
	}
	full := max(b.fullUS, now.UnixMicro()) + (time.Duration(n) * byteTime).Microseconds()
	if full > now.Add(budgetBurst*byteTime).UnixMicro() {
		return false
	}
	b.fullUS = full
	return true
}

type budgetKey struct{ owner, purpose string }

// budgets holds the budgets that one transaction uses.
type budgets map[budgetKey]*budget

func (all budgets) open(ctx context.Context, tx *store.Tx, owner, purpose string) (b *budget, err error) {
	key := budgetKey{owner, purpose}
	if b = all[key]; b == nil {
		b = &budget{purpose: purpose}
		all[key] = b
		_, err = tx.Row(ctx, `SELECT full_us, omitted FROM event_budget WHERE tenant_id = ? AND purpose = ?`+tx.ForUpdate(), []any{owner, purpose}, &b.fullUS, &b.omitted)
	}
	return b, err
}

func (all budgets) save(ctx context.Context, tx *store.Tx) error {
	for key, b := range all {
		if _, err := tx.Exec(ctx, `REPLACE INTO event_budget (tenant_id, purpose, full_us, omitted) VALUES (?, ?, ?, ?)`, key.owner, key.purpose, b.fullUS, b.omitted); err != nil {
			return err
		}
	}
	return nil
}

// fit charges a queued event to its tenant. It removes the labels that do not fit, and reports whether to keep the event.
func (all budgets) fit(ctx context.Context, tx *store.Tx, e *Event) (keep bool, _ error) {
	if e.isUpdate() {
		purpose := forUpdates
		if e.Reason == ReasonTimeoutSet {
			purpose = forTimeouts
		}
		b, err := all.open(ctx, tx, e.Owner, purpose)
		if keep = b.take(tx.Now, rowBytes+e.size); !keep {
			b.omitted++
		} else if b.omitted > 0 {
			e.setDetail("updates_omitted", strconv.FormatInt(b.omitted, 10))
			b.omitted = 0
		}
		return keep, err
	}
	if e.size <= maxSmallLabels || !e.hasLargeLabels() {
		return true, nil
	}
	b, err := all.open(ctx, tx, e.Owner, forLabels)
	if !b.take(tx.Now, e.size-maxSmallLabels) {
		e.omitLabels()
	}
	return true, err
}

// isUpdate reports whether e is the event of a call that changes no state, and that clients can repeat at will.
// A sandbox.updated that tells of a new phase or host has another E2BType, or none, and is always kept.
func (e *Event) isUpdate() bool { return e.E2BType == "sandbox.lifecycle.updated" }

func (e *Event) hasLargeLabels() bool {
	text, _ := json.Marshal(e.Labels) // strings always encode
	return len(text) > maxSmallLabels
}

func (e *Event) omitLabels() {
	e.Labels = nil
	e.setDetail("labels_omitted", "true")
}

func (e *Event) setDetail(name, value string) {
	if e.Detail == nil {
		e.Detail = map[string]string{}
	}
	e.Detail[name] = value
}
