package backup

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
)

// Directories of the archive. The cubelet's have the same names in the data directory.
const (
	cubeletDir   = "cubelet"
	sandboxesDir = "cubelet/sandboxes"
	snapshotsDir = "cubelet/snapshots"
	volumesDir   = "cubelet/volumes"
	imagesDir    = "cubelet/images"
	artifactsDir = "artifacts"
)

func (c *creator) local(name string) string { return filepath.Join(c.Config.DataDir, name) }

// each calls do with the name of every entry of a directory, which may be missing.
func each(dir string, do func(base string) error) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for i := 0; err == nil && i < len(entries); i++ {
		err = do(entries[i].Name())
	}
	return err
}

// scan is one pass over the saved state of this machine. It opens files and copies nothing.
type scan struct {
	boxes     map[string]*box      // by sandbox ID
	snapshots map[string]heldFiles // by ID
	bases     heldFiles            // what saved states are based on: artifacts and read-only volumes
}

// rescan opens what has changed since the previous scan.
func (c *creator) rescan(previous scan) (scan, error) {
	s := scan{map[string]*box{}, map[string]heldFiles{}, heldFiles{}}
	bases := func(name, dir string, suffixes ...string) error {
		return each(dir, func(base string) error {
			if !stored(base) || !slices.ContainsFunc(suffixes, func(suffix string) bool { return strings.HasSuffix(base, suffix) }) {
				return nil
			}
			return c.pool.hold(s.bases, path.Join(name, base), filepath.Join(dir, base))
		})
	}
	return s, errors.Join(c.ctx.Err(),
		each(c.local(sandboxesDir), func(base string) error {
			b, err := c.openBox(path.Join(sandboxesDir, base), previous)
			if b != nil {
				s.boxes[b.ID] = b
			}
			return err
		}),
		each(c.local(snapshotsDir), func(id string) (err error) {
			files := previous.snapshots[id]
			if files == nil {
				files, err = c.openSnapshot(path.Join(snapshotsDir, id))
			}
			if files != nil {
				s.snapshots[id] = files
			}
			return err
		}),
		bases(imagesDir, c.local(imagesDir), ".ext4", ".json", ".chunks"),
		bases(volumesDir, c.local(volumesDir), volume.CachedSuffix),
		bases(artifactsDir, c.Config.ArtifactStore.Dir, ".ext4", ".json"),
	)
}

// openSnapshot returns nil for a snapshot that is being written or deleted.
func (c *creator) openSnapshot(name string) (heldFiles, error) {
	if strings.HasSuffix(name, savedstate.DraftSuffix) {
		return nil, nil
	}
	files := heldFiles{}
	err := c.pool.holdTree(files, name, c.local(name))
	if _, ok := files[path.Join(name, savedstate.MetadataFile)]; !ok || !savedstate.IsDir(c.local(name)) {
		return nil, err
	}
	return files, err
}

// hostQuota adds the host's quota. The tag and the revision counter stay behind: a restored host makes new ones.
func (c *creator) hostQuota() error {
	const quota = "cubelet/quota.json"
	return c.path(quota, c.local(quota))
}
