package dockerapi

import (
	"archive/tar"
	"bufio"
	"bytes"
	"cmp"
	"compress/bzip2"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"hash"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"

	"github.com/klauspost/compress/zstd"
	"github.com/therootcompany/xz"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/compression"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
)

// explainPath translates the guest's error about a request's path.
func explainPath(r request, err error) error {
	if errors.Is(err, fault.FileNotFound) {
		return errorf(http.StatusNotFound, "Could not find the file %s in container %s", r.param("path"), r.ref)
	}
	return err
}

// exchange is that of the guest, for a sandbox that may be asleep.
func (c *container) exchange(ctx context.Context, method, path string, body *io.SectionReader, receive func(io.Reader) error) error {
	return c.reach(ctx, func() error { return c.guest.exchange(ctx, method, path, body, receive) })
}

func pathQuery(r request) url.Values { return url.Values{"path": {r.param("path")}} }

// stat puts the description of a request's path in the response's header.
func (c *container) stat(w http.ResponseWriter, r request) error {
	if r.param("path") == "" {
		return invalid("bad parameter: path cannot be empty")
	}
	if err := c.syncMounts(false); err != nil {
		return err
	}
	var stat containerlink.Stat
	err := c.exchange(r.Context(), http.MethodGet, containerlink.PathStat+"?"+pathQuery(r).Encode(), nil, decodeInto(&stat))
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
	err := c.exchange(r.Context(), http.MethodGet, containerlink.PathArchive+"?"+pathQuery(r).Encode(), nil, func(archive io.Reader) error {
		checked, to := io.Pipe()
		defer checked.Close()
		go func() { _ = to.CloseWithError(copyArchive(to, archive, topName(r.param("path")))) }()
		return d.receive(checked)
	})
	if !errors.Is(err, errChanged) && !errors.Is(err, errDetached) {
		err = c.settle(r.Context(), err)
	}
	if err != nil && d.sent > 0 {
		if _, refused := errors.AsType[guestError](err); refused {
			c.s.Warn("docker cp from container " + c.name + " failed: " + err.Error())
		}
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
	var archive spool
	defer archive.discard()
	if err := spoolArchive(&archive, r.Body); err != nil {
		return err
	}
	if r.param("path") == "" {
		return invalid("bad parameter: path cannot be empty")
	}
	if err := cmp.Or(c.checkUpload(r.param("path"), &archive), c.syncMounts(false)); err != nil {
		return err
	}
	q := pathQuery(r)
	if r.flag("noOverwriteDirNonDir") {
		q.Set("keep_kinds", "true")
	}
	if r.flag("copyUIDGID") && c.Config.User != "" {
		q.Set("user", c.Config.User)
	}
	err := c.exchange(r.Context(), http.MethodPut, containerlink.PathArchive+"?"+q.Encode(), archive.from(0), decodeInto(nil))
	return cmp.Or(explainPath(r, c.settle(r.Context(), err)), c.syncMounts(false))
}

// spoolArchive decompresses an archive and keeps it, so that it can be read again. The caller must discard the spool, even after an error.
func spoolArchive(to *spool, body io.Reader) (err error) {
	r := bufio.NewReader(body)
	var plain io.Reader = r
	switch compression.Peek(r) {
	case compression.None:
	case compression.Gzip:
		plain, err = gzip.NewReader(r)
	case compression.Bzip2:
		plain = bzip2.NewReader(r)
	case compression.XZ:
		plain, err = xz.NewReader(r, xz.DefaultDictMax)
	case compression.Zstd:
		plain, err = zstd.NewReader(r, zstd.WithDecoderConcurrency(1)) // which starts no goroutine
	}
	if err == nil {
		_, err = io.Copy(to, plain)
	}
	if err == nil && to.size%tarBlock == 0 { // Docker accepts an archive that lacks its trailer.
		_, err = to.Write(make([]byte, 2*tarBlock))
	}
	if _, local := errors.AsType[*fs.PathError](err); local {
		return errorf(http.StatusInternalServerError, "store the archive in %s: %v", os.TempDir(), err)
	}
	if err != nil {
		return invalid("read the archive: %v", err)
	}
	return nil
}

// each calls visit for every entry of the archive in a spool.
func (s *spool) each(visit func(h *tar.Header, content io.Reader) error) error {
	for in := tar.NewReader(s.from(0)); ; {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return invalid("read the archive: %v", err)
		}
		if err := visit(h, in); err != nil {
			return err
		}
	}
}

const tarBlock = 512 // bytes
