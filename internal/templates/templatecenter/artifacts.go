package templatecenter

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/templatedb"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// removeWait is how long a delete waits for a build of the same artifact.
const removeWait = 5 * time.Second

// serveDownload serves an artifact or a range of it. An error must never have status 200, or a client would
// store the message as an image.
func (c *Center) serveDownload(w http.ResponseWriter, r *http.Request) {
	a, err := c.authorize(r, tickets.allowDownload)
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	artifacts, err := c.readyStore()
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	searched := c.storeName(r.Context())
	data, info, err := c.openForDownload(r.Context(), a)
	if err != nil {
		serve.WriteError(w, r, c.confirmMissing(r.Context(), a, searched, err))
		return
	}
	defer data.Close()
	if err := checkSize(a, info); err != nil {
		serve.WriteError(w, r, err)
		return
	}
	if f, ok := data.(*chunks.File); ok {
		c.serveHeld(w, r, a, f, info.Modified)
		return
	}
	_, local := data.(*os.File) // with S3, it is in the legacy directory
	if s, ok := artifacts.Store.(presigner); ok && !local && c.cfg.ArtifactStore.S3.Presign && r.Method == http.MethodGet && r.URL.Query().Get(roleapi.QueryRedirect) != "false" {
		if err := c.redirectToStore(w, r, s, a); err != nil {
			serve.WriteError(w, r, err)
		}
		return
	}
	if !local {
		c.serveHeld(w, r, a, data, info.Modified)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	setArtifactHeaders(w.Header(), a)
	http.ServeContent(&countingWriter{w, c}, r, "", info.Modified, data)
}

// countingWriter counts the bytes of a response.
type countingWriter struct {
	http.ResponseWriter
	c *Center
}

// ReadFrom preserves the sendfile fast path.
func (w *countingWriter) ReadFrom(src io.Reader) (int64, error) {
	n, err := io.Copy(w.ResponseWriter, src)
	w.c.metrics.bytes.WithLabelValues("served").Add(float64(n))
	return n, err
}

func (w *countingWriter) Write(b []byte) (int, error) {
	n, err := w.ResponseWriter.Write(b)
	w.c.metrics.bytes.WithLabelValues("served").Add(float64(n))
	return n, err
}

// serveDelete deletes an artifact's data and then its row. It is idempotent.
func (c *Center) serveDelete(w http.ResponseWriter, r *http.Request) {
	var req roleapi.TCDeleteRequest
	err := serve.ReadJSON(r, maxBody, &req)
	if err == nil {
		err = template.CheckID(req.ArtifactID)
	}
	if err == nil {
		_, err = c.readyStore()
	}
	if err == nil {
		err = c.delete(r.Context(), template.ArtifactID(req.ArtifactID))
	}
	serve.Reply(w, r, roleapi.TCAnswer{Status: "deleted", ArtifactID: req.ArtifactID}, err)
}

// delete removes an artifact that the master has released after cleaning up its hosts. It returns
// fault.StateConflict if the artifact is not released, and fault.AttemptInProgress while it is being built.
func (c *Center) delete(ctx context.Context, id template.ArtifactID) error {
	locked, err := c.db.WithLock(ctx, lockOf(id), removeWait, func(ctx context.Context) error {
		a, found, err := c.findArtifact(ctx, id)
		switch {
		case err != nil || !found:
			return err
		case a.State != template.ArtifactDeleting:
			return fault.New(fault.StateConflict, "artifact %s is %s and has not been released", id, a.State)
		}
		return c.remove(ctx, a)
	})
	if err == nil && !locked {
		err = fault.New(fault.AttemptInProgress, "artifact %s is being built", id)
	}
	return err
}

// remove deletes a released artifact's data, receipt and row, in that order. If the store fails, it records
// the error in the row, which must then be released again. The caller holds the artifact's lock.
func (c *Center) remove(ctx context.Context, a template.Artifact) error {
	if err := c.guard.CheckDelete(ctx); err != nil {
		return err
	}
	var revived bool
	err := c.db.Update(ctx, func(tx *store.Tx) (err error) {
		revived, err = templatedb.ReviveIfOvertaken(ctx, tx, a)
		return err
	})
	if err != nil || revived {
		return err
	}
	if failed := c.discard(ctx, a.ID); failed != nil {
		a.Error = failed.Error()
		err := c.db.Update(context.WithoutCancel(ctx), func(tx *store.Tx) error {
			_, err := templatedb.MoveArtifact(ctx, tx, a, template.OnArtifactDeleteFailed)
			return err
		})
		return errors.Join(failed, err)
	}
	if err := fail.Point("templatecenter.delete.after_bytes"); err != nil {
		return err
	}
	return c.db.Update(ctx, func(tx *store.Tx) error {
		if err := templatedb.RemoveArtifact(ctx, tx, a); err != nil {
			return err
		}
		return auditDeletion(ctx, tx, actionArtifactDelete, "", string(a.ID), a.SizeBytes)
	})
}
