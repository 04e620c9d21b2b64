package templatecenter

import (
	"context"
	"errors"
	"net/http"
	"os"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/templates/rootfs"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

func receiptKey(id template.ArtifactID) string { return string(id) + receiptSuffix }

// storeReceipt stores the record of an artifact's inputs, using path as a temporary file. It must precede
// storing the data, so that stored data always has a receipt.
func (c *Center) storeReceipt(ctx context.Context, id template.ArtifactID, r *rootfs.Receipt, path string) error {
	defer func() { _ = os.Remove(path) }() // already gone if Put succeeded
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err == nil {
		_, err = r.WriteTo(f)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "receipt of artifact %s", id)
	}
	return c.artifacts.PutFile(ctx, receiptKey(id), path)
}

// discard removes an artifact's data and then its receipt, so that data that cannot be removed keeps its
// receipt. It is idempotent.
func (c *Center) discard(ctx context.Context, id template.ArtifactID) error {
	defer c.gc.removed.Fire()
	for _, key := range []string{objectKey(id), receiptKey(id)} {
		if err := errors.Join(c.artifacts.Remove(ctx, key), c.removeLegacy(ctx, key)); err != nil {
			return err
		}
	}
	return nil
}

// serveReceipt serves the record of an artifact's inputs.
func (c *Center) serveReceipt(w http.ResponseWriter, r *http.Request) {
	id := r.URL.Query().Get("artifact_id")
	if err := c.writeReceipt(w, r, id); err != nil {
		serve.WriteError(w, r, err)
	}
}

func (c *Center) writeReceipt(w http.ResponseWriter, r *http.Request, id string) error {
	a, err := c.requireArtifact(r.Context(), id)
	if err != nil {
		return err
	}
	data, info, err := c.openData(r.Context(), receiptKey(a.ID))
	if err != nil {
		return err
	}
	defer data.Close()
	w.Header().Set("Content-Type", "application/json")
	if serve.Readable(w, r, data) {
		http.ServeContent(w, r, "", info.Modified, data)
	}
	return nil
}
