package backup

import (
	"errors"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/chunks"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/durabledb"
)

// maxEvictedIDs keeps the manifest small.
const maxEvictedIDs = 1000

// readEvicted returns the copies of the evicted sandboxes and their volumes, according to the copy of the database.
func (c *creator) readEvicted() (copies []sandbox.Copy, err error) {
	if !c.manifest.Database {
		return nil, nil
	}
	err = c.inCopy(func(tx *store.Tx) (err error) {
		copies, err = durabledb.Evicted(c.ctx, tx)
		return err
	})
	if errors.Is(err, fault.SchemaUnknown) {
		return nil, nil
	}
	return copies, err
}

// reportEvicted lists the evicted sandboxes in the manifest, and returns the gap of those whose copies the archive
// lacks. Without the database, it can only say that there may be some.
func (c *creator) reportEvicted() ([]gap, error) {
	_, fromHere, err := statestore.Evictions(c.local("cubelet"))
	if err != nil {
		return nil, err
	}
	if fromHere && !c.manifest.Database {
		c.omit("the sandboxes that were evicted from this host: back up the object store and the master's database")
	}
	copies, err := c.readEvicted()
	var all, missing []string
	for _, one := range copies {
		id := string(one.Writer)
		if all = append(all, id); c.pins[one.Manifest+chunks.ManifestSuffix].isZero() || one.Damage != "" {
			missing = append(missing, id)
		}
	}
	all, missing = slices.Compact(all), slices.Compact(missing)
	c.manifest.Evicted, c.manifest.EvictedIDs = len(all), all[:min(len(all), maxEvictedIDs)]
	if err != nil || len(missing) == 0 {
		return nil, err
	}
	what := "the state of the evicted sandboxes (" + summary(missing) + ")"
	if c.Config.ArtifactStore.Backend == "s3" {
		c.omit("%s, which is only in the bucket: back up the bucket", what)
		return nil, nil
	}
	return []gap{{what + ", whose copies are damaged or not in " + c.Config.ArtifactStore.StateDir, "run `paddock verify`, and repeat the backup"}}, nil
}

func (p pin) isZero() bool { return p.draft == "" && p.manifest == nil }
