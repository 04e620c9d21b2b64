package backup

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/blob"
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

// packStore returns the store of durable state, or nil if it has no directory.
func (c *creator) packStore() *chunks.Store {
	dir := blob.FindDir(c.Config.ArtifactStore.StateDir, blob.Namespace{
		Noun: "saved state", Unavailable: fault.BackupFailed, CheckKey: func(string) error { return nil },
		Missing: func(key, _ string) error { return errNotStored(key) },
	})
	if dir == nil {
		return nil
	}
	return chunks.New(dir, chunks.Faults{Missing: fault.DurableCopyMissing, Corrupt: fault.DurableCopyDamaged, Unavailable: fault.BackupFailed})
}

func errNotStored(key string) error {
	return fault.New(fault.DurableCopyMissing, "%s is not in the store", key)
}

// pinDurable holds the packs, and copies the manifests of durable state to drafts, whose loose chunks no
// collector removes. The master may replace a copy that the saved database names at any time.
func (c *creator) pinDurable() error {
	dir := c.Config.ArtifactStore.StateDir
	if _, err := os.Stat(filepath.Join(dir, chunks.PacksDir)); err == nil && c.release == nil {
		if store := c.packStore(); store != nil {
			c.release, _ = store.Hold(c.ctx) // durableCopy warns if a pack goes meanwhile
		}
	}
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
	if c.release != nil {
		c.release()
	}
	for _, p := range c.pins {
		if p.draft != "" {
			_ = os.Remove(p.draft) // otherwise it expires
		}
	}
}

// durable adds the pinned copies, and the records beside them.
func (c *creator) durable() error {
	dir, added := c.Config.ArtifactStore.StateDir, map[string]bool{}
	err := walk(dir, func(key string) error {
		if !stored(path.Base(key)) || strings.HasSuffix(key, chunks.ManifestSuffix) || chunks.IsPackKey(key) && !chunks.IsTrimKey(key) {
			return nil
		}
		return c.path(path.Join(durableDir, key), filepath.Join(dir, key))
	})
	for _, name := range slices.Sorted(maps.Keys(c.pins)) {
		if err == nil {
			err = c.durableCopy(name, c.pins[name], added)
		}
	}
	return err
}

// packs adds the objects of a packed copy that are not in added. A walk could miss a pack that is being trimmed.
func (c *creator) packs(name string, manifest []byte, added map[string]bool) error {
	store := c.packStore()
	if store == nil {
		return errNotStored(name)
	}
	return store.EachObject(c.ctx, strings.TrimSuffix(name, chunks.ManifestSuffix), manifest, func(key string) error {
		if added[key] {
			return nil
		}
		f, err := openRegular(filepath.Join(c.Config.ArtifactStore.StateDir, key))
		if f == nil {
			return cmp.Or(err, errNotStored(key))
		}
		defer f.Close()
		added[key] = true
		return c.file(path.Join(durableDir, key), f)
	})
}

// durableCopy adds a manifest after its chunks, and counts the copy if it is complete.
func (c *creator) durableCopy(name string, p pin, added map[string]bool) (err error) {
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
	switch err := c.packs(name, p.manifest, added); {
	case errors.Is(err, fault.DurableCopyMissing), errors.Is(err, fault.DurableCopyDamaged):
		c.omit("a part of the durable copy %s (%v): keep your earlier backups", name, err)
	case err != nil:
		return err
	case !ok:
		c.omit("the durable copy %s, whose manifest is damaged: keep your earlier backups", name)
	case missing >= 0:
		c.omit("a part of the durable copy %s, because %s is not in the store: keep your earlier backups", name, keys[missing])
	default:
		c.manifest.DurableCopies++
	}
	return c.data(path.Join(durableDir, name), p.manifest)
}
