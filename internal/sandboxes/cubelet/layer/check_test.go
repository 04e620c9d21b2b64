package layer

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCheckRefusesWhatExpands(t *testing.T) {
	const holes = "1\n1099511627776\n0\n"
	h := &tar.Header{Name: "huge", Typeflag: tar.TypeReg, Size: blockSize}
	setRecord(h, sparseRecord, "1099511627776")
	var archive bytes.Buffer
	err := writeGNUSparse(&archive, h, io.MultiReader(strings.NewReader(holes), io.LimitReader(zeros{}, blockSize)))
	file := filepath.Join(t.TempDir(), "layer")
	if err := errors.Join(err, os.WriteFile(file, archive.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
	if err := Check(t.Context(), file, 1<<30); !errors.Is(err, ErrTooLarge) {
		t.Errorf("%d bytes that read as 1 TiB: %v", archive.Len(), err)
	}
}
