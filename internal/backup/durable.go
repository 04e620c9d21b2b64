package backup

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
)

// durableDir holds artifact_store.state_dir in an archive.
const durableDir = "saved-state"

// pinDurable copies the manifests of durable state to drafts, whose chunks no collector removes. The
// master may replace a copy that the saved database names at any time.
func (c *creator) pinDurable() error {
	dir := c.Config.ArtifactStore.StateDir
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), chunks.ManifestSuffix) || c.pins[e.Name()] != "" {
			continue
		}
		manifest, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return err
		}
		draft, temporary := filepath.Join(dir, chunks.DraftKey("backup")), filepath.Join(dir, id.New(".new-"))
		if err = errors.Join(os.MkdirAll(filepath.Dir(draft), 0o700), os.WriteFile(temporary, manifest, 0o600)); err == nil {
			err = os.Rename(temporary, draft)
		}
		if err != nil {
			return errors.Join(err, os.RemoveAll(temporary))
		}
		c.pins[e.Name()] = draft
	}
	return ignore.NotExist(err)
}

func (c *creator) unpinDurable() {
	for _, draft := range c.pins {
		_ = os.Remove(draft) // otherwise it expires
	}
}

// durable adds the pinned copies.
func (c *creator) durable() error {
	err := c.tree(durableDir, c.Config.ArtifactStore.StateDir, func(base string) bool {
		return stored(base) && !strings.HasSuffix(base, chunks.ManifestSuffix)
	})
	for _, name := range slices.Sorted(maps.Keys(c.pins)) {
		if err == nil {
			_, err = os.Stat(c.pins[name]) // an expired draft has not protected its chunks
		}
		if err == nil {
			err = c.path(path.Join(durableDir, name), c.pins[name])
		}
	}
	return err
}
