package templatecenter

import (
	"context"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/templates/artifact"
	"github.com/paddock-dev/paddock/internal/templates/rootfs"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/receipt"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

// presigner is a store that supports presigned download URLs.
type presigner interface {
	Presign(ctx context.Context, key string, ttl time.Duration) (string, error)
}

// redirectToStore redirects to a newly presigned URL, which must not be cached. The signature is valid only
// for GET, so a HEAD cannot be redirected.
func (c *Center) redirectToStore(w http.ResponseWriter, r *http.Request, s presigner, a template.Artifact) error {
	link, err := s.Presign(r.Context(), objectKey(a.ID), c.cfg.ArtifactStore.S3.PresignFor)
	if err != nil {
		return err
	}
	setArtifactHeaders(w.Header(), a)
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Location", link)
	w.WriteHeader(http.StatusFound)
	return nil
}

func setArtifactHeaders(h http.Header, a template.Artifact) {
	h.Set("ETag", `"`+a.SHA256+`"`)
	h.Set(roleapi.HeaderArtifactID, string(a.ID))
}

func checkSize(a template.Artifact, info blob.Info) error {
	if info.Size != a.SizeBytes {
		return fault.New(fault.ArtifactCorrupt, "artifact %s has %d bytes, but the database records %d", a.ID, info.Size, a.SizeBytes)
	}
	return nil
}

// manifestOf returns the chunk manifest in a receipt.
func manifestOf(r *rootfs.Receipt) artifact.Manifest {
	return artifact.Manifest{Version: artifact.ManifestVersion, SHA256: r.SHA256, SizeBytes: r.SizeBytes, ChunkBytes: r.ChunkBytes, Chunks: r.Chunks}
}

// serveManifest serves the chunk manifest from an artifact's receipt. It is authorized like a download.
func (c *Center) serveManifest(w http.ResponseWriter, r *http.Request) {
	write := c.writeManifest
	if r.Header.Get("Accept") == artifact.LayoutType {
		write = c.writeLayout
	}
	if err := write(w, r); err != nil {
		serve.WriteError(w, r, err)
	}
}

func (c *Center) writeManifest(w http.ResponseWriter, r *http.Request) error {
	a, err := c.authorize(r, tickets.allowDownload)
	if err != nil {
		return err
	}
	if _, err := c.readyStore(); err != nil {
		return err
	}
	data, _, err := c.openData(r.Context(), receiptKey(a.ID))
	if err != nil {
		return err
	}
	defer data.Close()
	stored, err := receipt.Read(data)
	if err != nil {
		return err
	}
	if stored.SHA256 != a.SHA256 || stored.SizeBytes != a.SizeBytes {
		return fault.New(fault.ArtifactNotFound, "artifact %s: the stored receipt describes different content", a.ID)
	}
	b, _, err := manifestOf(stored).Encode()
	if err != nil {
		return err
	}
	setArtifactHeaders(w.Header(), a)
	w.Header().Set("Content-Type", artifact.ManifestType)
	if c.artifacts.Direct {
		w.Header().Set(artifact.HeaderLayout, "true")
	}
	_, err = (&countingWriter{w, c}).Write(b)
	if err != nil {
		panic(http.ErrAbortHandler) // a partial response must not look complete
	}
	return nil
}
