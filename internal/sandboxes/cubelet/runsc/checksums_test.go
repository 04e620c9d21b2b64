package runsc

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

func checkpointWithChecksums(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for _, name := range []string{checkpointFile, pagesMetaFile, pagesFile} {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.WriteFile(path, make([]byte, blockBytes+100), 0o600), os.Chtimes(path, time.Time{}, time.Unix(1, 0))); err != nil {
			t.Fatal(err)
		}
	}
	if hasChecksums(dir) {
		t.Fatal("an older checkpoint would be rejected")
	}
	if err := errors.Join(writeChecksums(t.Context(), dir), verify(t.Context(), dir, false)); err != nil {
		t.Fatal(err)
	}
	return dir
}

func changeLastByte(path string) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	b[len(b)-1]++
	return os.WriteFile(path, b, 0o600)
}

func TestDamageToAnyFileOfACheckpointIsFound(t *testing.T) {
	for _, name := range append([]string{checksumsFile}, checkedFiles...) {
		for what, damage := range map[string]func(string) error{
			"changed": changeLastByte, "removed": os.Remove, "truncated": func(path string) error { return os.Truncate(path, 4) },
		} {
			dir := checkpointWithChecksums(t)
			if err := damage(filepath.Join(dir, name)); err != nil {
				t.Fatal(err)
			}
			for _, shared := range []bool{true, false} {
				if err := verify(t.Context(), dir, shared); !hasChecksums(dir) || !errors.Is(err, fault.MemoryImageDamaged) {
					t.Errorf("%s %s, shared %t: %v", name, what, shared, err)
				}
			}
		}
	}
}

func TestASharedRestoreReadsCopiedPagesOnce(t *testing.T) {
	dir := checkpointWithChecksums(t)
	pages := filepath.Join(dir, pagesFile)
	distrust(dir)
	if err := verify(t.Context(), dir, true); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(pages)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(changeLastByte(pages), os.Chtimes(pages, time.Time{}, info.ModTime()), verify(t.Context(), dir, true)); err != nil {
		t.Errorf("the pages were read again: %v", err)
	}
}
