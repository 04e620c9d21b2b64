package statefiles

import (
	"archive/tar"
	"crypto/sha256"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/chunks"
)

func indexOf(t *testing.T, archive bool, write func(*os.File) error) chunks.Index {
	f, err := os.CreateTemp(t.TempDir(), "")
	if err != nil {
		t.Fatal(err)
	}
	writeErr := write(f)
	size, seekErr := f.Seek(0, io.SeekEnd)
	index, err := scan(t.Context(), f, archive, sha256.Sum256)
	if all, _ := index.Size(); errors.Join(writeErr, seekErr, err, f.Close()) != nil || all != size {
		t.Fatalf("the index covers %d of %d bytes: %v, %v", all, size, writeErr, err)
	}
	return index
}

func TestNewFileChangesFewChunksOfALayer(t *testing.T) {
	layer := func(first int) chunks.Index {
		return indexOf(t, true, func(f *os.File) (err error) {
			w := tar.NewWriter(f)
			for i := first; i < 250 && err == nil; i++ {
				h := &tar.Header{Name: strconv.Itoa(i), Size: 5000}
				if i%100 == 99 {
					h.Size = largeMember + 1
				}
				if err = w.WriteHeader(h); err == nil {
					_, err = io.CopyN(w, rand.NewChaCha8([32]byte{byte(i)}), h.Size)
				}
			}
			return errors.Join(err, w.Close())
		})
	}
	before := layer(1)
	all, _ := before.Size()
	if changed, _ := slices.DeleteFunc(layer(0), func(r chunks.Ref) bool { return slices.Contains(before, r) }).Size(); changed > all/4 {
		t.Errorf("%d of %d bytes are in new chunks", changed, all)
	}
}

func TestHolesTakeFewReferences(t *testing.T) {
	index := indexOf(t, false, func(f *os.File) error {
		_, err := f.WriteAt([]byte("middle"), 5<<30)
		return errors.Join(err, f.Truncate(10<<30+1))
	})
	if _, data := index.Size(); len(index) > 12 || data == 0 || data > 1<<20 {
		t.Errorf("%d references to %d bytes", len(index), data)
	}
}
