package cubelet_test

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/testkit"
)

// ensureFrom makes the host download the image from handle.
func ensureFrom(t *testing.T, f *fixture, handle http.HandlerFunc, change func(*hostpb.EnsureArtifactRequest)) (int64, error) {
	t.Helper()
	s := httptest.NewServer(handle)
	defer s.Close()
	r := f.artifactRequest()
	r.Url = s.URL
	if change != nil {
		change(r)
	}
	resp, err := f.host.EnsureArtifact(f.ctx(), r)
	return resp.GetFetchedBytes(), serve.FromGRPC(err)
}

func serveTemplate(rw http.ResponseWriter, r *http.Request) {
	http.ServeContent(rw, r, "image", time.Time{}, bytes.NewReader(template.bytes))
}

// imageFiles lists the host's images directory.
func imageFiles(t *testing.T, f *fixture) string {
	names, err := os.ReadDir(f.path("images"))
	check(t, err)
	var list []string
	for _, n := range names {
		list = append(list, n.Name())
	}
	return strings.Join(list, " ")
}

func TestArtifactIsFetchedOnce(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open()
	var requests atomic.Int32
	handle := func(rw http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		f.serveImage(rw, r)
	}
	s := httptest.NewServer(http.HandlerFunc(handle))
	defer s.Close()
	r := f.artifactRequest()
	r.Url = s.URL
	var group sync.WaitGroup
	for range 4 {
		group.Go(func() {
			if _, err := f.host.EnsureArtifact(f.ctx(), r); err != nil {
				t.Error(err)
			}
		})
	}
	group.Wait()
	resp, err := f.host.EnsureArtifact(f.ctx(), r)
	if err != nil || resp.GetFetchedBytes() != 0 {
		t.Errorf("already downloaded: %v, %v", resp, err)
	}
	if n := requests.Load(); n != 1 {
		t.Errorf("it was downloaded %d times", n)
	}
	if b, err := os.ReadFile(f.path("images", artifactID+".ext4")); err != nil || !bytes.Equal(b, template.bytes) {
		t.Errorf("%d bytes of %d, %v", len(b), len(template.bytes), err)
	}
	_, err = f.host.RemoveArtifact(f.ctx(), &hostpb.RemoveArtifactRequest{ArtifactId: artifactID})
	check(t, err)
	_, err = f.host.RemoveArtifact(f.ctx(), &hostpb.RemoveArtifactRequest{ArtifactId: artifactID}) // removal is idempotent
	check(t, err)
	if got := imageFiles(t, f); got != "" {
		t.Errorf("left: %s", got)
	}
}

// An interrupted download resumes at its offset instead of starting over.
func TestInterruptedDownloadResumes(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open()
	var sent atomic.Int64
	n, err := ensureFrom(t, f, func(rw http.ResponseWriter, r *http.Request) {
		breaking := &abortingWriter{ResponseWriter: rw, left: len(template.bytes) / 3}
		serveTemplate(breaking, r)
		sent.Add(int64(breaking.wrote))
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if total := int64(len(template.bytes)); n != total || sent.Load() > total+total/4 {
		t.Errorf("fetched %d, sent %d of %d bytes", n, sent.Load(), total)
	}
}

// abortingWriter aborts the connection after a given number of bytes.
type abortingWriter struct {
	http.ResponseWriter
	left, wrote int
}

func (b *abortingWriter) Write(p []byte) (int, error) {
	if b.left <= 0 {
		panic(http.ErrAbortHandler)
	}
	n, err := b.ResponseWriter.Write(p[:min(len(p), b.left)])
	b.left, b.wrote = b.left-n, b.wrote+n
	if err == nil && n < len(p) {
		panic(http.ErrAbortHandler)
	}
	return n, err
}

// The next caller reuses the partial download of one that canceled.
func TestAbandonedDownloadResumes(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open()
	const part = 8 << 20
	stuck, canceled := make(chan struct{}), make(chan struct{})
	s := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Range") != "" {
			serveTemplate(rw, r)
			return
		}
		rw.Header().Set("Content-Length", strconv.Itoa(len(template.bytes)))
		_, _ = rw.Write(template.bytes[:part])
		rw.(http.Flusher).Flush()
		select {
		case <-r.Context().Done():
			close(canceled)
		case <-stuck:
		}
	}))
	defer s.Close()
	defer close(stuck)
	r := f.artifactRequest()
	r.Url = s.URL
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		defer cancel()
		testkit.Eventually(t, "the first part is on disk", func() bool {
			parts, err := filepath.Glob(f.path("images", "*.download"))
			if err != nil || len(parts) != 1 {
				return false
			}
			info, err := os.Stat(parts[0])
			return err == nil && info.Size() == part
		})
	}()
	if _, err := f.host.EnsureArtifact(ctx, r); err == nil {
		t.Fatal("a stuck download succeeded")
	}
	<-canceled // an earlier call would join the stalled download
	resp, err := f.host.EnsureArtifact(f.ctx(), r)
	check(t, err)
	if got, want := resp.GetFetchedBytes(), int64(len(template.bytes)-part); got != want {
		t.Errorf("fetched %d bytes, want the missing %d", got, want)
	}
}

func TestDownloadErrors(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open()
	respondJSON := func(status int, body string) http.HandlerFunc {
		return func(rw http.ResponseWriter, _ *http.Request) {
			rw.Header().Set("Content-Type", "application/json")
			rw.WriteHeader(status)
			_, _ = rw.Write([]byte(body))
		}
	}
	const gone = `{"requestID":"r","ret":{"ret_code":130404,"ret_msg":"gone"},"error":{"code":"artifact_not_found","message":"it is gone","retryable":false}}`
	for name, c := range map[string]struct {
		handle http.HandlerFunc
		change func(*hostpb.EnsureArtifactRequest)
		want   *fault.Code
	}{
		"not found":                 {respondJSON(404, gone), nil, fault.ArtifactNotFound},
		"not found with status 200": {respondJSON(200, gone), nil, fault.ArtifactNotFound},
		"wrong token":               {f.serveImage, func(r *hostpb.EnsureArtifactRequest) { r.Token = "another" }, fault.PeerUnavailable},
		"wrong checksum":            {serveTemplate, func(r *hostpb.EnsureArtifactRequest) { r.Sha256 = strings.Repeat("0", 64) }, fault.ArtifactCorrupt},
		"too short":                 {serveTemplate, func(r *hostpb.EnsureArtifactRequest) { r.SizeBytes += 4096 }, fault.ArtifactCorrupt},
		"too long":                  {serveTemplate, func(r *hostpb.EnsureArtifactRequest) { r.SizeBytes -= 4096 }, fault.ArtifactCorrupt},
		"disk full":                 {serveTemplate, func(r *hostpb.EnsureArtifactRequest) { r.SizeBytes = 1 << 50 }, fault.DiskFull},
		"no checksum":               {serveTemplate, func(r *hostpb.EnsureArtifactRequest) { r.Sha256 = "" }, fault.InvalidInput},
		"invalid id":                {serveTemplate, func(r *hostpb.EnsureArtifactRequest) { r.ArtifactId = "../../x" }, fault.InvalidInput},
		"server unreachable":        {serveTemplate, func(r *hostpb.EnsureArtifactRequest) { r.Url = "http://127.0.0.1:1/" }, fault.PeerUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := ensureFrom(t, f, c.handle, c.change); !errors.Is(err, c.want) {
				t.Errorf("%v, want %s", err, c.want.Name)
			}
			if got := imageFiles(t, f); strings.Contains(got, artifactID+".ext4 ") || strings.HasSuffix(got, ".ext4") || strings.HasSuffix(got, ".json") {
				t.Errorf("stored files: %s", got)
			}
		})
	}
	// The failures do not prevent a valid download.
	f.download()
}

// An artifact whose content changed under the same ID is downloaded again. Sandboxes that use the old
// content keep running.
func TestNewVersionOfAnArtifact(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().download()
	s := f.create(request())
	changed := bytes.Clone(template.bytes)
	changed[len(changed)-1]++
	serveChanged := func(rw http.ResponseWriter, r *http.Request) {
		http.ServeContent(rw, r, "image", time.Time{}, bytes.NewReader(changed))
	}
	_, err := ensureFrom(t, f, serveChanged, func(r *hostpb.EnsureArtifactRequest) { r.Sha256 = sumOf(changed) })
	check(t, err)
	if got := f.exec(s.GetSandboxId(), "probe", "echo", "on"); got.out != "on\n" {
		t.Errorf("%+v", got)
	}
}

func TestDownloadSendsArtifactToken(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open()
	var got atomic.Value
	_, err := ensureFrom(t, f, func(rw http.ResponseWriter, r *http.Request) {
		got.Store(r.Header.Get(roleapi.HeaderArtifactToken))
		serveTemplate(rw, r)
	}, nil)
	if err != nil || got.Load() != artifactToken {
		t.Errorf("token %q, %v", got.Load(), err)
	}
}
