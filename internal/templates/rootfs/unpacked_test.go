package rootfs_test

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/templates/rootfs"
	"github.com/paddock-dev/paddock/test/tier"
)

// siblings is a registry whose images share a large layer, and a cache.
type siblings struct {
	*server
	t      *testing.T
	base   v1.Layer
	dir    string // of the cache
	shared rootfs.Request
	denied atomic.Bool // the registry does not serve the base
}

func newSiblings(t *testing.T, dir string) *siblings {
	data := noise(5 << 20)
	s := &siblings{server: newServer(t), t: t, dir: dir, shared: request(t, "")}
	s.base = gzipLayer(t, archive(t, file("etc/passwd", "nobody:x:7:8::/:\n"), file("a", data[:1<<20+7]), file("b", data[1<<20:3<<20]), file("c", data[3<<20:])))
	s.shared.Cache, s.shared.KnownChunks, s.shared.TenantRegistries = cacheIn(t, dir), new(rootfs.KnownChunks), []string{"127.0.0.1:*"}
	digest, err := s.base.Digest()
	if err != nil {
		t.Fatal(err)
	}
	s.set(func(w http.ResponseWriter, r *http.Request) bool {
		deny := s.denied.Load() && isBlob(r) && strings.HasSuffix(r.URL.Path, digest.Hex)
		if deny {
			http.NotFound(w, r)
		}
		return deny
	})
	return s
}

// task pushes the base with one more layer, and returns a tenant's request for it.
func (s *siblings) task(tenant, name string, top []byte) rootfs.Request {
	r := s.shared
	r.Reference, r.Tenant, r.WorkDir = s.push(s.t, name, imageOf(s.t, runtime.GOARCH, s.base, gzipLayer(s.t, top))), tenant, s.t.TempDir()
	return r
}

// cold returns the receipt of a conversion without any cache.
func (s *siblings) cold(r rootfs.Request) string {
	r.Cache, r.KnownChunks, r.WorkDir = nil, nil, s.t.TempDir()
	return receiptText(s.t, mustWrite(s.t, r))
}

func (s *siblings) cached(sub string) []string {
	paths, err := filepath.Glob(filepath.Join(s.dir, sub, "*"))
	if err != nil {
		s.t.Fatal(err)
	}
	return paths
}

func TestASiblingHasTheBytesOfAColdConversion(t *testing.T) {
	s := newSiblings(t, t.TempDir())
	for i, top := range [][]byte{
		archive(t, file("task", "1")),
		archive(t, file(".wh.b", ""), file("a", "changed"), hardlink("twin", "c")),
		archive(t, file(".wh..wh..opq", ""), file("etc/passwd", "nobody:x:1:1::/:\n")),
	} {
		s.denied.Store(false)
		r := s.task("acme", "task", top)
		want := s.cold(r)
		s.denied.Store(i > 0) // only the first conversion needs the base
		if got := receiptText(t, mustWrite(t, r)); got != want {
			t.Errorf("task %d: got the receipt\n%s\nwant\n%s", i, got, want)
		}
		r.WorkDir = t.TempDir()
		if got := receiptText(t, builtImage{Result: mustStream(t, r, func() {})}); got != want {
			t.Errorf("task %d, streamed: got the receipt\n%s\nwant\n%s", i, got, want)
		}
	}
}

func TestAnUnpackedLayerServesOnlyItsTenantAndItsDigests(t *testing.T) {
	s, top := newSiblings(t, t.TempDir()), archive(t, file("task", "1"))
	mustWrite(t, s.task("acme", "first", top))
	s.denied.Store(true)
	for _, other := range []string{"beta", ""} {
		if _, _, err := write(t, t.Context(), s.task(other, "first", top)); !errors.Is(err, fault.ImageInvalid) {
			t.Errorf("tenant %q without the base: got %v", other, err)
		}
	}
	s.denied.Store(false)

	// Another blob claims the archive that the tenant has.
	s.base = compressedLayer{gzipLayer(t, archive(t, file("d", noise(3<<20)))).(compressedLayer).Layer, s.base.(compressedLayer).plain}
	for range 2 { // a rejected archive is not kept
		if _, _, err := write(t, t.Context(), s.task("acme", "forged", top)); !errors.Is(err, fault.LayerDigest) {
			t.Errorf("a wrong diff ID: got %v", err)
		}
	}
	if left := s.cached("partial"); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

func TestADamagedUnpackedLayerIsPulledAgain(t *testing.T) {
	s := newSiblings(t, t.TempDir())
	r := s.task("acme", "task", archive(t, file("task", "1")))
	want := receiptText(t, mustWrite(t, r))
	for name, damage := range map[string]func([]byte) []byte{
		"a changed byte": func(b []byte) []byte { b[len(b)/2]++; return b },
		"truncated":      func(b []byte) []byte { return b[:len(b)/2] },
		"empty":          func([]byte) []byte { return nil },
	} {
		path := s.cached("blobs")[0]
		b, err := os.ReadFile(path)
		if err == nil {
			err = os.WriteFile(path, damage(b), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		r.WorkDir = t.TempDir()
		if got := receiptText(t, mustWrite(t, r)); got != want {
			t.Errorf("%s: got the receipt\n%s\nwant\n%s", name, got, want)
		}
	}
}

func TestAConversionSurvivesAFullLayerCache(t *testing.T) {
	tier.Integration(t)
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=1g"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	s := newSiblings(t, dir)
	r := s.task("acme", "task", archive(t, file("task", "1")))
	want := s.cold(r)
	var shrink sync.Once
	s.set(func(http.ResponseWriter, *http.Request) bool {
		if len(s.cached("partial")) > 0 {
			shrink.Do(func() {
				if err := unix.Mount("", dir, "", unix.MS_REMOUNT, "size=2m"); err != nil {
					t.Error(err)
				}
			})
		}
		return false
	})
	if got := receiptText(t, mustWrite(t, r)); got != want || len(s.cached("*")) > 0 {
		t.Errorf("the cache has %v; got the receipt\n%s\nwant\n%s", s.cached("*"), got, want)
	}
}
