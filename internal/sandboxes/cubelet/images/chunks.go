package images

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/platform/sketch"
	"github.com/paddock-dev/paddock/internal/platform/wake"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/internal/templates/artifact"
)

const (
	maxManifest = 80 << 20 // encoded size
	writeback   = 8 << 20  // bytes written before writeback is triggered
)

// errUnusableManifest means that a chunked download cannot succeed, but a whole-file download may.
var errUnusableManifest = errors.New("unusable chunk manifest")

// remoteManifest is the origin's description of an artifact.
type remoteManifest struct {
	*artifact.Manifest
	sums    []artifact.Sum
	inPacks bool // the origin may have links to packs
}

// readManifest downloads and validates the artifact's manifest. n is the number of bytes transferred.
func (s *Store) readManifest(ctx context.Context, r *hostpb.EnsureArtifactRequest, want metadata) (man remoteManifest, n int64, err error) {
	o := s.origin(r)
	o.url = r.GetManifestUrl()
	var body []byte
	err = retry(ctx, func() (int64, error) {
		b, header, err := s.downloadManifest(ctx, o)
		body, n, man.inPacks = b, n+int64(len(b)), header.Get(artifact.HeaderLayout) != ""
		return 0, err
	})
	if err != nil {
		if !fault.Of(err).Class.Retry && !errors.Is(err, fault.TokenExpired) && ctx.Err() == nil {
			err = fmt.Errorf("%w: %w", errUnusableManifest, err)
		}
		return man, n, err
	}
	if known, sum := r.GetManifestSha256(), sha256.Sum256(body); known != "" && hex.EncodeToString(sum[:]) != known {
		return man, n, fmt.Errorf("%w: its sha256 does not match the expected %s", errUnusableManifest, known)
	}
	man.Manifest, man.sums, err = artifact.ReadManifest(body)
	if err == nil && (man.SHA256 != want.SHA256 || man.SizeBytes != want.Size) {
		err = fault.New(fault.InvalidInput, "chunk manifest of artifact %s describes a different file: %d bytes with sha256 %.64s", o.id, man.SizeBytes, man.SHA256)
	}
	if err != nil {
		return man, n, fmt.Errorf("%w: %w", errUnusableManifest, err)
	}
	return man, n, nil
}

func (s *Store) downloadManifest(ctx context.Context, o *origin) ([]byte, http.Header, error) {
	ctx, alive, stop := withStallTimeout(ctx, s.stall.origin)
	defer stop()
	resp, err := o.get(ctx, "")
	if err != nil {
		return nil, nil, transferError(ctx, err, o.id)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK || resp.Header.Get("Content-Type") != artifact.ManifestType {
		return nil, nil, responseError(resp, o.id)
	}
	b, err := io.ReadAll(&progressReader{r: io.LimitReader(resp.Body, maxManifest), alive: alive})
	if err != nil {
		return b, nil, transferError(ctx, err, o.id)
	}
	return b, resp.Header, nil
}

// assembly is an artifact being assembled from chunks in a sparse file.
type assembly struct {
	store *Store
	id    string
	want  metadata
	chunk int64
	sums  []artifact.Sum
	file  *os.File

	inPacks bool // see remoteManifest

	progress wake.Signal // wakes verify
	flush    wake.Signal // wakes flushBehind

	mu        sync.Mutex
	have      []bool   // in the file and verified
	crcs      []uint32 // of those chunks
	pending   map[artifact.Sum][]int
	unflushed int64 // bytes since the last writeback
	got       Traffic
}

// assemble builds the artifact from chunks, verifies it and commits it. Verified chunks survive an
// interrupted transfer or a crash.
func (s *Store) assemble(ctx context.Context, r *hostpb.EnsureArtifactRequest, want metadata, man remoteManifest) (got Traffic, err error) {
	id, sums := r.GetArtifactId(), man.sums
	want.Sketch = sketch.Of(slices.Values(sums), sketchBins)
	part := s.partPath(id, want, partSuffix)
	f, err := os.OpenFile(part, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return got, fault.Wrap(fault.DataDirUnusable, err, "artifact %s", id)
	}
	defer func() {
		err = errors.Join(err, f.Close())
		if err != nil && (want.Cached || !resumable(err)) {
			_ = os.Remove(part) // on failure, a later Sweep removes it
		}
	}()
	a := &assembly{
		store: s, id: id, want: want, chunk: man.ChunkBytes, sums: sums, file: f, inPacks: man.inPacks,
		progress: wake.New(), flush: wake.New(), have: make([]bool, len(sums)), crcs: make([]uint32, len(sums)), pending: map[artifact.Sum][]int{},
	}
	if err := a.resume(); err != nil {
		return got, fault.Wrap(fault.DataDirUnusable, err, "artifact %s", id)
	}
	shared := false
	if s.shares {
		if shared, err = a.shareLocal(ctx); err != nil {
			return got, err
		}
	}
	if err := s.reserve(ctx, id, want, a.missing()); err != nil {
		return got, err
	}
	stop := a.flushBehind()
	defer stop()
	group, groupCtx := errgroup.WithContext(ctx)
	if r.GetManifestSha256() == "" { // otherwise the verified manifest authenticates each chunk
		group.Go(func() error { return a.verify(groupCtx) })
	}
	group.Go(func() error {
		if !shared {
			if err := a.copyLocal(groupCtx, r.GetManifestSha256() != ""); err != nil {
				return err
			}
		}
		return a.fetchRemote(groupCtx, r)
	})
	if err := group.Wait(); err != nil {
		return a.got, err
	}
	if n := a.missing(); n > 0 { // with a manifest, nothing else would notice a hole
		return a.got, fault.New(fault.DataDirUnusable, "artifact %s: %d bytes were not written", id, n)
	}
	return a.got, a.commit(man.Manifest)
}

// commit installs the complete file.
func (a *assembly) commit(man *artifact.Manifest) error {
	if err := finish(a.file, a.id, a.want.Size); err != nil {
		return err
	}
	return a.store.commit(a.id, a.file.Name(), a.want, &localManifest{Manifest: *man, CRCs: a.crcs})
}

// span returns the byte range of chunk i.
func (a *assembly) span(i int) (off, size int64) {
	off = int64(i) * a.chunk
	return off, min(a.chunk, a.want.Size-off)
}

// resume verifies the chunks left by an earlier call and records which are missing. Zero chunks stay holes.
func (a *assembly) resume() error {
	if err := a.file.Truncate(a.want.Size); err != nil {
		return err
	}
	b := make([]byte, a.chunk)
	data := int64(-1) // offset of the next byte outside a hole
	for i, sum := range a.sums {
		off, size := a.span(i)
		if !sum.Zero() && data < off+size {
			if data < off {
				var err error
				if data, err = unix.Seek(int(a.file.Fd()), off, unix.SEEK_DATA); errors.Is(err, unix.ENXIO) {
					data, err = a.want.Size, nil // holes to the end
				}
				if err != nil {
					return err
				}
			}
			if data < off+size {
				if _, err := a.file.ReadAt(b[:size], off); err != nil {
					return err
				}
				a.have[i], a.crcs[i] = sha256.Sum256(b[:size]) == sum, chunkCRC(sum, b[:size])
			}
		}
		if a.have[i] = a.have[i] || sum.Zero(); !a.have[i] {
			a.pending[sum] = append(a.pending[sum], i)
		}
	}
	return nil
}

// missing returns the number of bytes still to be written.
func (a *assembly) missing() (n int64) {
	for i, present := range a.have {
		if !present {
			_, size := a.span(i)
			n += size
		}
	}
	return n
}

// place writes a verified chunk at every offset where it occurs. to must write to a.file.
func (a *assembly) place(sum artifact.Sum, crc uint32, b []byte, to io.WriterAt) error {
	a.mu.Lock()
	where := a.pending[sum]
	delete(a.pending, sum)
	a.mu.Unlock()
	for _, i := range where {
		off, size := a.span(i)
		if _, err := to.WriteAt(b, off); err != nil {
			return a.diskFault(err)
		}
		a.mu.Lock()
		a.have[i], a.crcs[i] = true, crc
		a.unflushed += size
		needFlush := a.unflushed >= writeback
		if needFlush {
			a.unflushed = 0
		}
		a.mu.Unlock()
		a.progress.Fire()
		if needFlush {
			a.flush.Fire()
		}
	}
	return fail.Point("cubelet.artifact.chunk")
}

// flushBehind starts writeback during the download, so that the final fsync has little left to do.
func (a *assembly) flushBehind() (stop func()) {
	var done sync.WaitGroup
	done.Go(func() {
		for range a.flush {
			_ = unix.SyncFileRange(int(a.file.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE) // only a hint
		}
	})
	return func() {
		close(a.flush)
		done.Wait()
	}
}

func (a *assembly) diskFault(err error) error {
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		return fault.Wrap(fault.DiskFull, err, "artifact %s", a.id)
	}
	return fault.Wrap(fault.DataDirUnusable, err, "artifact %s", a.id)
}

// wanted reports whether a chunk is still missing.
func (a *assembly) wanted(sum artifact.Sum) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.pending[sum]) > 0
}

// verify hashes the file in order as its chunks arrive and compares the result with the expected checksum.
// It does not trust the manifest, the peers or the disk.
func (a *assembly) verify(ctx context.Context) error {
	whole := sha256.New()
	b, zeros := make([]byte, a.chunk), make([]byte, a.chunk)
	for i, sum := range a.sums {
		if err := a.await(ctx, i); err != nil {
			return err
		}
		off, size := a.span(i)
		if sum.Zero() {
			_, _ = whole.Write(zeros[:size]) // a hash never fails
			continue
		}
		if _, err := a.file.ReadAt(b[:size], off); err != nil {
			return fault.Wrap(fault.DataDirUnusable, err, "artifact %s", a.id)
		}
		_, _ = whole.Write(b[:size])
	}
	if got := hex.EncodeToString(whole.Sum(nil)); got != a.want.SHA256 {
		return fmt.Errorf("%w: the assembled chunks have sha256 %s, want %s", errUnusableManifest, got, a.want.SHA256)
	}
	return nil
}

func (a *assembly) await(ctx context.Context, i int) error {
	for {
		a.mu.Lock()
		present := a.have[i]
		a.mu.Unlock()
		if present {
			return nil
		}
		select {
		case <-a.progress:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
