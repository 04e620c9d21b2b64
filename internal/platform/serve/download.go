package serve

import (
	"errors"
	"io"
	"net/http"
	"time"
)

// Download sends content, or the range of it that r asks for. It drops a client that stops reading.
func Download(w http.ResponseWriter, r *http.Request, contentType string, content io.ReadSeeker) {
	if !Readable(w, r, content) {
		return
	}
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	http.ServeContent(downloadWriter{w}, r, "", time.Time{}, content)
}

// Readable tries an empty read, and responds with its error. An object store's refusal would otherwise come
// after the status, and only cut the response short.
func Readable(w http.ResponseWriter, r *http.Request, content io.Reader) bool {
	if _, err := content.Read(nil); err != nil && !errors.Is(err, io.EOF) {
		w.Header().Del("ETag")
		WriteError(w, r, err)
		return false
	}
	return true
}

// downloadWriter gives each write a deadline of its own.
type downloadWriter struct{ http.ResponseWriter }

func (w downloadWriter) Write(p []byte) (int, error) {
	_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(time.Now().Add(bodyTimeout)) // a writer without a connection cannot stall
	return w.ResponseWriter.Write(p)
}
