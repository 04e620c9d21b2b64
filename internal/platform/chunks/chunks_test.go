package chunks_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
)

var faults = chunks.Faults{Missing: fault.ArtifactNotFound, Corrupt: fault.ArtifactCorrupt, Unavailable: fault.StoreUnavailable}

// fixture is a chunk store in a directory.
type fixture struct {
	*chunks.Store
	t   *testing.T
	dir *blob.Dir
}

func newFixture(t *testing.T) fixture {
	dir, err := blob.OpenDir(t.TempDir(), blob.Namespace{
		CheckKey: func(string) error { return nil }, Unavailable: faults.Unavailable,
		Missing: func(key, _ string) error { return fault.New(faults.Missing, "%s", key) },
	})
	check(t, err)
	return fixture{chunks.New(dir, faults), t, dir}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func random(seed byte, size int) []byte {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b)
	return b
}

func (f fixture) put(name string, data []byte) error {
	return f.Put(f.t.Context(), name, bytes.NewReader(data), int64(len(data)))
}

func (f fixture) read(name string) ([]byte, error) {
	file, err := f.Open(f.t.Context(), name)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(file)
}

func (f fixture) expect(name string, want []byte) {
	f.t.Helper()
	if got, err := f.read(name); err != nil || !bytes.Equal(got, want) {
		f.t.Fatalf("%s: read %d of %d bytes, or other data: %v", name, len(got), len(want), err)
	}
}

func (f fixture) collect() int {
	removed, err := f.Collect(f.t.Context())
	if err != nil {
		f.t.Error(err)
	}
	return removed.Chunks
}

// stored returns the files below chunks/ and their total size.
func (f fixture) stored() (files []string, size int64) {
	check(f.t, f.dir.List(f.t.Context(), "chunks", func(key string, i blob.Info) error {
		files, size = append(files, f.dir.Location(key)), size+i.Size
		return nil
	}))
	return files, size
}

// age makes everything below chunks/ a day old.
func (f fixture) age() {
	files, _ := f.stored()
	for _, file := range files {
		check(f.t, os.Chtimes(file, time.Time{}, time.Now().Add(-24*time.Hour)))
	}
}

// hooked calls before ahead of each operation, which fails with its error.
type hooked struct {
	*blob.Dir
	before func(op, key string) error
}

// with returns another process's view of the store.
func (f fixture) with(before func(op, key string) error) fixture {
	return fixture{chunks.New(hooked{f.dir, before}, faults), f.t, f.dir}
}

func (h hooked) Has(ctx context.Context, key string) (bool, error) {
	if err := h.before("has", key); err != nil {
		return false, err
	}
	return h.Dir.Has(ctx, key)
}

func (h hooked) Set(ctx context.Context, key string, data []byte) error {
	if err := h.before("set", key); err != nil {
		return err
	}
	return h.Dir.Set(ctx, key, data)
}

func (h hooked) Remove(ctx context.Context, key string) error {
	if err := h.before("remove", key); err != nil {
		return err
	}
	return h.Dir.Remove(ctx, key)
}

func TestReadsReturnWhatWasStored(t *testing.T) {
	f := newFixture(t)
	mixed := slices.Concat(random(1, 700_001), make([]byte, 3<<20), bytes.Repeat([]byte{1, 0, 0, 0}, 300_000), random(2, 5000))
	for _, data := range [][]byte{nil, {0}, {1}, make([]byte, 4097), append(make([]byte, 4096), 1), mixed} {
		check(t, f.put("a", data))
		f.expect("a", data)
	}
	if _, size := f.stored(); size > 800_000 {
		t.Errorf("zeros take space: %d bytes are stored", size)
	}
	file, err := f.Open(t.Context(), "a")
	check(t, err)
	for offset := 1; offset < len(mixed); offset += 333_333 {
		got := bytes.Repeat([]byte{7}, 400_000)
		if n, _ := file.ReadAt(got, int64(offset)); !bytes.Equal(got[:n], mixed[offset:min(len(mixed), offset+len(got))]) {
			t.Errorf("wrong data at %d", offset)
		}
	}
}

func TestShiftedDataIsSharedUntilItsLastFileGoes(t *testing.T) {
	f, base := newFixture(t), random(1, 6<<20)
	shifted := slices.Concat(base[:8192], random(2, 3*4096), base[8192:])
	check(t, errors.Join(f.put("base", base), f.put("shifted", shifted)))
	if _, size := f.stored(); size > 7<<20 {
		t.Errorf("%d bytes are stored", size)
	}
	check(t, f.Remove(t.Context(), "base"))
	if f.collect() == 0 {
		t.Error("the base's own chunk was kept")
	}
	f.expect("shifted", shifted)
	check(t, f.Remove(t.Context(), "shifted"))
	f.collect()
	if left, _ := f.stored(); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}

func TestDamageIsReportedAndRepaired(t *testing.T) {
	for name, damage := range map[string]func([]byte) []byte{
		"altered": func(b []byte) []byte { b[len(b)/2] ^= 1; return b },
		"short":   func(b []byte) []byte { return b[:len(b)-1] },
		"long":    func(b []byte) []byte { return append(b, 1) },
		"empty":   func([]byte) []byte { return nil },
	} {
		f, data := newFixture(t), random(1, 1<<20)
		check(t, f.put("a", data))
		all, _ := f.stored()
		for _, files := range [][]string{all, {f.dir.Location("a.manifest")}} {
			for _, file := range files {
				b, err := os.ReadFile(file)
				check(t, err)
				check(t, os.WriteFile(file, damage(b), 0o600))
			}
			if _, err := f.read("a"); !errors.Is(err, faults.Corrupt) {
				t.Errorf("%s: read: %v", name, err)
			}
			if file, err := f.Open(t.Context(), "a"); err == nil && !errors.Is(file.Check(), faults.Corrupt) {
				t.Errorf("%s: Check passes after a failed read", name)
			}
			if removed, _ := f.Collect(t.Context()); removed.Chunks > 0 {
				t.Errorf("%s: the chunks of a damaged file were collected", name)
			}
			check(t, f.put("a", data))
			f.expect("a", data)
		}
	}
}

func TestANewFileAdoptsNoDamagedChunk(t *testing.T) {
	f, data := withGarbage(t)
	files, _ := f.stored()
	check(t, os.Truncate(files[0], 1))
	check(t, f.put("new", data))
	f.expect("new", data)
}

func TestChunksWithEqualCRCsStayApart(t *testing.T) {
	f := newFixture(t)
	for seed := range byte(2) {
		// All data that ends with its own CRC has the same CRC.
		data := random(seed, 100)
		data = binary.LittleEndian.AppendUint32(data, crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)))
		check(t, f.put("a", data))
		f.expect("a", data)
	}
}

// withGarbage returns a store that has the chunks of data, but no file.
func withGarbage(t *testing.T) (fixture, []byte) {
	f, data := newFixture(t), random(1, 600_000)
	check(t, errors.Join(f.put("old", data), f.Remove(t.Context(), "old")))
	return f, data
}

func TestCollectAtEachStepOfAPut(t *testing.T) {
	for at := int64(1); ; at++ {
		f, data := withGarbage(t)
		var step atomic.Int64
		check(t, f.with(func(_, _ string) error {
			if step.Add(1) == at {
				f.collect()
			}
			return nil
		}).put("new", data))
		f.expect("new", data)
		if step.Load() < at {
			return
		}
	}
}

func TestPutJustBeforeASweep(t *testing.T) {
	f, data := withGarbage(t)
	f.with(func(op, _ string) error {
		if op == "set" { // the marker
			return f.put("new", data)
		}
		return nil
	}).collect()
	f.expect("new", data)
}

func TestPutWaitsForASweep(t *testing.T) {
	f, data := withGarbage(t)
	waiting, stored := make(chan struct{}), make(chan error, 1)
	proceed := sync.OnceFunc(func() { close(waiting) })
	start := sync.OnceFunc(func() {
		go func() {
			defer proceed()
			stored <- f.with(func(_, key string) error {
				if strings.HasSuffix(key, ".sweep") {
					proceed()
				}
				return nil
			}).put("new", data)
		}()
	})
	f.with(func(op, _ string) error {
		if op == "remove" {
			start()
			<-waiting
		}
		return nil
	}).collect()
	check(t, <-stored)
	f.expect("new", data)
}

func TestPutFailsIfItLosesItsDraft(t *testing.T) {
	f, data := withGarbage(t)
	err := f.with(func(op, key string) error {
		if op == "set" && key == "new.manifest" {
			f.age()
			f.collect()
		}
		return nil
	}).put("new", data)
	if !errors.Is(err, faults.Unavailable) {
		t.Errorf("got %v", err)
	}
}

// A process collects and then writes, and dies at each step in turn.
func TestCrashesLeaveNothingForGood(t *testing.T) {
	for at := int64(1); ; at++ {
		f, data := withGarbage(t)
		var step atomic.Int64
		dying := f.with(func(_, _ string) error {
			if step.Add(1) >= at {
				return errors.New("crashed")
			}
			return nil
		})
		_, _ = dying.Collect(t.Context())
		_ = dying.put("new", data)
		if _, err := f.read("new"); !errors.Is(err, faults.Missing) {
			f.expect("new", data)
		}
		f.age()
		check(t, f.put("next", data))
		f.collect()
		f.expect("next", data)
		check(t, errors.Join(f.Remove(t.Context(), "next"), f.dir.Remove(t.Context(), "new.manifest")))
		f.collect()
		if left, _ := f.stored(); len(left) > 0 {
			t.Fatalf("after a crash at step %d: %v", at, left)
		}
		if step.Load() < at {
			return
		}
	}
}
