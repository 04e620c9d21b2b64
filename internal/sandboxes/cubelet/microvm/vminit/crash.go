package vminit

import (
	"errors"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/layer"
)

const syncInterval = 20 * time.Second

// syncRegularly covers writes that change no metadata, which the kernel would leave in the cache of the host.
func syncRegularly() {
	for range time.Tick(syncInterval) {
		_ = syncLayer() // a program's own sync reports the error
	}
}

func syncLayer() error {
	dir, err := os.Open(layerDir)
	if err != nil {
		return err
	}
	return errors.Join(unix.Syncfs(int(dir.Fd())), dir.Close())
}

// salvage replays the layer's journal. The crash may have come before anything was written.
func (m *machine) salvage(s Spec) error {
	if err := mountAll([]mountPoint{layerMount}); err != nil {
		return err
	}
	if s.administers() {
		m.nested = slices.DeleteFunc(slices.Clone(nestedDirs), func(dir string) bool { return !layer.IsOpaque(upperDir + "/" + dir) })
	}
	return os.MkdirAll(upperDir, 0o755)
}
