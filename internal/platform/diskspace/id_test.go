package diskspace

import (
	"os"
	"path/filepath"
	"testing"
)

func TestIDTellsFileSystemsApart(t *testing.T) {
	dir := t.TempDir()
	of := func(path string) string {
		id, err := ID(path)
		if err != nil || id == "" {
			t.Fatalf("%s: %q, %v", path, id, err)
		}
		return id
	}
	link := filepath.Join(dir, "link")
	if err := os.Symlink("/proc", link); err != nil {
		t.Fatal(err)
	}
	if of(dir) != of(filepath.Join(dir, "not", "yet")) || of(dir) == of(link) || of(link) != of("/proc") {
		t.Error("a missing directory must have the ID of its parent, and a link that of its target")
	}
}
