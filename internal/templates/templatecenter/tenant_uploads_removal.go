package templatecenter

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// retireUpload records the intent to remove u, unless it was used since it was read. With an action, it
// audits the removal of what a user uploaded.
func retireUpload(ctx context.Context, tx *store.Tx, u template.Upload, action string) (bool, error) {
	retired, err := templatedb.RetireUpload(ctx, tx, u.Key, u.UsedAt)
	if err != nil || !retired || action == "" || u.Ref == "" || strings.HasPrefix(u.Ref, template.StepPrefix) {
		return retired, err
	}
	return true, auditDeletion(ctx, tx, action, u.Tenant, u.Ref, u.Size)
}

// dropUpload removes an upload even if ctx has ended. The sweep repeats a removal that fails or is suspended.
func (c *Center) dropUpload(ctx context.Context, u template.Upload, action string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	u.UsedAt = time.UnixMicro(1 << 62)
	if err := ignore.Error(c.removeUpload(ctx, u, action), fault.DeletionSuspended); err != nil {
		c.log.WarnContext(ctx, "failed to remove an upload; the sweep will retry", slog.String("key", u.Key), slog.String("error", err.Error()))
	}
}

// removeUpload retires an upload, and removes its data and then its row.
func (c *Center) removeUpload(ctx context.Context, u template.Upload, action string) error {
	var retired bool
	err := c.db.Update(ctx, func(tx *store.Tx) (err error) {
		retired, err = retireUpload(ctx, tx, u, action)
		return err
	})
	if err != nil || !retired {
		return err
	}
	if err := c.guard.CheckDelete(ctx); err != nil {
		return err
	}
	if err := c.abortUploadsOf(ctx, u.Key); err != nil {
		c.log.WarnContext(ctx, "failed to abort an incomplete upload", slog.String("key", u.Key), slog.String("error", err.Error()))
	}
	if err := errors.Join(c.artifacts.Remove(ctx, u.Key), c.removeLegacy(ctx, u.Key)); err != nil {
		return err
	}
	return c.db.Update(ctx, func(tx *store.Tx) error { return templatedb.RemoveUpload(ctx, tx, u.Key) })
}

// forgetUpload removes only the row of an upload.
func (c *Center) forgetUpload(ctx context.Context, u template.Upload) error {
	return c.db.Update(ctx, func(tx *store.Tx) error {
		if retired, err := retireUpload(ctx, tx, u, ""); err != nil || !retired {
			return err
		}
		return templatedb.RemoveUpload(ctx, tx, u.Key)
	})
}

// expireUploads removes uploads that are unused, replaced or abandoned.
func (c *Center) expireUploads(ctx context.Context, inst installdb.Installation) error {
	list, err := store.Read(ctx, c.db, func(tx *store.Tx) ([]template.Upload, error) {
		return templatedb.ExpiredUploads(ctx, tx, inst.Cutoff(tx.Now, c.cfg.TemplateCenter.UploadTTL), tx.Now.Add(-abandonedAfter), sweepLimit)
	})
	errs := []error{err}
	for _, u := range list {
		if arriving := u.Ref == "" && u.UsedAt.UnixMicro() > 0; arriving && inst.Voids(u.UsedAt) {
			errs = append(errs, c.forgetUpload(ctx, u)) // it may have finished after the backup
		} else {
			errs = append(errs, c.removeUpload(ctx, u, actionUploadExpire))
		}
	}
	return errors.Join(errs...)
}

func (c *Center) servePruneUploads(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	pruned, err := c.pruneUploads(r.Context(), query.Get("tenant"), query.Get("dry_run") == "true")
	serve.Reply(w, r, pruned, err)
}

// pruneUploads removes what a tenant keeps for its builds. It retires all rows in one transaction, so
// that the sweep removes the remaining data if this call is interrupted.
func (c *Center) pruneUploads(ctx context.Context, tenant string, dryRun bool) (pruned client.PrunedUploads, err error) {
	if _, err := c.readyStore(); err != nil {
		return pruned, err
	}
	if err := c.guard.CheckDelete(ctx); err != nil {
		return pruned, err
	}
	var retired []template.Upload
	err = c.db.Update(ctx, func(tx *store.Tx) error {
		pruned, retired = client.PrunedUploads{}, nil
		all, err := templatedb.TenantUploads(ctx, tx, tenant)
		if err != nil {
			return err
		}
		oldestJob, err := templatedb.OldestActiveJob(ctx, tx, tenant)
		if err != nil {
			return err
		}
		building := !oldestJob.Equal(tx.Now)
		for _, u := range all {
			isStep := strings.HasPrefix(u.Ref, template.StepPrefix)
			neededSince := oldestJob
			if !isStep {
				neededSince = oldestJob.Add(-uploadGrace) // A client uploads before it submits its job.
			}
			goes := u.Ref != "" && (!building || u.UsedAt.Before(neededSince))
			if goes && !dryRun {
				if goes, err = retireUpload(ctx, tx, u, ""); err != nil {
					return err
				}
			}
			switch {
			case !goes:
				pruned.Kept++
				continue
			case isStep:
				pruned.Steps++
			default:
				pruned.Uploads++
			}
			pruned.FreedBytes += u.Size
			retired = append(retired, u)
		}
		return nil
	})
	if err != nil || dryRun {
		return pruned, err
	}
	deadline := time.Now().Add(pruneTime)
	for _, u := range retired {
		if ctx.Err() == nil && time.Now().Before(deadline) {
			c.dropUpload(ctx, u, "")
		}
	}
	return pruned, nil
}
