package cubelet_test

import (
	"bytes"
	"crypto/md5"
	"crypto/rand"
	"encoding/base64"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/transfer"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/test/service"
)

func TestSharingSurvivesAMove(t *testing.T) {
	t.Parallel()
	const heap, file = 16, 8 // MiB
	a, b, store := newFixture(t).open().withImage(), newFixture(t).open().withImage(), newStateStore(t)
	box, sum := a.startHeap(tenantRequest("a", ""), heap)
	text := rand.Text() + strings.Repeat("contents", file<<20/8)
	check(t, a.write(box, "/root/file", []byte(text)))
	var snapshots []string
	for range 3 {
		check(t, a.write(box, "/root/step", []byte(rand.Text())))
		snapshots = append(snapshots, a.snapshot(box, true).GetSnapshotId())
	}
	check(t, a.pause(box, 2, true))
	for _, i := range []int{2, 0, 1} {
		c := store.upload(a, transfer.Snapshot, snapshots[i], 0)
		if whole := a.cube.Snapshots(); c.Bytes > whole[0].GetSizeBytes()+whole[1].GetSizeBytes()+whole[2].GetSizeBytes() {
			t.Errorf("a copy has %d MiB, so its files travel twice", c.Bytes>>20)
		}
		check(t, store.install(b, c, 0))
	}
	used := func(f *fixture) (n int64) {
		for _, s := range f.cube.Snapshots() {
			n += s.GetSizeBytes()
		}
		return n
	}
	if here, there := used(a), used(b); there > here*13/10 || there < (heap+file)<<20 {
		t.Errorf("the snapshots took %d KiB, and take %d", here>>10, there>>10)
	}
	paused := store.upload(a, transfer.Sandbox, box, 2)
	check(t, store.install(b, paused, 2))
	check(t, b.resume(box, 3))
	if b.openMiB(box, ".pack") == 0 {
		t.Error("the resume has copied its pages")
	}
	if next := b.snapshot(box, true).GetSizeBytes(); next > heap<<20/4 {
		t.Errorf("the next snapshot takes %d KiB", next>>10)
	}
	b.mustHaveHeap(box, sum)
	b.mustRead(b.create(tenantRequest("a", snapshots[0])).GetSandboxId(), "/root/file", text)
	a.delete(box)
}

// watchedS3 counts the bytes of packs, by who transfers them.
type watchedS3 struct {
	service.S3Config
	direct, relayed atomic.Int64
	lastLink        atomic.Pointer[http.Request]
	// intercept, if set, gets each request with a presigned link, and reports whether it has responded.
	intercept atomic.Pointer[func(http.ResponseWriter, *http.Request) bool]
}

func newWatchedS3(t *testing.T) *watchedS3 {
	s := &watchedS3{S3Config: service.S3(t)}
	server, err := url.Parse(s.Endpoint)
	check(t, err)
	proxy := httputil.NewSingleHostReverseProxy(server)
	proxy.Transport = &http.Transport{DisableKeepAlives: true}
	proxy.ModifyResponse = func(resp *http.Response) error {
		counter, q := &s.relayed, resp.Request
		if q.URL.Query().Has("X-Amz-Signature") {
			counter = &s.direct
		}
		if strings.HasSuffix(q.URL.Path, ".pack") && resp.StatusCode/100 == 2 {
			counter.Add(max(q.ContentLength, resp.ContentLength))
		}
		return nil
	}
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("X-Amz-Signature") {
			s.lastLink.Store(r.Clone(t.Context()))
			if do := s.intercept.Load(); do != nil && (*do)(w, r) {
				return
			}
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	s.Endpoint = front.URL
	return s
}

// master returns one that has learned nothing yet.
func (s *watchedS3) master(t *testing.T, presign bool) stateStore {
	return newStateStoreIn(t, config.ArtifactStore{Backend: "s3", S3: config.S3{
		Endpoint: s.Endpoint, Bucket: s.Bucket, AccessKey: config.Secret(s.AccessKey), SecretKey: config.Secret(s.SecretKey), Presign: presign, PresignFor: time.Hour,
	}})
}

func (s *watchedS3) expect(t *testing.T, what string, direct, relayed bool) {
	t.Helper()
	if d, r := s.direct.Swap(0), s.relayed.Swap(0); d > 0 != direct || r > 0 != relayed {
		t.Errorf("%s: %d bytes were transferred directly, and %d relayed", what, d, r)
	}
}

func TestHostsTransferDirectly(t *testing.T) {
	t.Parallel()
	s3, a, b := newWatchedS3(t), newFixture(t), newFixture(t)
	a.cfg.Cubelet.AllowedRedirects = []string{strings.TrimPrefix(s3.Endpoint, "http://")}
	box := a.open().withImage().create(tenantRequest("a", "")).GetSandboxId()
	b.open().withImage() // it may not reach the store's private address
	// move uploads new data from a, and installs it on a host that has none of it.
	move := func(store stateStore, to *fixture, mib int, between func()) {
		t.Helper()
		data := make([]byte, mib<<20)
		_, _ = rand.Read(data) // it never fails
		check(t, a.write(box, "/root/file", data))
		c := store.upload(a, transfer.Snapshot, a.snapshot(box, false).GetSnapshotId(), 0)
		a.dropSnapshot(c.ID)
		between()
		check(t, store.install(to, c, 0))
		clone := to.create(tenantRequest("a", c.ID)).GetSandboxId()
		if got, err := to.read(clone, "/root/file"); err != nil || string(got) != string(data) {
			t.Fatalf("the file differs: %v", err)
		}
		to.delete(clone)
		to.dropSnapshot(c.ID)
	}
	store := s3.master(t, true)
	move(store, a, 20, func() {
		s3.expect(t, "an upload", true, false)
		put := s3.lastLink.Load()
		if put.URL.Query().Get("X-Amz-Expires") != "300" {
			t.Errorf("the link is valid for %s seconds", put.URL.Query().Get("X-Amz-Expires"))
		}
		other := make([]byte, put.ContentLength)
		sum := md5.Sum(other)
		for _, digest := range []string{put.Header.Get("Content-MD5"), base64.StdEncoding.EncodeToString(sum[:]), ""} {
			q, err := http.NewRequestWithContext(t.Context(), http.MethodPut, s3.Endpoint+put.URL.RequestURI(), bytes.NewReader(other))
			check(t, err)
			q.Header.Set("Content-MD5", digest)
			if resp, err := http.DefaultClient.Do(q); err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK {
				t.Errorf("a used link has stored other content, with the digest %q", digest)
			}
		}
	})
	s3.expect(t, "an install", true, false)
	move(store, b, 1, func() { s3.expect(t, "an upload", true, false) })
	s3.expect(t, "an install on a host that cannot reach the store", false, true)

	// The master relays a pack after a temporary refusal, or if a collector has replaced its object.
	for _, status := range []int{http.StatusServiceUnavailable, http.StatusNotFound} {
		s3.intercept.Store(new(func(w http.ResponseWriter, r *http.Request) bool {
			_, _ = io.Copy(io.Discard, r.Body) // the test fails without it
			w.WriteHeader(status)
			return true
		}))
		move(store, a, 1, func() {})
		s3.expect(t, http.StatusText(status), false, true)
	}
	s3.intercept.Store(new(func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodGet {
			w.WriteHeader(http.StatusPartialContent)
			_, _ = w.Write(make([]byte, 2<<20)) // the host may not read it all
		}
		return r.Method == http.MethodGet
	}))
	move(store, a, 1, func() { s3.expect(t, "an upload after temporary failures", true, false) })
	s3.expect(t, "altered data", false, true)

	s3.intercept.Store(new(func(_ http.ResponseWriter, r *http.Request) bool { return r.Method == http.MethodPut }))
	move(s3.master(t, true), a, 1, func() { s3.expect(t, "an upload to a store that accepts any content", false, true) })
	s3.expect(t, "an install from that store", true, false)
	s3.intercept.Store(nil)
	move(s3.master(t, false), a, 1, func() {})
	s3.expect(t, "without presign", false, true)

	// Damage is reported only when the master has read it too.
	c := store.upload(a, transfer.Snapshot, a.snapshot(box, true).GetSnapshotId(), 0)
	a.dropSnapshot(c.ID)
	packs, _ := filepath.Glob(filepath.Join(s3.Dir, s3.Bucket, "saved-state", "packs", "data", "*", c.Name+"_*")) // the pattern is valid
	content, err := os.ReadFile(packs[0])
	check(t, err)
	content[len(content)/2]++
	check(t, os.WriteFile(packs[0], content, 0o600))
	wantFault(t, "an altered pack", store.install(a, c, 0), fault.DurableCopyDamaged)
}
