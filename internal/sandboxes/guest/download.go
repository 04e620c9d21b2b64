package guest

import (
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"mime"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"connectrpc.com/connect"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
)

// download serves GET /files.
func (g *Guest) download(w http.ResponseWriter, r *http.Request) {
	if err := g.sendFile(w, r); err != nil {
		httpError(w, err)
	}
}

// sendFile sends the requested file. If it returns an error, it has written nothing.
func (g *Guest) sendFile(w http.ResponseWriter, r *http.Request) error {
	path, _, err := g.fileTarget(r, opRead, r.URL.Query().Get("path"))
	if err != nil {
		return err
	}
	// Without O_NONBLOCK, opening a FIFO would block.
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return fileError(path, err)
	}
	defer f.Close()
	info, err := f.Stat()
	switch {
	case err != nil:
		return fileError(path, err)
	case info.IsDir():
		return apiErrorf(connect.CodeInvalidArgument, fault.FileIsDirectory, "path '%s' is a directory", path)
	case !info.Mode().IsRegular():
		return badInput("path '%s' is not a regular file", path)
	}
	plain, zipped := parseAcceptEncoding(r.Header.Get("Accept-Encoding"))
	if r.Header.Get("Range") != "" && plain {
		zipped = false // ranges refer to the uncompressed file
	}
	h := w.Header()
	h.Set(headerMode, strconv.FormatUint(uint64(info.Mode().Perm()), 8))
	h.Set("Vary", "Accept-Encoding")
	h.Set("Content-Disposition", mime.FormatMediaType("inline", map[string]string{"filename": validUTF8(filepath.Base(path))}))
	switch {
	case !plain && !zipped:
		w.Header().Del("Content-Disposition")
		writeFailure(w, http.StatusNotAcceptable, "only the identity and gzip encodings are supported")
		return nil
	case zipped:
		h.Set("Content-Type", contentType(f, info))
		sendGzip(w, r, f)
	case info.Size() == 0 || isVirtualFile(f):
		h.Set("Content-Type", contentType(f, info))
		return sendStream(w, r, f, path)
	default:
		http.ServeContent(w, r, filepath.Base(path), info.ModTime(), f)
	}
	return nil
}

// contentType returns the type that http.ServeContent would choose: by name, or else by content.
func contentType(f *os.File, info fs.FileInfo) string {
	if known := mime.TypeByExtension(filepath.Ext(f.Name())); known != "" {
		return known
	}
	if info.Size() == 0 || isVirtualFile(f) { // a read could consume it
		return "application/octet-stream"
	}
	first := make([]byte, 512)
	n, _ := f.ReadAt(first, 0) // the download reports an error
	return http.DetectContentType(first[:n])
}

// sendStream sends a file of unknown size. Files in /proc and /sys report 0 or the page size.
func sendStream(w http.ResponseWriter, r *http.Request, f *os.File, path string) error {
	first := make([]byte, 32<<10)
	n, err := io.ReadFull(f, first)
	complete := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	if err != nil && !complete {
		return fileError(path, err)
	}
	if complete {
		w.Header().Set("Content-Length", strconv.Itoa(n))
	}
	w.WriteHeader(http.StatusOK)
	if r.Method == http.MethodHead {
		return nil
	}
	if _, err := w.Write(first[:n]); err == nil && !complete {
		_, _ = io.Copy(w, f) // too late to report an error
	}
	return nil
}

func sendGzip(w http.ResponseWriter, r *http.Request, f *os.File) {
	w.Header().Set("Content-Encoding", "gzip")
	w.WriteHeader(http.StatusOK)
	if r.Method == http.MethodHead {
		return
	}
	// The level is valid, so NewWriterLevel cannot fail. After a copy error the gzip trailer is omitted, so
	// the client detects the truncation.
	z, _ := gzip.NewWriterLevel(w, gzip.BestSpeed)
	if _, err := io.Copy(z, f); err == nil {
		_ = z.Close()
	}
}

// isVirtualFile reports whether the kernel generates the content of f on each read.
func isVirtualFile(f *os.File) bool {
	var st unix.Statfs_t
	if err := unix.Fstatfs(int(f.Fd()), &st); err != nil {
		return false
	}
	switch st.Type {
	case unix.PROC_SUPER_MAGIC, unix.SYSFS_MAGIC, unix.CGROUP_SUPER_MAGIC, unix.CGROUP2_SUPER_MAGIC, unix.DEBUGFS_MAGIC, unix.TRACEFS_MAGIC:
		return true
	}
	return false
}

// parseAcceptEncoding reports whether the client accepts the identity and gzip encodings.
func parseAcceptEncoding(header string) (plain, zipped bool) {
	plain = true
	weights := map[string]float64{}
	for _, part := range strings.Split(header, ",") {
		name, params, _ := strings.Cut(part, ";")
		q := 1.0
		if text, ok := strings.CutPrefix(strings.TrimSpace(params), "q="); ok {
			if given, err := strconv.ParseFloat(text, 64); err == nil {
				q = given
			}
		}
		weights[strings.ToLower(strings.TrimSpace(name))] = q
	}
	wildcard, hasWildcard := weights["*"]
	if q, ok := weights["identity"]; ok && q == 0 || !ok && hasWildcard && wildcard == 0 {
		plain = false
	}
	q, ok := weights["gzip"]
	zipped = ok && q > 0 || !ok && hasWildcard && wildcard > 0 && !plain
	return plain, zipped
}
