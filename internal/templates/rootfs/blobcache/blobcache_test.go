package blobcache_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/fail"
	"github.com/paddock-dev/paddock/internal/templates/rootfs/blobcache"
	"github.com/paddock-dev/paddock/test/testkit"
)

// layer is test data with its digest.
type layer struct {
	bytes  []byte
	digest string
}

func (l layer) size() int64 { return int64(len(l.bytes)) }

// layerOf returns a layer of n bytes derived from seed.
func layerOf(seed byte, n int) layer {
	b := bytes.Repeat([]byte{seed, 1, 2, 3, 5, 7, 11}, n/7+1)[:n]
	sum := sha256.Sum256(b)
	return layer{b, "sha256:" + hex.EncodeToString(sum[:])}
}

// fetch writes the layer in pieces.
func (l layer) fetch(ctx context.Context, w io.Writer) error {
	for rest := l.bytes; len(rest) > 0; {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		n, err := w.Write(rest[:min(len(rest), 1000)])
		if err != nil {
			return err
		}
		rest = rest[n:]
	}
	return nil
}

// countingFetch returns a Fetch that counts its calls in n.
func (l layer) countingFetch(n *atomic.Int32) blobcache.Fetch {
	return func(ctx context.Context, w io.Writer) error {
		n.Add(1)
		return l.fetch(ctx, w)
	}
}

func mustNotFetch(t *testing.T) blobcache.Fetch {
	return func(context.Context, io.Writer) error {
		t.Helper()
		t.Error("unexpected fetch")
		return errors.New("unexpected fetch")
	}
}

func open(t *testing.T, dir string, quota int64) *blobcache.Cache {
	t.Helper()
	c, err := blobcache.Open(blobcache.Options{Dir: dir, Quota: quota})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

func get(t *testing.T, c *blobcache.Cache, l layer, fetch blobcache.Fetch) *blobcache.Blob {
	t.Helper()
	b, err := c.Get(t.Context(), l.digest, l.size(), fetch)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func getAndClose(t *testing.T, c *blobcache.Cache, l layer, fetch blobcache.Fetch) {
	t.Helper()
	if err := get(t, c, l, fetch).Close(); err != nil {
		t.Fatal(err)
	}
}

func read(b *blobcache.Blob) ([]byte, error) {
	r, err := b.Open()
	if err != nil {
		return nil, err
	}
	all, err := io.ReadAll(r)
	return all, errors.Join(err, r.Close())
}

func check(t *testing.T, b *blobcache.Blob, l layer) {
	t.Helper()
	got, err := read(b)
	if err != nil || !bytes.Equal(got, l.bytes) || b.Size() != l.size() {
		t.Errorf("read %d bytes and %v, want %d", len(got), err, l.size())
	}
}

func names(t *testing.T, dir string) []string {
	t.Helper()
	list, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, e := range list {
		all = append(all, "sha256:"+e.Name())
	}
	return all
}

func blobs(t *testing.T, dir string) []string { return names(t, filepath.Join(dir, "blobs")) }

// checkNoPartials checks that no partial download remains.
func checkNoPartials(t *testing.T, dir string) {
	t.Helper()
	if n := names(t, filepath.Join(dir, "partial")); len(n) > 0 {
		t.Errorf("partial files remain: %v", n)
	}
}

func TestLayerIsFetchedOnceAndPersists(t *testing.T) {
	dir, l := t.TempDir(), layerOf('a', 100_000)
	var n atomic.Int32
	c := open(t, dir, 0)
	for range 3 {
		b := get(t, c, l, l.countingFetch(&n))
		check(t, b, l)
		check(t, b, l)
		for range 2 {
			if err := b.Close(); err != nil {
				t.Error(err)
			}
		}
		if _, err := b.Open(); err == nil {
			t.Error("Open succeeded after Close")
		}
	}
	b := get(t, open(t, dir, 0), l, l.countingFetch(&n))
	defer b.Close()
	check(t, b, l)
	if n.Load() != 1 {
		t.Errorf("%d fetches", n.Load())
	}
	checkNoPartials(t, dir)
}

func TestEmptyLayer(t *testing.T) {
	l := layerOf('e', 0)
	b := get(t, open(t, t.TempDir(), 0), l, l.fetch)
	defer b.Close()
	check(t, b, l)
}

func TestReaderOutlivesBlob(t *testing.T) {
	dir, l, other := t.TempDir(), layerOf('a', 1000), layerOf('b', 1000)
	c := open(t, dir, 1000)
	b := get(t, c, l, l.fetch)
	r, err := b.Open()
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	getAndClose(t, c, other, other.fetch) // would evict the first layer if it were not pinned
	if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, l.bytes) {
		t.Errorf("read %d bytes and %v", len(got), err)
	}
	if n := blobs(t, dir); len(n) != 1 || n[0] != l.digest {
		t.Errorf("cached %v, want the layer being read", n)
	}
	if err := r.Close(); err != nil {
		t.Error(err)
	}
}

func TestConcurrentCallersShareFetch(t *testing.T) {
	const callers = 64
	l, c := layerOf('a', 50_000), open(t, t.TempDir(), 0)
	var n atomic.Int32
	started, proceed := make(chan struct{}), make(chan struct{})
	fetch := func(ctx context.Context, w io.Writer) error {
		if n.Add(1) == 1 {
			close(started)
		}
		<-proceed
		return l.fetch(ctx, w)
	}
	var done sync.WaitGroup
	var good atomic.Int32
	for range callers {
		done.Go(func() {
			b, err := c.Get(t.Context(), l.digest, l.size(), fetch)
			if err != nil {
				t.Error(err)
				return
			}
			if got, err := read(b); err == nil && bytes.Equal(got, l.bytes) {
				good.Add(1)
			}
			if err := b.Close(); err != nil {
				t.Error(err)
			}
		})
	}
	<-started
	testkit.Eventually(t, "the callers to wait for the download", func() bool { return c.Waiting(l.digest, l.size()) == callers })
	close(proceed)
	done.Wait()
	if n.Load() != 1 || good.Load() != callers {
		t.Errorf("%d fetches, %d successful reads", n.Load(), good.Load())
	}
}

func TestCallerCancels(t *testing.T) {
	dir, l := t.TempDir(), layerOf('a', 5000)
	c := open(t, dir, 0)
	started, proceed, ended := make(chan struct{}), make(chan struct{}), make(chan error, 2)
	fetch := func(ctx context.Context, w io.Writer) error {
		started <- struct{}{}
		select {
		case <-proceed:
			return l.fetch(ctx, w)
		case <-ctx.Done():
			ended <- ctx.Err()
			return ctx.Err()
		}
	}
	type result struct {
		blob *blobcache.Blob
		err  error
	}
	getAsync := func(ctx context.Context) chan result {
		out := make(chan result, 1)
		go func() {
			b, err := c.Get(ctx, l.digest, l.size(), fetch)
			out <- result{b, err}
		}()
		return out
	}
	cause := errors.New("canceled by the test")
	first, cancel := context.WithCancelCause(t.Context())
	one := getAsync(first)
	<-started

	// The fetch continues if its first caller cancels while another waits.
	two := getAsync(t.Context())
	testkit.Eventually(t, "the callers to wait for the download", func() bool { return c.Waiting(l.digest, l.size()) == 2 })
	cancel(cause)
	if a := <-one; !errors.Is(a.err, cause) {
		t.Errorf("the canceled caller got %v", a.err)
	}
	close(proceed)
	a := <-two
	if a.err != nil {
		t.Fatal(a.err)
	}
	check(t, a.blob, l)
	if err := a.blob.Close(); err != nil {
		t.Error(err)
	}

	// When the last caller cancels, the fetch stops and leaves no files.
	if err := os.Remove(filepath.Join(dir, "blobs", l.digest[7:])); err != nil {
		t.Fatal(err)
	}
	proceed = make(chan struct{})
	second, cancel := context.WithCancelCause(t.Context())
	three := getAsync(second)
	<-started
	cancel(cause)
	if a := <-three; !errors.Is(a.err, cause) {
		t.Errorf("the canceled caller got %v", a.err)
	}
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("the fetch returned %v", err)
	}
	getAndClose(t, c, l, l.fetch)
	checkNoPartials(t, dir)
}

func TestFailureIsNotCached(t *testing.T) {
	dir, l := t.TempDir(), layerOf('a', 5000)
	c := open(t, dir, 0)
	down := errors.New("down")
	for _, c := range []struct {
		name  string
		fetch blobcache.Fetch
		want  error
	}{
		{"immediate failure", func(context.Context, io.Writer) error { return down }, down},
		{"failure after a partial write", func(_ context.Context, w io.Writer) error {
			_, err := w.Write(l.bytes[:99])
			return errors.Join(err, down)
		}, down},
		{"too few bytes", func(_ context.Context, w io.Writer) error { _, err := w.Write(l.bytes[:99]); return err }, fault.LayerDigest},
		{"too many bytes", func(_ context.Context, w io.Writer) error {
			_, err := w.Write(append(l.bytes[:l.size():l.size()], 'x'))
			return err
		}, fault.LayerDigest},
		{"masked write error", func(_ context.Context, w io.Writer) error {
			_, _ = w.Write(append(l.bytes[:l.size():l.size()], 'x'))
			return down
		}, fault.LayerDigest},
		{"wrong content", func(ctx context.Context, w io.Writer) error { return layerOf('b', 5000).fetch(ctx, w) }, fault.LayerDigest},
	} {
		if _, err := open(t, dir, 0).Get(t.Context(), l.digest, l.size(), c.fetch); !errors.Is(err, c.want) {
			t.Errorf("%s: %v", c.name, err)
		}
		checkNoPartials(t, dir)
		if n := blobs(t, dir); len(n) > 0 {
			t.Errorf("%s: cached %v", c.name, n)
		}
	}
	getAndClose(t, c, l, l.fetch)
}

// A waiter may have credentials that the first caller lacks.
func TestWaiterRetriesFailedFetch(t *testing.T) {
	l, c := layerOf('a', 5000), open(t, t.TempDir(), 0)
	started, proceed := make(chan struct{}), make(chan struct{})
	denied := fault.New(fault.ImageDenied, "no rights")
	first := make(chan error, 1)
	go func() {
		_, err := c.Get(t.Context(), l.digest, l.size(), func(context.Context, io.Writer) error {
			close(started)
			<-proceed
			return denied
		})
		first <- err
	}()
	<-started
	second := make(chan error, 1)
	go func() {
		b, err := c.Get(t.Context(), l.digest, l.size(), l.fetch)
		if err == nil {
			err = b.Close()
		}
		second <- err
	}()
	testkit.Eventually(t, "the callers to wait for the download", func() bool { return c.Waiting(l.digest, l.size()) == 2 })
	close(proceed)
	if err := <-first; !errors.Is(err, fault.ImageDenied) {
		t.Errorf("the unauthorized caller got %v", err)
	}
	if err := <-second; err != nil {
		t.Errorf("the authorized caller got %v", err)
	}
}

func TestInvalidDigestOrSize(t *testing.T) {
	c := open(t, t.TempDir(), 0)
	good := layerOf('a', 10)
	for _, digest := range []string{"", "sha256:", "sha512:" + good.digest[7:], good.digest[7:], good.digest + "00", "sha256:../../../../../../../../../../../../../../../../../../../etc/passwd0"} {
		if _, err := c.Get(t.Context(), digest, 10, mustNotFetch(t)); fault.Of(err) != fault.ImageInvalid {
			t.Errorf("%q: %v", digest, err)
		}
	}
	if _, err := c.Get(t.Context(), good.digest, -1, mustNotFetch(t)); fault.Of(err) != fault.ImageInvalid {
		t.Errorf("negative size: %v", err)
	}
}

func TestCloseStopsAFetch(t *testing.T) {
	dir, l := t.TempDir(), layerOf('a', 5000)
	c, err := blobcache.Open(blobcache.Options{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	started, got := make(chan struct{}), make(chan error, 1)
	go func() {
		_, err := c.Get(t.Context(), l.digest, l.size(), func(ctx context.Context, _ io.Writer) error {
			close(started)
			<-ctx.Done()
			return ctx.Err()
		})
		got <- err
	}()
	<-started
	if err := c.Close(); err != nil {
		t.Error(err)
	}
	if err := <-got; !errors.Is(err, context.Canceled) {
		t.Errorf("the caller got %v", err)
	}
	if _, err := c.Get(t.Context(), l.digest, l.size(), mustNotFetch(t)); fault.Of(err) != fault.Cancelled {
		t.Errorf("after Close: %v", err)
	}
	checkNoPartials(t, dir)
}

func TestFailedStepLeavesNoPartial(t *testing.T) {
	for _, point := range []string{"claimed", "reserved", "write", "written", "synced", "renamed"} {
		dir, l := t.TempDir(), layerOf('a', 5000)
		c := open(t, dir, 0)
		disarm := fail.Arm("blobcache."+point, "error")
		_, err := c.Get(t.Context(), l.digest, l.size(), l.fetch)
		if !errors.Is(err, fail.ErrInjected) || fail.Visits("blobcache."+point) == 0 {
			t.Errorf("%s: %v", point, err)
		}
		disarm()
		checkNoPartials(t, dir)
		b := get(t, c, l, l.fetch)
		check(t, b, l)
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	}
}

// An empty Dir must not mean the working directory.
func TestOpenRequiresDir(t *testing.T) {
	t.Chdir(t.TempDir())
	if _, err := blobcache.Open(blobcache.Options{}); !errors.Is(err, fault.DataDirUnusable) {
		t.Errorf("got %v", err)
	}
	if left, err := os.ReadDir("."); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}
