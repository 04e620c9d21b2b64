package localfs_test

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/localfs"
)

// The content does not depend on where the zeros are, or on how the writes divide it.
func TestSparseWriterKeepsTheContent(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	path := filepath.Join(t.TempDir(), "file")
	for range 200 {
		want := make([]byte, random.IntN(10)*4096+random.IntN(3))
		for range min(len(want), random.IntN(4)) {
			want[random.IntN(len(want))] = 1
		}
		f, err := os.Create(path)
		if err != nil {
			t.Fatal(err)
		}
		w := &localfs.SparseWriter{File: f}
		for rest := want; len(rest) > 0; {
			n, err := w.Write(rest[:min(len(rest), 1+random.IntN(10_000))])
			if err != nil {
				t.Fatal(err)
			}
			rest = rest[n:]
		}
		finishErr, closeErr := w.Finish(), f.Close()
		if got, err := os.ReadFile(path); err != nil || finishErr != nil || closeErr != nil || !bytes.Equal(got, want) {
			t.Fatalf("%d bytes differ from the %d written: %v, %v, %v", len(got), len(want), err, finishErr, closeErr)
		}
	}
}
