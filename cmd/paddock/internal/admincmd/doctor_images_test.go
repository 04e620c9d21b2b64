package admincmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/templates/artifact"
	"github.com/paddock-dev/paddock/test/service"
)

func TestDoctorSaysWhatSharedBlocksWouldSave(t *testing.T) {
	for kind, want := range map[string]string{"ext4": "take 4 MiB, and would take about 3 MiB", "xfs": "common data once"} {
		dir := filepath.Join(t.TempDir(), kind)
		service.MountDisk(t, dir, kind, 320<<20)
		for _, own := range []string{"b", "c"} {
			chunks := []string{strings.Repeat("a", 64), strings.Repeat(own, 64)}
			b, _, err := artifact.Manifest{Version: artifact.ManifestVersion, SHA256: chunks[1], SizeBytes: 2 << 20, ChunkBytes: 1 << 20, Chunks: chunks}.Encode()
			if err == nil {
				err = os.WriteFile(filepath.Join(dir, own+".chunks"), b, 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if f := checkSharedBlocks(dir); !strings.Contains(f.Detail, want) {
			t.Errorf("on %s: got %q, want %q", kind, f.Detail, want)
		}
	}
}
