package runsc

import (
	"encoding/json"
	"io"
	"os"
	"path/filepath"

	"github.com/paddock-dev/paddock/internal/fault"
)

// A checkpoint begins with a magic number and a length, and then its metadata as JSON.
const (
	checkpointFile = "checkpoint.img"
	metadataOffset = 16
	maxMetadata    = 1 << 20
)

// WrittenBy returns the version in a checkpoint: see runtime.Checkpointer. That is the
// version of the sandbox's kernel, which may be older than the installed program.
func (d *Driver) WrittenBy(dir string) string {
	f, err := os.Open(filepath.Join(dir, checkpointFile))
	if err != nil {
		return ""
	}
	defer f.Close()
	var metadata struct {
		Version string `json:"runsc_version"`
	}
	if json.NewDecoder(io.NewSectionReader(f, metadataOffset, maxMetadata)).Decode(&metadata) != nil {
		return ""
	}
	return fault.ClipEnd(metadata.Version, 100)
}
