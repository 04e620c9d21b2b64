package rootfs_test

import (
	"archive/tar"
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/templates/rootfs"
)

func TestReorderFollowsTheBase(t *testing.T) {
	long := strings.Repeat("n", 200)
	base := mustBuild(t, plainBuild(t, archive(t, file("z", "1"), file("changed", "2")), archive(t, file(long, "3"), file("d/a", "4"))))
	placement, err := rootfs.PlacementOf(t.Context(), base.im)
	if err != nil {
		t.Fatal(err)
	}
	reorder := func(tree []byte) []byte {
		var out bytes.Buffer
		if err := placement.Reorder(t.Context(), &out, bytes.NewReader(tree), int64(len(tree)), rootfs.Limits{}); err != nil {
			t.Fatal(err)
		}
		return out.Bytes()
	}
	tree := archive(t, file("added", "5"), file("changed", "22"), file("d/a", "4"), hardlink("link", "d/a"), file(long, "3"), file("z", "1"), dir("d/"))
	want := archive(t, dir("d/"), file("z", "1"), file(long, "3"), file("d/a", "4"), file("added", "5"), file("changed", "22"), hardlink("link", "d/a"))
	if !bytes.Equal(reorder(tree), want) {
		t.Error("wrong order or contents")
	}
	end := archive(t)
	holes := bytes.TrimRight(sparse(t, "holes", map[int64]string{1 << 20: "data"}), "\x00")
	holes = append(holes, make([]byte, -len(holes)&511)...) // pad its last block
	first, err := tar.NewReader(bytes.NewReader(reorder(slices.Concat(holes, archive(t, file("z", "1")))))).Next()
	if err != nil || first.Name != "z" {
		t.Errorf("the entry after a sparse file: %+v, %v", first, err)
	}
	if cut := tree[:len(tree)-len(end)-100]; !bytes.Equal(reorder(cut), cut) {
		t.Error("a truncated archive was changed")
	}
}
