package rootfs_test

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/templates/rootfs"
)

func streamTo(t *testing.T, r rootfs.Request, to rootfs.Consumer) error {
	t.Helper()
	im, err := rootfs.Resolve(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(im.Stream(t.Context(), to), im.Close())
	if left := listDir(t, r.WorkDir); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
	return err
}

// mustStream checks that both of a consumer's readers return the image that the result describes.
func mustStream(t *testing.T, r rootfs.Request, whileKept func()) (res rootfs.Result) {
	t.Helper()
	scanned, kept := sha256.New(), sha256.New()
	err := streamTo(t, r, rootfs.Consumer{
		Scan: func(image io.Reader, size int64) error { _, err := io.CopyN(scanned, image, size); return err },
		Keep: func(built rootfs.Result, image io.ReaderAt) error {
			res = built
			whileKept()
			_, err := io.Copy(kept, io.NewSectionReader(image, 0, res.SizeBytes))
			return err
		},
	})
	if first, second := hex.EncodeToString(scanned.Sum(nil)), hex.EncodeToString(kept.Sum(nil)); err != nil || first != res.SHA256 || second != first {
		t.Fatalf("scanned %s and kept %s, want %s: %v", first, second, res.SHA256, err)
	}
	return res
}

func TestStreamWritesNoContents(t *testing.T) {
	const size = 8 << 20
	r := localRequest(t, archive(t, file("a", noise(size))))
	r.Verified = true
	mustStream(t, r, func() {
		files, err := filepath.Glob(filepath.Join(r.WorkDir, "*", "*"))
		var used int64
		for _, name := range files {
			var s unix.Stat_t
			err = errors.Join(err, unix.Stat(name, &s))
			used += s.Blocks * 512
		}
		if err != nil || len(files) == 0 || used > size/2 {
			t.Errorf("%v take %d bytes: %v", files, used, err)
		}
	})
}

func TestStreamKeepsNothingAfterAnIncompleteScan(t *testing.T) {
	for result, want := range map[error]error{unix.EIO: unix.EIO, nil: io.ErrClosedPipe} {
		err := streamTo(t, localRequest(t, archive(t, file("a", "a"))), rootfs.Consumer{
			Scan: func(io.Reader, int64) error { return result },
			Keep: func(rootfs.Result, io.ReaderAt) error { t.Error("the image was kept"); return nil },
		})
		if !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}
