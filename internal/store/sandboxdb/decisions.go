package sandboxdb

import (
	"context"
	"errors"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// DecisionKind is the outcome of a scheduling decision. Its values are stored.
type DecisionKind string

// Decision outcomes.
const (
	DecisionPlaced  DecisionKind = "placed"
	DecisionRefused DecisionKind = "refused" // no host was eligible
)

// Decision is one scheduling attempt. It is retained as long as its sandbox's row. Body is opaque to this
// package.
type Decision struct {
	SandboxID sandbox.ID
	Attempt   int // starts at 1
	At        time.Time
	Kind      DecisionKind
	HostID    host.ID // empty if no host was chosen
	Body      []byte
}

const decisionColumns = `d.sandbox_id, d.attempt, d.at_us, d.kind, d.host_id, d.body`

var errDuplicateDecision = errors.New("the decision is already stored")

// AddDecision stores d, unless its attempt already has a decision.
func AddDecision(ctx context.Context, tx *store.Tx, d Decision) error {
	err := tx.InsertRow(ctx, errDuplicateDecision,
		`INSERT INTO decision (sandbox_id, attempt, at_us, kind, host_id, body) VALUES (?, ?, ?, ?, ?, ?)`,
		string(d.SandboxID), d.Attempt, d.At.UnixMicro(), string(d.Kind), []byte(d.HostID), d.Body)
	return ignore.Error(err, errDuplicateDecision)
}

func scanDecision(r store.Scanner) (d Decision, err error) {
	var at int64
	err = r.Scan(&d.SandboxID, &d.Attempt, &at, &d.Kind, &d.HostID, &d.Body)
	d.At = time.UnixMicro(at)
	return d, err
}

// ListDecisions returns a sandbox's decisions in the order of their attempts.
func ListDecisions(ctx context.Context, tx *store.Tx, id sandbox.ID) ([]Decision, error) {
	return store.Collect(ctx, tx, scanDecision,
		`SELECT `+decisionColumns+` FROM decision d WHERE d.sandbox_id = ? ORDER BY d.attempt`, string(id))
}

// CreateRecord is a sandbox's first decision together with its outcome.
type CreateRecord struct {
	Decision
	Ran   bool      // the sandbox started
	Ended time.Time // zero if it has not ended
}

// CreateCursor is a position in ListCreates. The zero value is the start.
type CreateCursor struct {
	At time.Time
	ID sandbox.ID
}

// ListCreates returns up to limit creates after a cursor, ordered by the time of their first decision.
func ListCreates(ctx context.Context, tx *store.Tx, after CreateCursor, limit int) ([]CreateRecord, error) {
	at := int64(0)
	if !after.At.IsZero() {
		at = after.At.UnixMicro()
	}
	return store.Collect(ctx, tx, func(r store.Scanner) (a CreateRecord, err error) {
		var at, changed int64
		var state sandbox.State
		var ip string
		if err := r.Scan(&a.SandboxID, &a.Attempt, &at, &a.Kind, &a.HostID, &a.Body, &state, &changed, &ip); err != nil {
			return a, err
		}
		// A sandbox gets its address when the host starts it.
		a.At = time.UnixMicro(at)
		a.Ran = ip != ""
		if state == sandbox.Terminating || state == sandbox.Terminated {
			a.Ended = time.UnixMicro(changed)
		}
		return a, nil
	}, `SELECT `+decisionColumns+`, s.state, s.changed_us, s.ip FROM decision d JOIN sandbox s ON s.id = d.sandbox_id
		WHERE d.attempt = 1 AND (d.at_us > ? OR (d.at_us = ? AND d.sandbox_id > ?)) ORDER BY d.at_us, d.sandbox_id LIMIT ?`,
		at, at, string(after.ID), limit)
}
