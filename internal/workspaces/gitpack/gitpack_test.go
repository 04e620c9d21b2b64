package gitpack

import (
	"bytes"
	"compress/zlib"
	"crypto/sha1"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// builder writes packs that Git would not.
type builder struct {
	body  bytes.Buffer
	count uint32
}

func (b *builder) entry(t Type, size uint64, base, content string) {
	b.body.Write(binary.AppendUvarint([]byte{0x80 | byte(t)<<4 | byte(size&15)}, size>>4))
	b.body.WriteString(base)
	z, _ := zlib.NewWriterLevel(&b.body, zlib.NoCompression)
	fmt.Fprint(z, content)
	z.Close()
	b.count++
}

// object adds an object, and returns its raw id.
func (b *builder) object(t Type, content string) string {
	b.entry(t, uint64(len(content)), "", content)
	id := sha1.Sum(fmt.Appendf(nil, "%s %d\x00%s", typeNames[t], len(content), content))
	return string(id[:])
}

func (b *builder) commit(tree string) string {
	return hex.EncodeToString([]byte(b.object(Commit, fmt.Sprintf("tree %x\nauthor a\n\nmessage", b.object(Tree, tree)))))
}

func (b *builder) delta(base, instructions string) {
	b.entry(refDelta, uint64(len(instructions)), base, instructions)
}

func (b *builder) pack() []byte {
	pack := slices.Concat(binary.BigEndian.AppendUint32([]byte("PACK\x00\x00\x00\x02"), b.count), b.body.Bytes())
	sum := sha1.Sum(pack)
	return append(pack, sum[:]...)
}

func add(t *testing.T, pack []byte) (*Store, []*Object, error) {
	scratch, err := os.Create(filepath.Join(t.TempDir(), "scratch"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { scratch.Close() })
	s := NewStore(scratch, "sha1")
	entries, err := s.Add(t.Context(), bytes.NewReader(pack))
	return s, entries, err
}

func TestMalformedPacks(t *testing.T) {
	t.Parallel()
	for want, build := range map[string]func(*builder){
		"declared size":         func(b *builder) { b.entry(Blob, 2, "", "longer") },
		"unknown object type":   func(b *builder) { b.entry(5, 1, "", "x") },
		"not an earlier entry":  func(b *builder) { b.entry(offsetDelta, 1, "\x00", "x") },
		"does not match":        func(b *builder) { b.delta(b.object(Blob, "base"), "\x09\x01\x01x") },
		"from outside the base": func(b *builder) { b.delta(b.object(Blob, "base"), "\x04\x09\x90\x09") },
		"reserved instruction":  func(b *builder) { b.delta(b.object(Blob, "base"), "\x04\x01\x00") },
	} {
		var b builder
		build(&b)
		if _, _, err := add(t, b.pack()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}

func TestLimits(t *testing.T) {
	t.Parallel()
	for name, build := range map[string]func(*builder){
		"objects": func(b *builder) { b.count = MaxObjects + 1 },
		"size":    func(b *builder) { b.entry(Blob, 1<<62, "", "x") },
		"delta":   func(b *builder) { b.delta(b.object(Blob, "base"), string(binary.AppendUvarint([]byte{4}, 1<<63))) },
	} {
		var b builder
		build(&b)
		if _, _, err := add(t, b.pack()); !errors.Is(err, ErrTooLarge) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestTreesThatHidePathsAreRejected(t *testing.T) {
	t.Parallel()
	for _, names := range [][]string{{".github", ".github"}, {".github/workflows"}, {".."}, {".GIT"}, {""}} {
		var b builder
		blob, tree := b.object(Blob, "x"), ""
		for _, name := range names {
			tree += "100644 " + name + "\x00" + blob
		}
		tip := b.commit(tree)
		s, entries, err := add(t, b.pack())
		if err == nil {
			_, err = s.Reach(t.Context(), tip, entries)
		}
		if err == nil || !strings.Contains(err.Error(), "malformed or repeated entry") {
			t.Errorf("%q: %v", names, err)
		}
	}
}

func TestDiff(t *testing.T) {
	t.Parallel()
	var b builder
	blob := b.object(Blob, "x")
	dir := b.object(Tree, "100644 inner\x00"+blob)
	from := b.commit("100644 gone\x00" + blob + "100644 mode\x00" + blob + "40000 same\x00" + dir + "40000 swapped\x00" + dir)
	to := b.commit("100755 mode\x00" + blob + "40000 new\x00" + dir + "40000 same\x00" + dir + "120000 swapped\x00" + blob)
	deep := dir
	for range 30 {
		deep = b.object(Tree, "40000 "+strings.Repeat("d", 200)+"\x00"+deep)
	}
	tooDeep := b.commit("40000 d\x00" + deep)
	s, _, err := add(t, b.pack())
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	err = s.Diff(t.Context(), from, to, func(path string, now Entry) {
		got = append(got, fmt.Sprintf("%s %o", path, now.Mode))
		if found, err := s.Lookup(to, path); err != nil || found != now {
			t.Errorf("Lookup(%s) = %v, %v", path, found, err)
		}
	})
	if want := []string{"gone 0", "mode 100755", "new/inner 100644", "swapped 120000", "swapped/inner 0"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v", got, err)
	}
	if err := s.Diff(t.Context(), from, tooDeep, func(string, Entry) {}); err == nil {
		t.Error("a path of 6,000 bytes was accepted")
	}
}

func FuzzAdd(f *testing.F) {
	var b builder
	blob := b.object(Blob, "base")
	b.delta(blob, "\x04\x05\x90\x04\x01!")
	b.commit("100644 a\x00" + blob)
	f.Add(b.body.Bytes(), b.count)
	f.Fuzz(func(t *testing.T, body []byte, count uint32) {
		b := builder{body: *bytes.NewBuffer(body), count: count}
		s, entries, _ := add(t, b.pack())
		for _, o := range entries {
			_, _ = s.Reach(t.Context(), o.ID, entries) // it must not panic
		}
	})
}
