package templatecenter

import (
	"io"
	"log/slog"
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

var downloadBuffers = sync.Pool{New: func() any { return new([chunks.ReadSize]byte) }}

// serveHeld serves an image that is stored as chunks or in S3. A failed read near the start of the response
// gives a coded error. A later one cuts the response short, and the client gets the code when it resumes.
func (c *Center) serveHeld(w http.ResponseWriter, r *http.Request, a template.Artifact, data io.ReadSeeker, modified time.Time) {
	held := &heldResponse{to: &countingWriter{w, c}, header: http.Header{"Content-Type": {"application/octet-stream"}}}
	setArtifactHeaders(held.header, a)
	if f, ok := data.(*chunks.File); ok && r.Header.Get("Range") == "" && c.artifacts.Backend() == "dir" {
		held.err = f.Check()
	}
	if held.err == nil {
		http.ServeContent(held, r, "", modified, data)
	}
	switch {
	case held.err == nil:
		held.sendHeader()
	case !held.sent:
		serve.WriteError(w, r, held.err)
	case r.Context().Err() == nil:
		c.log.WarnContext(r.Context(), "failed to read an artifact during its download", slog.String("artifact_id", string(a.ID)), slog.String("error", held.err.Error()))
	}
}

// heldResponse holds back the header of a response until its first data has been read.
type heldResponse struct {
	to     http.ResponseWriter
	header http.Header
	status int
	sent   bool
	err    error // of reading the data
}

func (h *heldResponse) Header() http.Header    { return h.header }
func (h *heldResponse) WriteHeader(status int) { h.status = status }

func (h *heldResponse) sendHeader() {
	if !h.sent {
		h.sent = true
		maps.Copy(h.to.Header(), h.header)
		h.to.WriteHeader(h.status)
	}
}

func (h *heldResponse) Write(b []byte) (int, error) {
	h.sendHeader()
	return h.to.Write(b)
}

// ReadFrom copies with large reads, and records why one failed.
func (h *heldResponse) ReadFrom(src io.Reader) (int64, error) {
	buf := downloadBuffers.Get().(*[chunks.ReadSize]byte)
	defer downloadBuffers.Put(buf)
	in := &errorTrackingReader{r: src}
	n, err := io.CopyBuffer(struct{ io.Writer }{h}, in, buf[:])
	h.err = in.err
	return n, err
}
