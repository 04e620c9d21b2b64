package volume_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestWhileUnchangedNoticesAGrowingFile(t *testing.T) {
	tier.Integration(t)
	at := filepath.Join(t.TempDir(), "disk")
	service.MountDisk(t, at, "ext4", 32<<20)
	file := filepath.Join(at, "body")
	if err := errors.Join(os.WriteFile(file, nil, 0o600), volume.WhileUnchanged(at, func() error { return nil })); err != nil {
		t.Fatal(err)
	}
	grow := func() error { return os.WriteFile(file, make([]byte, 64<<10), 0o600) }
	if err := volume.WhileUnchanged(at, grow); !errors.Is(err, fault.StateConflict) {
		t.Errorf("got %v", err)
	}
}
