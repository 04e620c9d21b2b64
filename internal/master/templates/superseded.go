package templates

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/masterdb"
	"github.com/paddock-dev/paddock/internal/master/sweep"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const supersededLock = "paddock_master_superseded"

// SupersededPruner deletes the templates that lost their last name to another one more than Retention ago.
// It only starts each delete, and the Cleaner's sweep finishes it.
type SupersededPruner struct {
	DB        *masterdb.DB
	Log       *slog.Logger
	Retention time.Duration // 0: forever
	Started   time.Time     // of this master

	after template.ID // where the next sweep continues, so that templates in use do not hide others
}

func (pr *SupersededPruner) SweepSteps() []sweep.Step {
	if pr.Retention == 0 {
		return nil
	}
	return []sweep.Step{{Lock: supersededLock, Run: pr.sweep}}
}

func (pr *SupersededPruner) sweep(ctx context.Context) error {
	var cutoff time.Time
	ids, err := store.Read(ctx, pr.DB, func(tx *store.Tx) (_ []template.ID, err error) {
		if cutoff, err = retentionCutoff(ctx, tx, pr.Started, pr.Retention); err != nil {
			return nil, ignore.Error(err, fault.DeletionSuspended)
		}
		return templatedb.Superseded(ctx, tx, cutoff, pr.after, sweep.BatchSize)
	})
	if pr.after = ""; len(ids) == sweep.BatchSize {
		pr.after = ids[len(ids)-1]
	}
	errs := []error{err}
	for _, id := range ids {
		if err := pr.delete(audit.AsComponent(ctx, collectorActor), id, cutoff); !errors.Is(err, fault.TemplateInUse) && !errors.Is(err, fault.AttemptInProgress) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func (pr *SupersededPruner) delete(ctx context.Context, id template.ID, cutoff time.Time) error {
	var due bool
	err := pr.DB.UpdateWithRetry(ctx, func(tx *store.Tx) (err error) {
		if due, err = templatedb.LockSuperseded(ctx, tx, cutoff, id); err != nil || !due {
			return err
		}
		return new(deletion).apply(ctx, tx, client.TemplateDeleteRequest{TemplateID: string(id)})
	})
	if err == nil && due {
		pr.Log.InfoContext(ctx, "deleting a superseded template", slog.String("template_id", string(id)))
	}
	return err
}
