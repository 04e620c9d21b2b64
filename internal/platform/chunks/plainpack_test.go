package chunks_test

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
)

func (r packRig) putPlain(name string, data []byte) error {
	plan, err := r.Plan(r.t.Context(), bytes.NewReader(data), int64(len(data)))
	check(r.t, err)
	return r.PutInPacks(r.t.Context(), name, bytes.NewReader(data), plan)
}

func (r packRig) plain() fixture { return fixture{Store: r.Store, t: r.t} }

// sizes returns the sizes of the objects below dir, by key.
func (r packRig) sizes(dir string) (sizes map[string]int64, total int64) {
	sizes = map[string]int64{}
	check(r.t, r.blobs.List(r.t.Context(), dir, func(key string, i blob.Info) error {
		sizes[key], total = i.Size, total+i.Size
		return nil
	}))
	return sizes, total
}

func (r packRig) removePlain(names ...string) {
	for _, name := range names {
		check(r.t, r.RemovePlain(r.t.Context(), name, false))
	}
	_, err := r.CollectSealed(r.t.Context(), false)
	check(r.t, err)
}

func (r packRig) expectNothing() {
	r.t.Helper()
	for _, dir := range []string{"", "packs", "chunks"} {
		if left, _ := r.sizes(dir); len(left) > 0 {
			r.t.Errorf("left behind: %v", left)
		}
	}
}

func TestPlainFilesInPacksCanBeReadAnywhere(t *testing.T) {
	r, part := newPackRig(t), random(1, 2<<20)
	data := slices.Concat(part, make([]byte, 3<<20), bytes.Repeat([]byte("text"), 1<<18), part, random(2, 5000))
	check(t, r.putPlain("a.ext4", data))
	f, err := r.Open(t.Context(), "a.ext4")
	check(t, err)
	for range 40 {
		from := rand.IntN(len(data))
		got := make([]byte, 1+rand.IntN(min(len(data)-from, 1<<rand.IntN(23))))
		if _, err := f.ReadAt(got, int64(from)); err != nil || !bytes.Equal(got, data[from:][:len(got)]) {
			t.Fatalf("%d bytes at %d are wrong: %v", len(got), from, err)
		}
	}
	layout, err := f.Layout()
	check(t, err)
	var out bytes.Buffer
	requests := 0
	check(t, layout.Copy(&out, 0, f.Size(), func(key string, offset, size int64) (io.ReadCloser, error) {
		requests++
		return r.blobs.GetRange(t.Context(), key, offset, size)
	}))
	if !bytes.Equal(out.Bytes(), data) || requests > 4 {
		t.Errorf("the copy took %d requests, or is wrong", requests)
	}
}

// A file builds on its closest relative, although many files are newer.
func TestPlainFilesInPacksShareAndAreCollected(t *testing.T) {
	r, base := newPackRig(t), random(1, 6<<20)
	check(t, r.putPlain("first", base))
	others := strings.Fields("b c d e f")
	for i, name := range others {
		check(t, r.putPlain(name, random(byte(2+i), 1<<16)))
	}
	_, before := r.sizes("packs")
	next := slices.Concat(random(9, 8192), base[:2<<20])
	check(t, r.putPlain("next", next))
	if _, after := r.sizes("packs"); after-before > 3<<19 {
		t.Errorf("the second file added %d bytes", after-before)
	}

	open, err := r.Open(t.Context(), "next")
	check(t, err)
	check(t, open.Check())
	r.removePlain(append(others, "first")...)
	if _, size := r.sizes("packs"); size > 3<<20 {
		t.Errorf("%d bytes are left for a file of %d", size, len(next))
	}
	if got, err := io.ReadAll(open); err != nil || !bytes.Equal(got, next) {
		t.Errorf("a read after its pack was trimmed: %v", err)
	}
	r.removePlain("next")
	r.expectNothing()
}

func TestADamagedPlainFileInPacksIsRepairedByItsNextWrite(t *testing.T) {
	r, data := newPackRig(t), random(1, 1<<20)
	check(t, r.putPlain("a", data))
	check(t, r.putPlain("twin", data))
	for _, damage := range []func([]byte) []byte{func(b []byte) []byte { b[len(b)/2]++; return b }, func(b []byte) []byte { return b[:len(b)/2] }} {
		f, err := r.Open(t.Context(), "a")
		check(t, err)
		layout, err := f.Layout()
		check(t, err)
		b, err := os.ReadFile(r.blobs.Location(layout.Packs[0]))
		check(t, err)
		check(t, os.WriteFile(r.blobs.Location(layout.Packs[0]), damage(b), 0o600))
		if got, err := r.plain().read("a"); !errors.Is(err, faults.Corrupt) || !bytes.HasPrefix(data, got) {
			t.Errorf("got %v", err)
		}
		check(t, r.putPlain("a", data))
		r.plain().expect("a", data)
	}
	r.removePlain("a", "twin")
	r.expectNothing()
}

func TestANewPlainFileAvoidsAPackThatWasFoundDamaged(t *testing.T) {
	r, data := newPackRig(t), random(1, 1<<20)
	check(t, r.putPlain("a", data))
	f, err := r.Open(t.Context(), "a")
	check(t, err)
	layout, err := f.Layout()
	check(t, err)
	pack := r.blobs.Location(layout.Packs[0])
	b, err := os.ReadFile(pack)
	check(t, err)
	b[len(b)/2]++
	check(t, os.WriteFile(pack, b, 0o600))
	if _, err := r.plain().read("a"); !errors.Is(err, faults.Corrupt) {
		t.Fatalf("got %v", err)
	}
	check(t, r.putPlain("new", data))
	r.plain().expect("new", data)
}

func TestAPlainFileWithoutItsPointerLeavesNoPacks(t *testing.T) {
	for name, lose := range map[string]func(string) error{
		"removed": os.Remove,
		"damaged": func(path string) error { return os.WriteFile(path, []byte("rust"), 0o600) },
	} {
		t.Run(name, func(t *testing.T) {
			r, data := newPackRig(t), random(1, 1<<16)
			check(t, r.putPlain("other", data))
			for _, file := range []string{"lost", "rewritten"} {
				check(t, r.putPlain(file, data))
				check(t, lose(r.blobs.Location(file+chunks.ManifestSuffix)))
			}
			check(t, r.putPlain("rewritten", data))
			r.with(func(op, key string) error {
				if op == "list" && key == "" {
					t.Error("a removal lists the whole store")
				}
				return nil
			}).removePlain("rewritten")
			r.removePlain("lost")
			r.plain().expect("other", data)
			r.removePlain("other")
			r.expectNothing()
		})
	}
}

// The store becomes unreachable at each request of a write in turn, which also stands for a crash.
func TestAnInterruptedWriteOfAPlainFileLosesAndLeavesNothing(t *testing.T) {
	old, data := random(1, 1<<16), random(2, 1<<16)
	for limit, done := int64(0), false; !done; limit++ {
		r := newPackRig(t)
		check(t, r.putPlain("a", old))
		var requests atomic.Int64
		done = r.with(func(_, _ string) error {
			if requests.Add(1) > limit {
				return faults.Unavailable
			}
			return nil
		}).putPlain("a", data) == nil
		if got, err := r.plain().read("a"); err != nil || !bytes.Equal(got, data) && (done || !bytes.Equal(got, old)) {
			t.Errorf("after %d requests: %v", limit, err)
		}
		r.removePlain("a")
		r.later().removePlain()
		r.expectNothing()
	}
}

func TestLooseAndPackedPlainFilesShareAStore(t *testing.T) {
	r, data := newPackRig(t), random(1, 1<<19)
	check(t, r.plain().put("loose", data))
	check(t, r.putPlain("loose", data))
	check(t, r.putPlain("packed", data))
	check(t, r.putPlain("unpacked", data))
	check(t, r.plain().put("unpacked", data))
	r.removePlain()
	for name, want := range map[string]bool{"loose": false, "packed": true, "unpacked": false} {
		r.plain().expect(name, data)
		if f, err := r.Open(t.Context(), name); err != nil || f.InPacks() != want {
			t.Errorf("%s is in the wrong format: %v", name, err)
		}
	}
	r.removePlain("loose", "packed", "unpacked")
	r.expectNothing()
}

func TestInvalidLayoutsAreRejected(t *testing.T) {
	r := newPackRig(t)
	check(t, r.putPlain("a", random(1, 4096)))
	f, err := r.Open(t.Context(), "a")
	check(t, err)
	layout, err := f.Layout()
	check(t, err)
	valid, err := layout.Encode(func(string) (string, error) { return "link", nil })
	check(t, err)
	if _, err := chunks.DecodeLayout(valid, 4097); err == nil {
		t.Error("accepted another size")
	}
	for old, invalid := range map[string]string{`"link"`: ``, `"spots"`: `"other"`, `"index":"`: `"index":"AAAA`, `}`: ``} {
		if _, err := chunks.DecodeLayout(bytes.Replace(valid, []byte(old), []byte(invalid), 1), 4096); err == nil {
			t.Errorf("accepted %s in place of %s", invalid, old)
		}
	}
}
