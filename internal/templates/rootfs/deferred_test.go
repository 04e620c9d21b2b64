package rootfs_test

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/templates/rootfs"
)

// localRequest returns a request for a layout of uncompressed layers.
func localRequest(t *testing.T, layers ...[]byte) rootfs.Request {
	t.Helper()
	var bare []v1.Layer
	for _, l := range layers {
		bare = append(bare, uncompressedLayer(l))
	}
	dir := filepath.Join(t.TempDir(), "layout")
	if _, err := layout.Write(dir, mutate.AppendManifests(empty.Index, mutate.IndexAddendum{Add: imageOf(t, runtime.GOARCH, bare...)})); err != nil {
		t.Fatal(err)
	}
	r := request(t, "oci:"+dir)
	r.Local = true
	return r
}

func TestDeferredContentsGiveTheSameImage(t *testing.T) {
	stacks, known := goldenStacks(t), new(rootfs.KnownChunks) // shared, so a wrong match would show
	pair := archive(t, file("a", "1"), file("b", "2"))
	for name, layers := range map[string]func(*testing.T) [][]byte{
		"stack":     func(*testing.T) [][]byte { return stacks["stack"] },
		"compacted": func(*testing.T) [][]byte { return stacks["gaps"] },
		"files that are read back, hidden, empty or zeros": func(t *testing.T) [][]byte {
			return [][]byte{
				archive(t, file("etc/passwd", "nobody:x:7:8::/:\n"), file("etc/ssl/certs/ca-certificates.crt", "old\n"), file("empty", ""),
					file("hidden", noise(3*rootfs.ChunkSize)), file("zeros", strings.Repeat("\x00", 3*rootfs.ChunkSize)), file("across", noise(rootfs.ChunkSize+5))),
				archive(t, file(".wh.hidden", ""), hardlink("twin", "across"), file("across", "new")),
			}
		},
		"one layer, in which other files are hidden": func(t *testing.T) [][]byte { return [][]byte{pair, archive(t, file(".wh.a", ""))} },
		"the same layer, whole":                      func(*testing.T) [][]byte { return [][]byte{pair} },
		"another layer with the same sizes":          func(t *testing.T) [][]byte { return [][]byte{archive(t, file("a", "3"), file("b", "4"))} },
		"sparse": func(t *testing.T) [][]byte {
			return [][]byte{archive(t, file("a", "a")), sparse(t, "holes", map[int64]string{5: "x", 3 << 20: "y"}), archive(t, file("b", "b"))}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := localRequest(t, layers(t)...)
			r.EgressCA = pemFile(t)
			want := receiptText(t, mustWrite(t, r))
			for _, r.Verified = range []bool{false, true} {
				r.KnownChunks, r.WorkDir = known, t.TempDir()
				if got := receiptText(t, builtImage{Result: mustStream(t, r, func() {})}); got != want {
					t.Errorf("streamed, verified %t: got the receipt\n%s\nwant\n%s", r.Verified, got, want)
				}
			}
			for _, r.Uncached = range []bool{false, true} {
				r.Verified, r.KnownChunks, r.WorkDir = true, known, t.TempDir()
				if got := receiptText(t, mustWrite(t, r)); got != want {
					t.Errorf("uncached %t: got the receipt\n%s\nwant\n%s", r.Uncached, got, want)
				}
			}
		})
	}
}

func TestADamagedLayerDoesNotAffectAnotherTenant(t *testing.T) {
	layer, known := archive(t, file("a", noise(4*rootfs.ChunkSize))), new(rootfs.KnownChunks)
	damaged := localRequest(t, layer)
	blob := filepath.Join(strings.TrimPrefix(damaged.Reference, "oci:"), "blobs", "sha256", fmt.Sprintf("%x", sha256.Sum256(layer)))
	changed := slices.Clone(layer)
	changed[len(changed)/2]++
	if err := os.WriteFile(blob, changed, 0o600); err != nil {
		t.Fatal(err)
	}
	damaged.Verified, damaged.Tenant, damaged.KnownChunks = true, "one", known
	mustWrite(t, damaged)

	r := localRequest(t, layer)
	r.Verified, r.Tenant = true, "other"
	want := receiptText(t, mustWrite(t, r))
	r.KnownChunks, r.WorkDir = known, t.TempDir()
	if got := receiptText(t, mustWrite(t, r)); got != want {
		t.Errorf("got the receipt\n%s\nwant\n%s", got, want)
	}
}

func TestTruncatedDeferredFile(t *testing.T) {
	r := localRequest(t, archive(t, file("a", noise(10_000)))[:5000])
	r.Verified = true
	if _, _, err := write(t, t.Context(), r); err == nil || fault.Of(err) != fault.LayerArchive || len(listDir(t, r.WorkDir)) > 0 {
		t.Errorf("got %v, and %v was left", err, listDir(t, r.WorkDir))
	}
}
