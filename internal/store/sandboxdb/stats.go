package sandboxdb

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
)

// StateTotal sums the sandboxes in one state. As in a quota, paused ones use no CPU or memory.
type StateTotal struct {
	Unconfirmed bool // see ReleaseQuota
	State       sandbox.State
	QuotaUsage
}

// ownRows returns the table and the first conditions of a query, for the caller's rows in some states.
func ownRows(ctx context.Context, tx *store.Tx, states string) (string, []any) {
	w := Owners{}.where(ctx, "tenant")
	index := "sandbox_created"
	if !w.Empty() {
		index = "sandbox_tenant"
	}
	w.And("state IN " + states)
	return `sandbox` + tx.ByIndex(index) + w.SQL(), w.Args
}

// TotalsByState sums the caller's sandboxes that have not terminated. A state may have several totals.
func TotalsByState(ctx context.Context, tx *store.Tx) (totals []StateTotal, _ error) {
	counts, err := countersOf(ctx, tx, Owners{})
	for c, a := range counts {
		if state, suffix := parseCounter(c.Name); isLive(state) {
			totals = append(totals, StateTotal{
				suffix == unconfirmedSuffix, state, QuotaUsage{a.Objects, a.MilliCPU, a.MemBytes, a.DiskBytes, a.GPUs},
			})
		}
	}
	return totals, err
}

// FailureReasons are the prefixes of the reasons with which a create fails.
type FailureReasons []string

func (reasons FailureReasons) where() (string, []any) {
	var terms []string
	var args []any
	for _, prefix := range reasons {
		terms = append(terms, "INSTR(reason, ?) = 1")
		args = append(args, []byte(prefix))
	}
	return "(create_took_us = 0 AND (" + strings.Join(terms, " OR ") + "))", args
}

// CreateCount counts the creates that started in one step of time and had the same outcome.
type CreateCount struct {
	Step   time.Time     // its start, a multiple of the step since 1970
	Took   time.Duration // rounded up to milliseconds; 0 unless the create succeeded
	Failed bool
	Count  int64
}

// CountCreates groups the caller's sandboxes that were created since a time.
func CountCreates(ctx context.Context, tx *store.Tx, since time.Time, step time.Duration, reasons FailureReasons) ([]CreateCount, error) {
	failed, args := reasons.where()
	from, more := ownRows(ctx, tx, allStates)
	return store.Collect(ctx, tx, func(r store.Scanner) (c CreateCount, err error) {
		var start, took int64
		err = r.Scan(&start, &took, &c.Failed, &c.Count)
		c.Step = time.UnixMicro(start)
		c.Took = time.Duration(took) * time.Microsecond
		return c, err
	}, `SELECT created_us - created_us % `+strconv.FormatInt(step.Microseconds(), 10)+
		`, create_took_us + 999 - (create_took_us + 999) % 1000, `+failed+`, COUNT(*)
		FROM `+from+` AND created_us >= ? GROUP BY 1, 2, 3`, append(append(args, more...), since.UnixMicro())...)
}

// FailedCreates returns the newest of the caller's sandboxes whose create started since a time and failed.
func FailedCreates(ctx context.Context, tx *store.Tx, since time.Time, reasons FailureReasons, limit int) ([]sandbox.Sandbox, error) {
	from, args := ownRows(ctx, tx, stateList(func(s sandbox.State) bool { return s == sandbox.Terminating || s == sandbox.Terminated }))
	failed, more := reasons.where()
	return store.Collect(ctx, tx, scanSandbox,
		`SELECT `+sandboxColumns+` FROM `+from+` AND `+failed+` AND created_us >= ? ORDER BY created_us DESC, id DESC LIMIT ?`,
		append(append(args, more...), since.UnixMicro(), limit)...)
}
