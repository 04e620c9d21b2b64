package cubelet

import (
	"context"
	"log/slog"
	"maps"
	"os"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/diskspace"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/images"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/jobs"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
	"github.com/paddock-dev/paddock/internal/sandboxes/room"
)

// maxCachedArtifacts keeps heartbeats small when a large cache fills with small images.
const maxCachedArtifacts = 1000

// diskCache frees the disk space of what the host can make or fetch again.
type diskCache struct {
	env         *environment
	ledger      *ledger
	warm        *warmPool
	checkpoints *statestore.Checkpoints
	monitor     *jobs.DiskMonitor
}

// measureAndTrim keeps prepared images from crowding out sandboxes and snapshots.
func (d *diskCache) measureAndTrim() {
	d.expireVersions()
	d.env.measureDisk()
	d.ledger.Lock()
	defer d.ledger.Unlock()
	d.env.prepared.Trim(d.ledger.diskLocked(nil).Left(room.Claim{Kind: room.Cache}), time.Now())
	d.checkpoints.ForgetEvictedLocked()
}

// droppableLocked returns the disk space of all that dropOne could remove.
func (d *diskCache) droppableLocked() int64 {
	_, versions := d.ledger.idleVersionsLocked()
	return d.unneededTemplatesLocked() + versions + d.env.prepared.EvictableBytes()
}

// dropOne removes an unused template, volume version or else a prepared image. It returns false if there is none.
// It waits for the removal of warm sandboxes, so those must not call it.
func (d *diskCache) dropOne(ctx context.Context) bool {
	return d.reclaim(ctx, 0) || d.evictIdleVersion() || d.env.prepared.EvictOne()
}

// unneededTemplatesLocked returns the size of the cached artifacts that nothing needs.
func (d *diskCache) unneededTemplatesLocked() int64 {
	if d.env.images.CacheUsage().Artifacts == 0 {
		return 0
	}
	_, bytes := d.env.images.Evictable(d.ledger.neededArtifactsLocked())
	return bytes
}

// sleeperTemplatesLocked returns the size of the cached artifacts that only paused sandboxes need.
func (d *diskCache) sleeperTemplatesLocked() int64 {
	if d.env.images.CacheUsage().Artifacts == 0 {
		return 0
	}
	_, all := d.env.images.Evictable(d.ledger.artifactsLocked(func(s *Runner) bool { return !s.asleepLocked() }))
	return max(0, all-d.unneededTemplatesLocked())
}

// claimDisk frees that many more bytes of the disk for a download, from caches or from paused sandboxes.
func (d *diskCache) claimDisk(ctx context.Context, bytes int64) error {
	defer d.monitor.Publish() // The download reads its free space from there, and an eviction also frees the wake room.
	need := room.Claim{Kind: room.Cache, Bytes: d.ledger.diskLeft(room.Cache) + bytes}
	return d.ledger.claimBytes(ctx, diskNeed{Claim: need, what: "the download"})
}

// claimCache frees bytes within the limit of the template cache. If only paused sandboxes need the templates there, it
// waits for their eviction first.
func (d *diskCache) claimCache(ctx context.Context, bytes int64) bool {
	need := diskNeed{Claim: room.Claim{Kind: room.CacheLimit, Bytes: bytes}}
	return d.ledger.claimBytes(ctx, need) == nil && d.reclaim(ctx, bytes)
}

// settings configures the cache of on-demand templates.
func (d *diskCache) settings() (images.Cache, error) {
	cache := images.Cache{
		Limit: int64(d.env.cfg.Cubelet.TemplateCacheMiB) << 20, Reclaim: d.reclaim, ClaimDisk: d.claimDisk, ClaimCache: d.claimCache,
	}
	if cache.Limit == 0 {
		size, err := diskspace.Size(d.env.dir)
		if err != nil {
			return cache, fault.Wrap(fault.DataDirUnusable, err, "cubelet")
		}
		cache.Limit = size / 2
	}
	return cache, nil
}

// reclaim implements images.Cache.Reclaim. It evicts the least recently used artifact, with its
// warm sandboxes and checkpoints.
func (d *diskCache) reclaim(ctx context.Context, bytes int64) (again bool) {
	d.ledger.Lock()
	id, evictable := d.env.images.Evictable(d.ledger.neededArtifactsLocked())
	if id == "" || evictable < bytes {
		d.ledger.Unlock()
		return false
	}
	d.dropPreparedLocked(id)
	d.ledger.Unlock()

	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	if !d.warm.evict(ctx.Done(), "the template was evicted", func(e journal.Spec) bool { return e.ArtifactID == id }) {
		return false
	}
	// Freeing a large file's blocks is slow. An open file defers that until the lock is released.
	if f, err := os.Open(d.env.images.Path(id)); err == nil {
		defer f.Close()
	}
	d.ledger.Lock()
	defer d.ledger.Unlock()
	return d.ledger.busyArtifactsLocked()[id] || d.evictArtifactLocked(id) // A create may have come first.
}

// evictArtifactLocked evicts an artifact or volume version that is not busy. It returns false after an error.
func (d *diskCache) evictArtifactLocked(id string) bool {
	if strings.HasSuffix(id, volume.CachedSuffix) {
		return d.evictVersionLocked(id)
	}
	evicted, err := d.env.images.Evict(id)
	if err != nil {
		d.env.log.ErrorContext(d.env.baseCtx, "failed to evict an artifact",
			slog.String("artifact_id", id), slog.String("error", err.Error()))
	}
	if evicted {
		d.env.log.InfoContext(d.env.baseCtx, "evicted an artifact from the template cache", slog.String("artifact_id", id))
		d.dropPreparedLocked(id)
		d.env.metrics.evictions.Inc()
		d.env.heartbeatSoon()
	}
	return err == nil
}

// exceeded reports whether the cache is over its limits or the disk is running low.
func (d *diskCache) exceeded() bool {
	u := d.env.images.CacheUsage()
	return u.Artifacts > 0 && (u.Bytes > u.Limit || u.Artifacts > maxCachedArtifacts || d.ledger.diskNow(nil).ShouldTrimCache(u.Bytes))
}

// dropPreparedLocked removes the checkpoints and booted templates of an artifact, and stops the refills of its warm pools.
func (d *diskCache) dropPreparedLocked(id string) {
	d.checkpoints.RemoveArtifactLocked(id)
	d.env.prepared.Forget(d.env.images.Path(id))
	maps.DeleteFunc(d.warm.demand, func(s shape, _ demand) bool { return s.artifact == id })
}
