package dockerapi

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"compress/gzip"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"hash"
	"io"
	"net/http"
	"net/url"
	"os"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/compression"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
)

// maxMemoryUpload is the largest archive that waits in memory, instead of a file, until the sandbox has it.
const maxMemoryUpload = 256 << 10

// explainPath translates the guest's error about a request's path.
func explainPath(r request, err error) error {
	if errors.Is(err, fault.FileNotFound) {
		return errorf(http.StatusNotFound, "Could not find the file %s in container %s", r.param("path"), r.ref)
	}
	return err
}

func pathQuery(r request) url.Values { return url.Values{"path": {r.param("path")}} }

// stat puts the description of a request's path in the response's header.
func (c *container) stat(w http.ResponseWriter, r request) error {
	if r.param("path") == "" {
		return invalid("bad parameter: path cannot be empty")
	}
	var stat containerlink.Stat
	err := c.guest.exchange(r.Context(), http.MethodGet, containerlink.PathStat+"?"+pathQuery(r).Encode(), nil, decodeInto(&stat))
	if err := c.settle(r.Context(), err); err != nil {
		return explainPath(r, err)
	}
	stat.Name = topName(r.param("path")) // A client may name its copy after it.
	encoded, err := json.Marshal(stat)
	w.Header().Set("X-Docker-Container-Path-Stat", base64.StdEncoding.EncodeToString(encoded))
	return err
}

func (c *container) serveStat(w http.ResponseWriter, r request) error { return c.stat(w, r) }

func (c *container) serveDownload(w http.ResponseWriter, r request) error {
	if err := c.stat(w, r); err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/x-tar")
	d := &download{to: w, sum: sha256.New()}
	err := c.guest.exchange(r.Context(), http.MethodGet, containerlink.PathArchive+"?"+pathQuery(r).Encode(), nil, func(archive io.Reader) error {
		checked, to := io.Pipe()
		defer checked.Close()
		go func() { _ = to.CloseWithError(copyArchive(to, archive, topName(r.param("path")))) }()
		return d.receive(checked)
	})
	if !errors.Is(err, errChanged) && !errors.Is(err, errDetached) {
		err = c.settle(r.Context(), err)
	}
	if err != nil && d.sent > 0 {
		panic(http.ErrAbortHandler) // The client must not take a part for the whole archive.
	}
	return explainPath(r, err)
}

var errChanged = errors.New("the files changed while their download was interrupted")

// download passes an archive on to a client, and continues it after a lost connection.
type download struct {
	to   io.Writer
	sent int64
	sum  hash.Hash // of what was sent
}

// receive takes the archive from its start, and skips what the client has already.
func (d *download) receive(archive io.Reader) error {
	skipped := sha256.New()
	if _, err := io.CopyN(skipped, archive, d.sent); err != nil && !errors.Is(err, io.EOF) {
		return interrupted(err)
	}
	if !bytes.Equal(skipped.Sum(nil), d.sum.Sum(nil)) {
		return errChanged
	}
	_, err := io.Copy(d, archive)
	if err != nil && !errors.Is(err, errDetached) {
		return interrupted(err)
	}
	return err
}

func (d *download) Write(data []byte) (int, error) {
	d.sum.Write(data)
	d.sent += int64(len(data))
	if _, err := d.to.Write(data); err != nil {
		return 0, errDetached
	}
	return len(data), nil
}

func (c *container) serveUpload(w http.ResponseWriter, r request) error {
	archive, discard, err := spool(r.Body)
	if err != nil {
		return err
	}
	defer discard()
	if r.param("path") == "" {
		return invalid("bad parameter: path cannot be empty")
	}
	q := pathQuery(r)
	if r.flag("noOverwriteDirNonDir") {
		q.Set("keep_kinds", "true")
	}
	if r.flag("copyUIDGID") && c.Config.User != "" {
		q.Set("user", c.Config.User)
	}
	err = c.guest.exchange(r.Context(), http.MethodPut, containerlink.PathArchive+"?"+q.Encode(), archive, decodeInto(nil))
	return explainPath(r, c.settle(r.Context(), err))
}

// spool decompresses an upload and keeps it, so that it can be sent again after a lost connection.
func spool(body io.Reader) (archive *io.SectionReader, discard func(), err error) {
	plain, err := decompress(body)
	var head []byte
	if err == nil {
		head, err = io.ReadAll(io.LimitReader(plain, maxMemoryUpload))
	}
	if err != nil {
		return nil, nil, invalid("read the archive: %v", err)
	}
	if len(head) < maxMemoryUpload {
		return io.NewSectionReader(bytes.NewReader(head), 0, int64(len(head))), func() {}, nil
	}
	file, err := os.CreateTemp("", "paddock-docker-upload-")
	if err != nil {
		return nil, nil, err
	}
	_ = os.Remove(file.Name()) // Windows removes no open file, so discard tries again
	discard = func() {
		_ = file.Close()
		_ = os.Remove(file.Name())
	}
	size, err := io.Copy(file, io.MultiReader(bytes.NewReader(head), plain))
	if err != nil {
		discard()
		return nil, nil, errorf(http.StatusInternalServerError, "store the archive in %s: %v", os.TempDir(), err)
	}
	return io.NewSectionReader(file, 0, size), discard, nil
}

func decompress(body io.Reader) (io.Reader, error) {
	r := bufio.NewReader(body)
	switch compression.Peek(r) {
	case compression.None:
		return r, nil
	case compression.Gzip:
		return gzip.NewReader(r)
	case compression.Bzip2:
		return bzip2.NewReader(r), nil
	default:
		return nil, refuse("archives in xz or zstd", "use gzip, bzip2 or no compression")
	}
}
