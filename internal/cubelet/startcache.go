package cubelet

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/platform/id"
)

const (
	startsDir = "starts"
	// maxStarts bounds the starts that are remembered, and so the checkpoints on disk.
	maxStarts = 16
	// slowProgram is how long a program must take to pass its probe for a checkpoint to be worth a try.
	slowProgram = 300 * time.Millisecond
	// maxLosses is how many restores in a row may be slower than a plain start.
	maxLosses = 3
	// startRetry is the pause after a checkpoint that failed or did not pay.
	startRetry = 10 * time.Minute
)

// startCache holds checkpoints of programs that have just passed their probe, for equal creates to restore. It is
// emptied at every start of the cubelet: the runtime may have changed. Cubelet.mu guards it.
type startCache struct {
	allowed map[string]bool // template ids, of cubelet.warm.checkpoint_templates
	known   map[startKey]*cachedStart
	busy    bool // a checkpoint is being made
}

type startKey [sha256.Size]byte

// cachedStart is what is known of one kind of create.
type cachedStart struct {
	template, artifact string

	plain     time.Duration // of the last create that started the program itself
	used      time.Time
	notBefore time.Time // of the next try at a checkpoint
	from      *origin   // nil: there is no checkpoint
	losses    int
}

// anonymous is e without what tells equal sandboxes apart. All the rest may have shaped its program's memory.
func (e entry) anonymous() entry {
	return entry{
		TemplateID: e.TemplateID, ArtifactID: e.ArtifactID, Driver: e.Driver, Resources: e.Resources, Writable: e.Writable,
		OpenFiles: e.OpenFiles, Envs: e.Envs, Command: e.Command, WorkingDir: e.WorkingDir, User: e.User, Probe: e.Probe,
		Egress: e.Egress, Resolver: e.Resolver, Shm: e.Shm,
	}
}

// startKeyLocked returns the key of e; ok is false when e may not begin with a checkpoint.
func (c *Cubelet) startKeyLocked(e entry) (key startKey, ok bool) {
	if _, can := c.drivers[e.Driver].(runtime.Checkpointer); !can || !c.starts.allowed[e.TemplateID] || !e.usual() || e.Snapshot != "" {
		return key, false
	}
	b, err := json.Marshal(e.anonymous())
	return sha256.Sum256(b), err == nil
}

// cachedStartLocked returns the checkpoint that e can begin with, or nil.
func (c *Cubelet) cachedStartLocked(e entry) *origin {
	if key, ok := c.startKeyLocked(e); ok && c.starts.known[key] != nil {
		return c.starts.known[key].from
	}
	return nil
}

// learnStart takes note of how the create of s went, and has a checkpoint made or dropped.
func (c *Cubelet) learnStart(s *instance, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	key, ok := c.startKeyLocked(s.entry)
	if !ok || s.ending || err != nil && s.waiting == 0 { // a create that was given up proves nothing
		return
	}
	k, took, now := c.starts.known[key], s.steps["total"], time.Now()
	switch {
	case s.from != nil:
		if k == nil || k.from != s.from {
			return // dropped meanwhile
		}
		if k.used, k.losses = now, k.losses+1; took < k.plain {
			k.losses = 0
		}
		if err != nil || k.losses == maxLosses {
			c.dropStartLocked(k)
		}
	case err != nil || s.steps["probe"] < slowProgram:
	case k == nil: // once is not enough: a create with variables of its own never comes again
		c.evictStartLocked()
		c.starts.known[key] = &cachedStart{template: s.entry.TemplateID, artifact: s.entry.ArtifactID, used: now}
	default:
		k.plain, k.used = took, now
		if k.from == nil && now.After(k.notBefore) {
			c.beginCheckpointLocked(key, s.entry.anonymous())
		}
	}
}

// evictStartLocked makes room for one more: the least recently used goes, those without a checkpoint first.
func (c *Cubelet) evictStartLocked() {
	if len(c.starts.known) < maxStarts {
		return
	}
	rank := map[bool]int{true: 1}
	least := slices.MinFunc(slices.Collect(maps.Values(c.starts.known)), func(a, b *cachedStart) int {
		return cmp.Or(rank[a.from != nil]-rank[b.from != nil], a.used.Compare(b.used))
	})
	c.forgetStartsLocked(func(k *cachedStart) bool { return k == least })
}

func (c *Cubelet) forgetStartsLocked(which func(*cachedStart) bool) {
	for key, k := range c.starts.known {
		if which(k) {
			c.dropStartLocked(k)
			delete(c.starts.known, key)
		}
	}
}

// dropStartLocked removes the checkpoint of k. A restore that is under way may fail, and then starts plainly.
func (c *Cubelet) dropStartLocked(k *cachedStart) {
	from := k.from
	k.from, k.losses, k.notBefore = nil, 0, time.Now().Add(startRetry)
	if from == nil {
		return
	}
	c.work.Go(func() {
		if err := os.RemoveAll(from.path); err != nil {
			c.log.ErrorContext(c.base, "a checkpoint is left until the next start", slog.String("error", err.Error()))
		}
	})
}

// beginCheckpointLocked starts the program once more, in a sandbox that is nobody's: a user's own would leave
// its access token in the memory of all later ones. Like a warm sandbox, it gives way to creates.
func (c *Cubelet) beginCheckpointLocked(key startKey, e entry) {
	if c.starts.busy || c.closing || !e.Resources.Fits(c.room.Sub(c.usedLocked()).Sub(c.warmUsedLocked())) {
		return
	}
	e.ID, e.AccessToken = id.New("i"), id.Secret("", 32) // the program must not find its guest open
	e.Hostname, e.TemplateID = e.ID, ""                  // it counts for no pool
	var err error
	if e.Network, err = c.nets.Reserve(e.ID); err != nil {
		return // the next create tries again
	}
	w, k := c.newInstance(e), c.starts.known[key]
	ctx, abort := context.WithCancelCause(c.base)
	w.abort, w.charged, c.warm.all[w.id], c.starts.busy = abort, false, w, true
	c.work.Go(func() {
		from := &origin{path: filepath.Join(c.dir, startsDir, w.id), memory: true, token: e.AccessToken, cached: true}
		err := c.checkpointStart(ctx, w, from.path)
		if err != nil && ctx.Err() == nil {
			c.log.WarnContext(ctx, "a start cannot be checkpointed", slog.String("template_id", k.template), slog.String("error", err.Error()))
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		k.from, c.starts.busy = from, false
		if err != nil || c.starts.known[key] != k {
			c.dropStartLocked(k)
		}
		close(w.made)
		c.endLocked(w, "it was started for a checkpoint", nil)
	})
}

func (c *Cubelet) checkpointStart(ctx context.Context, w *instance, path string) error {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Cubelet.StartTimeout+w.entry.Probe.Limit()+keepTime)
	defer cancel()
	w.life.Lock()
	defer w.life.Unlock()
	// Not serve: an entry that is never confirmed is never adopted after a crash.
	for _, step := range []func(context.Context, *instance) error{c.build, c.tellLife, c.command, c.serveWithinMemory} {
		if err := step(ctx, w); err != nil {
			return err
		}
	}
	_, err := c.keep(ctx, w, path, true)
	return err
}

// restoreFailed reports whether the create of s failed on a checkpoint, and is to be repeated without it.
func (c *Cubelet) restoreFailed(s *instance) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return s.failed != nil && !errors.Is(s.failed, errDeleted) && s.from != nil && s.from.cached && c.cachedStartLocked(s.entry) != s.from
}

// startCheckpoints is how many checkpoints creates could restore now.
func (c *Cubelet) startCheckpoints() (n float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, k := range c.starts.known {
		if k.from != nil {
			n++
		}
	}
	return n
}
