package directio

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestAnyAlignmentIsWritten(t *testing.T) {
	t.Parallel()
	f, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	want := bytes.Repeat([]byte("0123456"), 20_000)
	w := NewWriter(f)
	var errs []error
	for _, part := range [][2]int{{64 << 10, 128 << 10}, {0, 5}, {5, 64 << 10}, {128 << 10, len(want)}} {
		_, err := w.WriteAt(want[part[0]:part[1]], int64(part[0]))
		errs = append(errs, err)
	}
	got, err := os.ReadFile(f.Name())
	if err := errors.Join(append(errs, err, w.Close(), f.Close())...); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the file differs (%v)", err)
	}
}
