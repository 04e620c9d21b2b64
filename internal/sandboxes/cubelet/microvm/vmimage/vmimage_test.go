package vmimage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func patch(t *testing.T, path string, at int64, data []byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	check(t, err)
	_, err = f.WriteAt(data, at)
	check(t, errors.Join(err, f.Close()))
}

func words(values ...uint64) (b []byte) {
	for _, v := range values {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	return b
}

// The cubelet's tests flatten overlays that QEMU has written. These are the ones that it should not write.
func TestFlatten(t *testing.T) {
	const l2, data = l1At + blockBytes, l1At + 2*blockBytes
	block := func(text string) string { return strings.Repeat(text, blockBytes) }
	for name, c := range map[string]struct {
		l1      uint64
		entries []uint64
		want    string // empty for an error
	}{
		"unchanged":         {0, nil, block("o") + block("o") + "o"},
		"changed":           {l2 | copiedFlag, []uint64{data | zeroFlag, 0, data | copiedFlag}, block("\x00") + block("o") + "n"},
		"beyond the disk":   {l2, []uint64{0, 0, 0, data}, ""},
		"compressed":        {l2, []uint64{data | 1<<62}, ""},
		"table beyond file": {1 << 40, nil, ""},
	} {
		t.Chdir(t.TempDir())
		patch(t, "backing", 0, []byte(block("oo")+"o"))
		check(t, CreateOverlay("overlay", "backing"))
		patch(t, "overlay", l1At, words(c.l1))
		patch(t, "overlay", l2, words(c.entries...))
		patch(t, "overlay", data, []byte(block("n")))
		err := Flatten(t.Context(), "flat", "overlay", "backing")
		if got, _ := os.ReadFile("flat"); (err != nil) != (c.want == "") || err == nil && string(got) != c.want {
			t.Errorf("%s: %d bytes, %v", name, len(got), err)
		}
	}
}

func TestWithoutRAMRejectsOtherLayouts(t *testing.T) {
	const ram, pages = 1 << 20, 1 << 20
	head := slices.Concat([]byte("\x03ram"), words(ram), []byte{0, 0, 0, 1}, words(pageBytes))
	bitmap := uint64(len(head) + 16)
	for offsets, valid := range map[[2]uint64]bool{{bitmap, pages}: true, {0, pages}: false, {bitmap, pages + 1}: false, {bitmap, 2 * pages}: false, {bitmap, 1 << 63}: false} {
		t.Chdir(t.TempDir())
		patch(t, "all", 0, slices.Concat(head, words(offsets[:]...), []byte("bitmap")))
		patch(t, "all", pages+ram-4, []byte("pagedevices"))
		at, err := WithoutRAM("small", "all", ram)
		got, _ := os.ReadFile("small")
		if (err == nil) != valid || valid && (at != pages || string(bytes.TrimLeft(got[bitmap:], "\x00")) != "devices") {
			t.Errorf("%v: offset %d, %v", offsets, at, err)
		}
	}
}

func TestChecksumsIgnoreHolesButNotPositions(t *testing.T) {
	t.Chdir(t.TempDir())
	var v Verifier
	patch(t, "file", 5*blockBytes+7, []byte("x"))
	check(t, v.Seal(t.Context(), ".", []string{"file"}))
	patch(t, "file", 0, make([]byte, 3*blockBytes))
	check(t, v.Verify(t.Context(), ".", []string{"file"}, false))
	patch(t, "file", 5*blockBytes+7, []byte{0})
	patch(t, "file", blockBytes+7, []byte("x"))
	if err := v.Verify(t.Context(), ".", []string{"file"}, false); !errors.Is(err, fault.MemoryImageDamaged) {
		t.Errorf("a moved block: %v", err)
	}
}
