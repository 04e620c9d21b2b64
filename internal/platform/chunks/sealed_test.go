package chunks_test

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/secrets"
)

func tenantKey(t *testing.T, tenant config.Secret) *secrets.Key {
	key, err := secrets.Derive(tenant, "test")
	check(t, err)
	return key
}

func (f fixture) putSealed(key *secrets.Key, name string, data []byte) (added int64) {
	fingerprint, err := key.Fingerprinter()
	check(f.t, err)
	index, err := chunks.Index(nil).AppendData(f.t.Context(), bytes.NewReader(data), 0, int64(len(data)), fingerprint)
	check(f.t, err)
	added, err = f.PutSealed(f.t.Context(), chunks.Keys{key}, chunks.Sealed{Name: name, Metadata: []byte("private"), Index: index}, nil, chunks.Source{Repair: name == "repair", Fetch: func(position int) (packed []byte, err error) {
		f.collect() // must spare the chunks of this write
		offset, _ := index[:position].Size()
		err = index[position].Pack(bytes.NewReader(data), offset, func(b []byte) error { packed = bytes.Clone(b); return nil })
		return packed, err
	}})
	check(f.t, err)
	return added
}

func (f fixture) readSealed(key *secrets.Key, name string) (data []byte, _ error) {
	return readSealed(f.t.Context(), f.Store, chunks.Keys{key}, name)
}

func TestSealedFilesArePrivateToTheirKey(t *testing.T) {
	f, one, two := newFixture(t), tenantKey(t, "one"), tenantKey(t, "two")
	data := slices.Concat(random(1, 1<<20), make([]byte, 3<<20), bytes.Repeat([]byte("private"), 200_001))
	first := f.putSealed(one, "a", data)
	if again, other := f.putSealed(one, "b", data), f.putSealed(two, "c", data); first > 5<<18 || again != 0 || other != first {
		t.Errorf("added %d bytes, then %d, and %d with another key", first, again, other)
	}
	files, _ := f.stored()
	for _, file := range append(files, f.dir.Location("a.manifest")) {
		if b, err := os.ReadFile(file); err != nil || bytes.Contains(b, []byte("private")) || bytes.Contains(b, data[:16]) {
			t.Errorf("%s has plain text: %v", file, err)
		}
	}
	check(t, os.Rename(f.dir.Location("b.manifest"), f.dir.Location("renamed.manifest")))
	for _, name := range []string{"c", "renamed"} {
		if _, err := f.readSealed(one, name); !errors.Is(err, faults.Corrupt) {
			t.Errorf("%s: %v", name, err)
		}
		check(t, f.Remove(t.Context(), name))
	}
	if removed := f.collect(); removed != len(files)/2 {
		t.Errorf("collected %d of %d chunks", removed, len(files))
	}
	if got, err := f.readSealed(one, "a"); err != nil || !bytes.Equal(got, data) {
		t.Errorf("read %d of %d bytes, or other data: %v", len(got), len(data), err)
	}
}

func TestMisplacedSealedChunkIsDetectedAndStoredAgain(t *testing.T) {
	f, key, data := newFixture(t), tenantKey(t, "one"), random(1, 3<<19)
	f.putSealed(key, "a", data)
	files, _ := f.stored()
	check(t, os.Rename(files[0], files[1]))
	if _, err := f.readSealed(key, "a"); !errors.Is(err, faults.Corrupt) {
		t.Error(err)
	}
	if left, _ := f.stored(); len(left) != len(files)-1 {
		t.Errorf("a read left %d of %d chunks", len(left), len(files)-1)
	}
	check(t, os.Truncate(files[2], 100))
	f.putSealed(key, "repair", data)
	if got, err := f.readSealed(key, "a"); err != nil || !bytes.Equal(got, data) {
		t.Errorf("read %d of %d bytes, or other data: %v", len(got), len(data), err)
	}
}
