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

// pin is a manifest that the backup has read.
type pin struct {
	draft    string
	manifest []byte // only if the store did not accept the draft
}

// pinDurable copies the manifests of durable state to drafts, whose chunks no collector removes. The
// master may replace a copy that the saved database names at any time.
func (c *creator) pinDurable() error {
	dir := c.Config.ArtifactStore.StateDir
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if _, pinned := c.pins[e.Name()]; pinned || !strings.HasSuffix(e.Name(), chunks.ManifestSuffix) {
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
		c.pins[e.Name()] = pin{draft: draft}
		if err != nil { // The store may be full. durableCopy warns if a chunk goes meanwhile.
			c.pins[e.Name()] = pin{manifest: manifest}
			_ = os.Remove(temporary) // it may not exist
		}
	}
	return ignore.NotExist(err)
}

func (c *creator) unpinDurable() {
	for _, p := range c.pins {
		if p.draft != "" {
			_ = os.Remove(p.draft) // otherwise it expires
		}
	}
}

// durable adds the pinned copies.
func (c *creator) durable() error {
	err := c.tree(durableDir, c.Config.ArtifactStore.StateDir, func(base string) bool {
		return stored(base) && !strings.HasSuffix(base, chunks.ManifestSuffix)
	})
	for _, name := range slices.Sorted(maps.Keys(c.pins)) {
		if err == nil {
			err = c.durableCopy(name, c.pins[name])
		}
	}
	return err
}

// durableCopy adds a manifest after its chunks, and counts the copy if it is complete.
func (c *creator) durableCopy(name string, p pin) (err error) {
	if p.draft != "" {
		if p.manifest, err = os.ReadFile(p.draft); err != nil { // an expired draft has not protected its chunks
			return err
		}
	}
	keys, ok := chunks.KeysOf(p.manifest)
	missing := slices.IndexFunc(keys, func(key string) bool {
		_, err := os.Stat(filepath.Join(c.Config.ArtifactStore.StateDir, key))
		return err != nil
	})
	switch {
	case !ok:
		c.omit("the durable copy %s, whose manifest is damaged: keep your earlier backups", name)
	case missing >= 0:
		c.omit("a part of the durable copy %s, because %s is not in the store: keep your earlier backups", name, keys[missing])
	default:
		c.manifest.DurableCopies++
	}
	return c.data(path.Join(durableDir, name), p.manifest)
}
