package cubelet

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"os"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/diskspace"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/images"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/statestore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
)

// maxCachedArtifacts keeps heartbeats small when a large cache fills with small images.
const maxCachedArtifacts = 1000

// diskCache frees the disk space of what the host can make or fetch again.
type diskCache struct {
	env         *environment
	ledger      *ledger
	warm        *warmPool
	checkpoints *statestore.Checkpoints
}

// measureAndTrim keeps prepared images from crowding out sandboxes and snapshots.
func (d *diskCache) measureAndTrim() {
	d.expireVersions()
	d.env.measureDisk()
	d.ledger.Lock()
	defer d.ledger.Unlock()
	d.env.prepared.Trim(d.ledger.diskLocked(nil).Spare(), time.Now())
	d.checkpoints.ForgetEvictedLocked()
}

// evictToward evicts an unused template, volume version or else a prepared image, unless all of them are smaller than bytes.
func (d *diskCache) evictToward(ctx context.Context, bytes int64) (again bool) {
	d.ledger.Lock()
	_, templates := d.env.images.Evictable(d.ledger.neededArtifactsLocked())
	_, versions := d.ledger.idleVersionsLocked()
	d.ledger.Unlock()
	if short := bytes - templates - versions - d.env.prepared.EvictableBytes(); short > 0 {
		d.ledger.Lock()
		defer d.ledger.Unlock()
		d.askForEvictionLocked(short)
		return false
	}
	return d.reclaim(ctx, 0) || d.evictIdleVersion() || d.env.prepared.EvictOne()
}

func (d *diskCache) idleLocked(keep string) (next string, bytes int64) {
	version, versions := d.ledger.idleVersionsLocked()
	if d.env.images.CacheUsage().Artifacts == 0 {
		return version, versions
	}
	busy := d.ledger.busyArtifactsLocked()
	busy[keep] = true
	next, bytes = d.env.images.Evictable(busy)
	return cmp.Or(next, version), bytes + versions
}

func (d *diskCache) sleepersLocked() int64 {
	if d.env.images.CacheUsage().Artifacts == 0 {
		return 0
	}
	_, idle := d.env.images.Evictable(d.ledger.neededArtifactsLocked())
	_, all := d.env.images.Evictable(d.ledger.artifactsLocked(func(s *Runner) bool { return !s.asleepLocked() }))
	return max(0, all-idle)
}

// askForEvictionLocked has the master evict paused sandboxes for the next attempt of what lacked bytes, if that helps.
func (d *diskCache) askForEvictionLocked(bytes int64) {
	if d.ledger.noteShortageLocked(bytes, time.Now()) {
		d.env.heartbeatSoon()
	}
}

// settings configures the cache of on-demand templates.
func (d *diskCache) settings() (images.Cache, error) {
	cache := images.Cache{Limit: int64(d.env.cfg.Cubelet.TemplateCacheMiB) << 20, Reclaim: d.reclaim, ReclaimDisk: d.evictToward}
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
		if short := bytes - evictable; short > 0 && short <= d.sleepersLocked() {
			d.askForEvictionLocked(short)
		}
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
	return d.ledger.busyArtifactsLocked()[id] || d.evictArtifactLocked(id) // a create may have come first
}

// evictArtifactLocked evicts an artifact or volume version that is not busy. It returns false after an error.
func (d *diskCache) evictArtifactLocked(id string) bool {
	if strings.HasSuffix(id, volume.CachedSuffix) {
		return d.evictVersionLocked(id)
	}
	evicted, err := d.env.images.Evict(id)
	if err != nil {
		d.env.log.ErrorContext(d.env.baseCtx, "failed to evict an artifact", slog.String("artifact_id", id), slog.String("error", err.Error()))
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
	return u.Artifacts > 0 && (u.Bytes > u.Limit || u.Artifacts > maxCachedArtifacts || d.ledger.diskNow(nil).UnderPressure(u.Bytes))
}

// dropPreparedLocked removes the checkpoints and booted templates of an artifact, and stops the refills of its warm pools.
func (d *diskCache) dropPreparedLocked(id string) {
	d.checkpoints.RemoveArtifactLocked(id)
	d.env.prepared.Forget(d.env.images.Path(id))
	maps.DeleteFunc(d.warm.demand, func(s shape, _ demand) bool { return s.artifact == id })
}

// makeSpare is checkSpare after the eviction of what is cached. s must not be a warm sandbox.
func (d *diskCache) makeSpare(ctx context.Context, s *Runner, kind lifetime, need int64) error {
	for {
		if short := need - d.ledger.diskFor(kind).Spare(); short <= 0 || ctx.Err() != nil || !d.evictToward(ctx, short) {
			return d.ledger.checkSpare(s, kind, need)
		}
	}
}
