package images

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"os"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// download is the state of a sequential whole-file download.
type download struct {
	*origin
	want metadata
	file *os.File
	sum  hash.Hash
	have int64 // bytes in file and sum
}

// partPath returns the path of the partial download of one version of an artifact.
func (s *Store) partPath(id string, want metadata, suffix string) string {
	if want.Cached {
		suffix = cachedSuffix
	}
	return s.Path(id) + "." + want.SHA256[:16] + suffix
}

func (s *Store) origin(r *hostpb.EnsureArtifactRequest) *origin {
	return &origin{clients: s.clients, id: r.GetArtifactId(), url: r.GetUrl(), token: r.GetToken()}
}

// fetchWhole downloads the whole file, verifies it and commits it. It resumes an interrupted transfer,
// including an earlier call's, and discards corrupt data.
func (s *Store) fetchWhole(ctx context.Context, r *hostpb.EnsureArtifactRequest, want metadata) (got Traffic, err error) {
	id := r.GetArtifactId()
	part := s.partPath(id, want, wholeSuffix)
	f, err := os.OpenFile(part, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return got, fault.Wrap(fault.DataDirUnusable, err, "artifact %s", id)
	}
	defer func() {
		err = errors.Join(err, f.Close())
		if err != nil && (want.Cached || !resumable(err)) {
			_ = os.Remove(part) // on failure, the next Sweep removes it
		}
	}()
	d := &download{origin: s.origin(r), want: want, file: f, sum: sha256.New()}
	if err := d.resume(); err != nil {
		return got, fault.Wrap(fault.DataDirUnusable, err, "artifact %s", id)
	}
	if err := s.reserve(ctx, id, want, want.Size-d.have); err != nil {
		return got, err
	}
	err = retry(ctx, func() (int64, error) {
		if d.have >= want.Size {
			return 0, nil // the size is checked below
		}
		n, err := s.transfer(ctx, d)
		got.Wire += n
		return n, err
	})
	if err != nil {
		return got, err
	}
	if sum := hex.EncodeToString(d.sum.Sum(nil)); d.have != want.Size || sum != want.SHA256 {
		return got, fault.New(fault.ArtifactCorrupt, "artifact %s: got %d bytes with sha256 %s, want %d with %s", id, d.have, sum, want.Size, want.SHA256)
	}
	if err := finish(f, id, want.Size); err != nil {
		return got, err
	}
	return got, s.commit(id, part, want, nil)
}

// resumable reports whether to keep a partial download after err. That includes an expired token, since the
// master retries with a new one.
func resumable(err error) bool {
	return errors.Is(err, fault.TokenExpired) || fault.Of(err).Class.Retry && !errors.Is(err, fault.DiskFull) || errors.Is(err, context.Canceled)
}

// resume hashes the data left by an earlier call.
func (d *download) resume() error {
	n, err := io.Copy(d.sum, d.file)
	d.have = n
	if err == nil && n > d.want.Size {
		return d.restart()
	}
	return err
}

func (d *download) restart() error {
	d.sum.Reset()
	d.have = 0
	_, err := d.file.Seek(0, io.SeekStart)
	return errors.Join(err, d.file.Truncate(0))
}

// transfer makes one request and appends the response to the file.
func (s *Store) transfer(ctx context.Context, d *download) (int64, error) {
	ctx, alive, stop := withStallTimeout(ctx, s.stall.origin)
	defer stop()
	span := ""
	if d.have > 0 {
		span = fmt.Sprintf("bytes=%d-", d.have)
	}
	resp, err := d.get(ctx, span)
	if err != nil {
		return 0, transferError(ctx, err, d.id)
	}
	defer resp.Body.Close()
	switch ok, err := d.accept(resp); {
	case err != nil:
		return 0, err
	case !ok:
		// Any other response is an error message, never image data.
		return 0, responseError(resp, d.id)
	}
	body := &progressReader{r: io.LimitReader(resp.Body, d.want.Size-d.have+1), alive: alive}
	n, err := io.Copy(io.MultiWriter(d.file, d.sum), body)
	d.have += n
	switch {
	case errors.Is(err, unix.ENOSPC):
		return n, fault.Wrap(fault.DiskFull, err, "artifact %s", d.id)
	case err != nil:
		return n, transferError(ctx, err, d.id)
	}
	return n, nil
}

// accept reports whether a response contains the missing data.
func (d *download) accept(resp *http.Response) (bool, error) {
	if isJSON(resp) {
		return false, nil
	}
	switch resp.StatusCode {
	case http.StatusPartialContent:
		if rangeStart(resp) == d.have {
			return true, nil
		}
		return true, d.restartFor(resp)
	case http.StatusOK:
		if d.have > 0 { // the server ignored the range
			if err := d.restart(); err != nil {
				return false, fault.Wrap(fault.DataDirUnusable, err, "artifact %s", d.id)
			}
		}
		return true, nil
	case http.StatusRequestedRangeNotSatisfiable:
		return false, d.restartFor(resp)
	}
	return false, nil
}

// rangeStart returns the first offset of a partial response, or -1.
func rangeStart(resp *http.Response) int64 {
	var from int64
	if _, err := fmt.Sscanf(resp.Header.Get("Content-Range"), "bytes %d-", &from); err != nil {
		return -1
	}
	return from
}

// restartFor discards the partial download after the server failed to resume it. The next attempt starts at
// offset 0.
func (d *download) restartFor(resp *http.Response) error {
	return errors.Join(fault.New(fault.PeerUnavailable, "download of artifact %s: the server did not resume at byte %d: %s", d.id, d.have, resp.Status), d.restart())
}
