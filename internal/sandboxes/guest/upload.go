package guest

import (
	"compress/gzip"
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	metaHeader   = "X-Metadata-"
	maxMetadata  = 16 << 10 // bytes of keys and values per upload
	maxFormFiles = 10_000   // files per multipart form
	drainBytes   = 1 << 30  // most bytes drained from a rejected body
	drainStep    = 64 << 10 // bytes that must arrive within each drainTimeout
	drainTimeout = 10 * time.Second
)

// headerMode holds the permission bits, in octal, of a downloaded or newly uploaded file. The response to
// an upload echoes it to show that the guest supports it.
const headerMode = "X-Paddock-Mode"

// headerSparse asks for an upload's blocks of zeros to become holes. E2B's clients do not send it, so their
// files take their full size, as they do with E2B.
const headerSparse = "X-Paddock-Sparse"

// uploadResult describes a stored file. Clients reject additional keys.
type uploadResult struct {
	Path     string            `json:"path"`
	Name     string            `json:"name"`
	Type     string            `json:"type"`
	Metadata map[string]string `json:"metadata,omitempty"`
}

// upload serves POST /files. It writes an octet-stream body to ?path=. For a multipart form, it writes each
// part named "file" to ?path= or else to the part's filename.
func (g *Guest) upload(w http.ResponseWriter, r *http.Request) {
	results, err := g.receive(r)
	if err != nil {
		drainAndReject(w, r, err)
		return
	}
	if mode := r.Header.Get(headerMode); mode != "" {
		w.Header().Set(headerMode, mode)
	}
	writeJSON(w, http.StatusOK, results)
}

// drainAndReject discards the rest of the request body and responds with err. Most clients read the
// response only after sending the body, and would otherwise see just a broken connection. The read deadline
// applies to the whole connection, so it is closed afterward.
func drainAndReject(w http.ResponseWriter, r *http.Request, err error) {
	w.Header().Set("Connection", "close")
	for range drainBytes / drainStep {
		// The context is checked last, so that this deadline cannot undo that of a canceled call.
		if http.NewResponseController(w).SetReadDeadline(time.Now().Add(drainTimeout)) != nil || r.Context().Err() != nil {
			break
		}
		if _, err := io.CopyN(io.Discard, r.Body, drainStep); err != nil {
			break
		}
	}
	httpError(w, err)
}

func (g *Guest) receive(r *http.Request) ([]uploadResult, error) {
	requested := r.URL.Query().Get("path")
	if _, _, err := g.fileTarget(r, opWrite, requested); err != nil {
		return nil, err
	}
	metadata, err := metadataFrom(r.Header)
	if err != nil {
		return nil, err
	}
	body, err := decodedBody(r)
	if err != nil {
		return nil, err
	}
	kind, params, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	switch {
	case err == nil && kind == "multipart/form-data":
		return g.receiveForm(r, multipart.NewReader(body, params["boundary"]), requested, metadata)
	case err == nil && kind == "application/octet-stream", r.Header.Get("Content-Type") == "":
		if requested == "" {
			return nil, badInput("path is missing")
		}
		stored, err := g.store(r, requested, body, metadata)
		return []uploadResult{stored}, err
	}
	return nil, apiErrorf(connect.CodeUnimplemented, fault.InvalidInput, "content type '%s': send multipart/form-data or application/octet-stream", r.Header.Get("Content-Type"))
}

func (g *Guest) receiveForm(r *http.Request, form *multipart.Reader, requested string, metadata map[string]string) ([]uploadResult, error) {
	results, seen := []uploadResult{}, map[string]bool{}
	for {
		part, err := form.NextRawPart()
		if errors.Is(err, io.EOF) {
			if len(results) == 0 {
				return nil, badInput("the form has no part named file")
			}
			return results, nil
		}
		if err != nil {
			return nil, badInput("form: %s", err.Error())
		}
		if part.FormName() != "file" {
			continue
		}
		path, err := partPath(part, requested)
		if err != nil {
			return nil, err
		}
		if seen[path] || len(seen) == maxFormFiles {
			return nil, badInput("form: path '%s' appears twice, or there are more than %d files", path, maxFormFiles)
		}
		seen[path] = true
		stored, err := g.store(r, path, part, metadata)
		if err != nil {
			return nil, err
		}
		results = append(results, stored)
	}
}

// partPath returns the destination of a part. It avoids Part.FileName, which strips directories.
func partPath(part *multipart.Part, requested string) (string, error) {
	if requested != "" {
		return requested, nil
	}
	_, params, err := mime.ParseMediaType(part.Header.Get("Content-Disposition"))
	if err != nil || params["filename"] == "" {
		return "", badInput("form: a part named file has no filename, and the request has no path")
	}
	return params["filename"], nil
}

// decodedBody returns the request body with its Content-Encoding removed.
func decodedBody(r *http.Request) (io.Reader, error) {
	switch strings.ToLower(strings.TrimSpace(r.Header.Get("Content-Encoding"))) {
	case "", "identity":
		return r.Body, nil
	case "gzip":
		z, err := gzip.NewReader(r.Body)
		if err != nil {
			return nil, badInput("the body is not gzip: %s", err.Error())
		}
		return z, nil
	}
	return nil, apiErrorf(connect.CodeUnimplemented, fault.InvalidInput, "content encoding '%s': send gzip or none", r.Header.Get("Content-Encoding"))
}

func metadataFrom(h http.Header) (map[string]string, error) {
	found, sum := map[string]string{}, 0
	for name, values := range h {
		if len(name) <= len(metaHeader) || !strings.EqualFold(name[:len(metaHeader)], metaHeader) {
			continue
		}
		key, value := strings.ToLower(name[len(metaHeader):]), strings.Join(values, ", ")
		if len(attrPrefix)+len(key) > 255 {
			return nil, badInput("metadata '%s': the key is too long", key)
		}
		sum += len(key) + len(value)
		found[key] = value
	}
	if sum > maxMetadata {
		return nil, badInput("metadata has %d bytes; the limit is %d", sum, maxMetadata)
	}
	return found, nil
}

// modeFrom returns the permission bits that an upload asks for.
func modeFrom(h http.Header) (os.FileMode, error) {
	text := h.Get(headerMode)
	if text == "" {
		return defaultMode, nil
	}
	mode, err := strconv.ParseUint(text, 8, 9)
	if err != nil {
		return 0, badInput("%s '%.20s': give permission bits in octal, 0 to 777", headerMode, text)
	}
	return os.FileMode(mode), nil
}

func (g *Guest) store(r *http.Request, requested string, data io.Reader, metadata map[string]string) (uploadResult, error) {
	path, u, err := g.target(r.URL.Query().Get("username"), requested)
	if err != nil {
		return uploadResult{}, err
	}
	mode, err := modeFrom(r.Header)
	if err != nil {
		return uploadResult{}, err
	}
	body := &bodyReader{Reader: data}
	copyAll := func(f *os.File) error {
		_, err := io.Copy(f, body)
		return err
	}
	spec := fileSpec{owner: u, mode: mode, metadata: metadata, fill: copyAll, direct: copyAll}
	if r.Header.Get(headerSparse) == "true" {
		spec.fill = func(f *os.File) error { return copySparse(f, body) }
	}
	err = writeFile(path, spec)
	if body.err != nil {
		return uploadResult{}, badInput("the body ended early: %s", body.err.Error())
	}
	if err != nil {
		return uploadResult{}, fileError(path, err)
	}
	path = simplify(path) // its directories exist now
	return uploadResult{Path: validUTF8(path), Name: validUTF8(filepath.Base(path)), Type: "file", Metadata: metadata}, nil
}

// bodyReader records read errors, to distinguish a truncated upload from a disk failure.
type bodyReader struct {
	io.Reader
	err error
}

func (b *bodyReader) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		b.err = err
	}
	return n, err
}
