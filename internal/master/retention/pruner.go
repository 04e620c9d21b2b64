// Package retention deletes rows that are older than their retention period, and sums up past usage.
package retention

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/eventdb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
)

const (
	jobLogRetention = 30 * 24 * time.Hour
	usageRetention  = 400 * 24 * time.Hour

	batchSize = 500 // rows of one transaction
	// logRescan is how often the lines of job logs that were kept are examined again.
	logRescan = 24 * time.Hour
)

// Pruner deletes expired rows and reports the size of the outbox.
type Pruner struct {
	DB                  *masterdb.DB
	Log                 *slog.Logger
	Interval            time.Duration // between rounds
	AuditRetention      time.Duration
	TerminatedRetention time.Duration // of the rows of terminated sandboxes and deleted snapshots
	FailedRetention     time.Duration // of failed jobs without a template, and of dead outbox messages

	outboxMessages *prometheus.GaugeVec
	logsPruned     time.Time // the lines before it have been examined
	logsRescanned  time.Time
}

// New returns a Pruner and registers its metrics.
func New(db *masterdb.DB, log *slog.Logger, metrics prometheus.Registerer, interval, auditRetention time.Duration) *Pruner {
	pr := &Pruner{
		DB:                  db,
		Log:                 log,
		Interval:            interval,
		AuditRetention:      auditRetention,
		TerminatedRetention: 24 * time.Hour,
		FailedRetention:     7 * 24 * time.Hour,
		outboxMessages:      prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "paddock_outbox_messages", Help: "Number of waiting and dead outbox messages at this master's last sweep."}, []string{"state"}),
	}
	metrics.MustRegister(pr.outboxMessages)
	return pr
}

// Run prunes until ctx ends. A round lasts until nothing is left, so only the database limits its rate.
func (pr *Pruner) Run(ctx context.Context) {
	for {
		if _, err := pr.DB.WithLock(ctx, "paddock_master_forget", 0, pr.prune); err != nil && ctx.Err() == nil {
			pr.Log.WarnContext(ctx, "failed to prune old rows; will retry", logs.Err(err))
		}
		if backoff.Sleep(ctx, pr.Interval) != nil {
			return
		}
	}
}

// batch does one transaction's share of some work, and reports whether more is left.
type batch func(context.Context, *store.Tx) (more bool, _ error)

// olderThan returns the batch of a function that deletes up to limit rows from before a time.
func olderThan[N int | int64](retention time.Duration, prune func(ctx context.Context, tx *store.Tx, before time.Time, limit int) (N, error)) batch {
	return func(ctx context.Context, tx *store.Tx) (bool, error) {
		n, err := prune(ctx, tx, tx.Now.Add(-retention), batchSize)
		return n >= batchSize, err
	}
}

// prune gives the tables turns, so that a long backlog in one does not delay the others.
func (pr *Pruner) prune(ctx context.Context) error {
	if time.Since(pr.logsRescanned) > logRescan {
		pr.logsPruned, pr.logsRescanned = time.Time{}, time.Now()
	}
	var logsPruned time.Time
	left := []batch{
		olderThan(pr.TerminatedRetention, sandboxdb.PruneSandboxes),
		olderThan(usageRetention, sandboxdb.PruneUsage),
		olderThan(pr.FailedRetention, templatedb.PruneFailedJobs),
		olderThan(pr.AuditRetention, templatedb.PruneAudit),
		olderThan(eventdb.Retention, eventdb.Prune),
		olderThan(jobLogRetention, func(ctx context.Context, tx *store.Tx, before time.Time, limit int) (int, error) {
			logsPruned = before
			return templatedb.PruneLog(ctx, tx, pr.logsPruned, before, limit)
		}),
		olderThan(pr.FailedRetention, func(ctx context.Context, tx *store.Tx, before time.Time, limit int) (int64, error) {
			return tx.PruneDeadLetters(ctx, before, limit)
		}),
		func(ctx context.Context, tx *store.Tx) (bool, error) {
			n, err := tx.PruneSubmissions(ctx, batchSize)
			return n >= batchSize, err
		},
		func(ctx context.Context, tx *store.Tx) (bool, error) {
			return sandboxdb.SumUsage(ctx, tx, tx.Now.Add(-usageRetention), 4*batchSize)
		},
	}
	errs := []error{pr.countOutbox(ctx)}
	for len(left) > 0 {
		left = slices.DeleteFunc(left, func(do batch) bool {
			var more bool
			err := pr.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
				more, err = do(ctx, tx)
				return err
			})
			if err != nil && !slices.ContainsFunc(errs, func(e error) bool { return e != nil && e.Error() == err.Error() }) {
				errs = append(errs, err)
			}
			return err != nil || !more
		})
	}
	err := errors.Join(errs...)
	if err == nil {
		pr.logsPruned = logsPruned
	}
	return err
}

func (pr *Pruner) countOutbox(ctx context.Context) error {
	return pr.DB.View(ctx, func(tx *store.Tx) error {
		waiting, dead, err := tx.OutboxLen(ctx)
		if err == nil {
			pr.outboxMessages.WithLabelValues("waiting").Set(float64(waiting))
			pr.outboxMessages.WithLabelValues("dead").Set(float64(dead))
		}
		return err
	})
}
