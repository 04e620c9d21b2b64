package cubelet

import (
	"context"
	"log/slog"
	"maps"
	"os"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/diskspace"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/images"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
)

// maxCachedArtifacts keeps heartbeats small when a large cache fills with small images.
const maxCachedArtifacts = 1000

// templateCache configures the cache of on-demand templates.
func (c *Cubelet) templateCache() (images.Cache, error) {
	cache := images.Cache{Limit: int64(c.cfg.Cubelet.TemplateCacheMiB) << 20, Reclaim: c.reclaimCache}
	if cache.Limit == 0 {
		size, err := diskspace.Size(c.dir)
		if err != nil {
			return cache, fault.Wrap(fault.DataDirUnusable, err, "cubelet")
		}
		cache.Limit = size / 2
	}
	return cache, nil
}

// neededArtifactsLocked returns the artifacts that must not be evicted: those of sandboxes, with their
// paused state and autosaves, of snapshots, and of the templates that cubelet.warm names.
func (c *Cubelet) neededArtifactsLocked() map[string]bool {
	needed := map[string]bool{}
	maps.Copy(needed, c.warmArtifacts)
	for _, s := range c.sandboxes {
		if s.state != exited || s.reserved || s.status.Saved != nil {
			needed[s.spec.ArtifactID] = true
		}
	}
	for _, t := range c.transfers {
		needed[t.artifact] = true
	}
	c.snapshots.MarkArtifactsLocked(needed)
	return needed
}

// busyArtifactsLocked adds the artifacts of warm sandboxes, whose eviction takes time.
func (c *Cubelet) busyArtifactsLocked() map[string]bool {
	busy := c.neededArtifactsLocked()
	for _, w := range c.warm.instances {
		busy[w.spec.ArtifactID] = true
	}
	return busy
}

// reclaimCache implements images.Cache.Reclaim. It evicts the least recently used artifact, with its
// warm sandboxes and checkpoints.
func (c *Cubelet) reclaimCache(ctx context.Context, bytes int64) (again bool) {
	c.mu.Lock()
	id, evictable := c.images.Evictable(c.neededArtifactsLocked())
	if id == "" || evictable < bytes {
		c.mu.Unlock()
		return false
	}
	c.dropPreparedLocked(id)
	c.mu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	if !c.warm.evict(ctx.Done(), "the template was evicted", func(e journal.Spec) bool { return e.ArtifactID == id }) {
		return false
	}
	// Freeing a large file's blocks is slow. An open file defers that until the lock is released.
	if f, err := os.Open(c.images.Path(id)); err == nil {
		defer f.Close()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.busyArtifactsLocked()[id] || c.evictArtifactLocked(id) // a create may have come first
}

// evictArtifactLocked evicts an artifact that is not busy. It returns false after an error.
func (c *Cubelet) evictArtifactLocked(id string) bool {
	evicted, err := c.images.Evict(id)
	if err != nil {
		c.log.ErrorContext(c.baseCtx, "failed to evict an artifact", slog.String("artifact_id", id), slog.String("error", err.Error()))
	}
	if evicted {
		c.log.InfoContext(c.baseCtx, "evicted an artifact from the template cache", slog.String("artifact_id", id))
		c.dropPreparedLocked(id)
		c.metrics.evictions.Inc()
		c.heartbeatSoon()
	}
	return err == nil
}

// reclaimDiskLocked updates the allocatable disk space, which includes the space of idle cached
// artifacts other than keep. If the host can allocate need bytes in all only with that space, it evicts them.
func (c *Cubelet) reclaimDiskLocked(need int64, keep string) {
	for {
		a := c.diskLocked(nil)
		c.allocatable.DiskBytes = a.Allocatable(c.quota.DiskBytes)
		if c.images.CacheUsage().Artifacts == 0 {
			return
		}
		busy := c.busyArtifactsLocked()
		busy[keep] = true
		id, idle := c.images.Evictable(busy)
		a.Free += idle
		if most := a.Allocatable(c.quota.DiskBytes); need <= c.allocatable.DiskBytes || need > most {
			c.allocatable.DiskBytes = most
			return
		}
		if !c.evictArtifactLocked(id) {
			return
		}
	}
}

// cacheExceeded reports whether the cache is over its limits or the disk is running low.
func (c *Cubelet) cacheExceeded() bool {
	u := c.images.CacheUsage()
	return u.Artifacts > 0 && (u.Bytes > u.Limit || u.Artifacts > maxCachedArtifacts || c.diskNow(nil).UnderPressure(u.Bytes))
}
