package statestore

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

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
)

const (
	// maxStarts caps the entries of the start cache, and therefore the checkpoints on disk.
	maxStarts = 16
	// slowProbe is the minimum time to pass the readiness probe that makes a checkpoint worth
	// trying.
	slowProbe = 300 * time.Millisecond
	// maxSlowRestores consecutive restores that are no faster than a cold start drop a checkpoint.
	maxSlowRestores = 3
	// checkpointCooldown is the delay after a checkpoint failed or was dropped.
	checkpointCooldown = 10 * time.Minute
	// evictedCooldown replaces it if a create needed the capacity of the temporary sandbox.
	evictedCooldown = 10 * time.Second
)

// Checkpoints holds checkpoints taken just after a readiness probe passed, which identical creates
// restore. Set the exported fields, then call Open.
type Checkpoints struct {
	Dir      string
	Log      *slog.Logger
	Go       func(func())            // runs a removal in the background
	Eligible func(journal.Spec) bool // whether such a sandbox can be checkpointed

	allowed map[string]bool // by template ID
	known   map[startKey]*cachedStart
	busy    bool // a checkpoint is in progress
}

// Open clears the cache, because the runtime may have changed since an earlier process filled it.
func (c *Checkpoints) Open() error {
	c.known = map[startKey]*cachedStart{}
	if err := os.RemoveAll(c.Dir); err != nil {
		return err
	}
	return os.MkdirAll(c.Dir, 0o700)
}

// AllowLocked sets the templates that the operator lists, and removes the checkpoints of those no
// longer listed.
func (c *Checkpoints) AllowLocked(templates map[string]bool) {
	c.allowed = templates
	c.removeStartsLocked(func(cached *cachedStart) bool { return cached.listed && !templates[cached.template] })
}

// RemoveArtifactLocked removes the checkpoints that are based on an artifact.
func (c *Checkpoints) RemoveArtifactLocked(id string) {
	c.removeStartsLocked(func(cached *cachedStart) bool { return cached.artifact == id })
}

type startKey [sha256.Size]byte

// cachedStart tracks one kind of create.
type cachedStart struct {
	tenant, template, artifact string
	listed                     bool // by the operator, rather than declared by the template

	coldStart    time.Duration // duration of the last create without the checkpoint
	lastUsed     time.Time
	notBefore    time.Time // earliest time for the next checkpoint
	checkpoint   *Source   // nil if there is none
	slowRestores int
}

// Anonymous returns e without the fields that distinguish identical sandboxes. All other fields
// may have affected the start command's memory.
func Anonymous(e journal.Entry) journal.Entry {
	if e.Terms != nil {
		e.Envs, e.Egress = maps.Clone(e.Envs), nil
		for _, name := range e.Terms.LateEnvs {
			delete(e.Envs, name)
		}
	}
	return journal.Entry{
		Spec: journal.Spec{
			TemplateID: e.TemplateID, ArtifactID: e.ArtifactID, Driver: e.Driver, Resources: e.Resources, Writable: e.Writable,
			OpenFiles: e.OpenFiles, Envs: e.Envs, Command: e.Command, WorkingDir: e.WorkingDir, User: e.User, Probe: e.Probe,
			Resolver: e.Resolver, Shm: e.Shm, Tenant: e.Tenant,
		},
		Status: journal.Status{Egress: e.Egress},
	}
}

// startKeyLocked returns the cache key of e; ok is false if e must not start from a checkpoint.
func (c *Checkpoints) startKeyLocked(e journal.Entry) (key startKey, ok bool) {
	if e.Terms == nil && !c.allowed[e.TemplateID] || !c.Eligible(e.Spec) || e.Snapshot != "" {
		return key, false
	}
	b, err := json.Marshal(Anonymous(e))
	return sha256.Sum256(b), err == nil
}

// SourceLocked returns the checkpoint that e can start from, or nil.
func (c *Checkpoints) SourceLocked(e journal.Entry) *Source {
	if key, ok := c.startKeyLocked(e); ok && c.known[key] != nil {
		return c.known[key].checkpoint
	}
	return nil
}

// Start is the result of a create.
type Start struct {
	Source       *Source // nil: a cold start
	Total, Probe time.Duration
	Failed       bool
}

// RecordLocked updates the cache with the result of the create of e, which may drop a checkpoint.
// It reports whether a checkpoint should be taken now.
func (c *Checkpoints) RecordLocked(e journal.Entry, start Start) (wanted bool) {
	key, ok := c.startKeyLocked(e)
	if !ok {
		return false
	}
	cached, took, now := c.known[key], start.Total, time.Now()
	switch {
	case start.Source != nil:
		if cached == nil || cached.checkpoint != start.Source {
			return false // already dropped
		}
		// A declared checkpoint is kept, because a burst of creates makes any restore slow.
		if cached.lastUsed, cached.slowRestores = now, cached.slowRestores+1; took < cached.coldStart || !cached.listed {
			cached.slowRestores = 0
		}
		if start.Failed || cached.slowRestores == maxSlowRestores {
			c.dropStartLocked(cached)
		}
	case start.Failed || start.Probe < slowProbe && e.Terms == nil:
	case cached == nil:
		first := !slices.ContainsFunc(slices.Collect(maps.Values(c.known)), func(other *cachedStart) bool {
			return other.tenant == e.Tenant && other.template == e.TemplateID
		})
		c.evictStartLocked()
		c.known[key] = &cachedStart{tenant: e.Tenant, template: e.TemplateID, artifact: e.ArtifactID, listed: e.Terms == nil, lastUsed: now}
		// Otherwise wait for a repeat: a create with unique variables never recurs.
		return first && e.Terms != nil && !c.busy
	default:
		cached.coldStart, cached.lastUsed = took, now
		return cached.checkpoint == nil && now.After(cached.notBefore) && !c.busy
	}
	return false
}

// BeginLocked starts the checkpoint that RecordLocked requested for e in the same critical section.
// The caller saves a temporary sandbox, with this name and token, at path and passes the result to
// finishLocked.
func (c *Checkpoints) BeginLocked(e journal.Entry, name, token string) (path string, finishLocked func(error)) {
	key, _ := c.startKeyLocked(e)
	cached, checkpoint := c.known[key], &Source{Path: filepath.Join(c.Dir, name), Memory: true, Token: token, Cached: true}
	c.busy = true
	return checkpoint.Path, func(err error) {
		cached.checkpoint, c.busy = checkpoint, false
		if err != nil || c.known[key] != cached {
			c.dropStartLocked(cached)
		}
		if errors.Is(err, context.Canceled) {
			cached.notBefore = time.Now().Add(evictedCooldown)
		}
	}
}

// evictStartLocked evicts the least recently used entry of a full cache, preferring entries without
// a checkpoint.
func (c *Checkpoints) evictStartLocked() {
	if len(c.known) < maxStarts {
		return
	}
	rank := map[bool]int{true: 1}
	least := slices.MinFunc(slices.Collect(maps.Values(c.known)), func(a, b *cachedStart) int {
		return cmp.Or(rank[a.checkpoint != nil]-rank[b.checkpoint != nil], a.lastUsed.Compare(b.lastUsed))
	})
	c.removeStartsLocked(func(cached *cachedStart) bool { return cached == least })
}

func (c *Checkpoints) removeStartsLocked(match func(*cachedStart) bool) {
	for key, cached := range c.known {
		if match(cached) {
			c.dropStartLocked(cached)
			delete(c.known, key)
		}
	}
}

// dropStartLocked removes the checkpoint of cached. A restore in progress may fail and fall back to a
// cold start.
func (c *Checkpoints) dropStartLocked(cached *cachedStart) {
	checkpoint := cached.checkpoint
	cached.checkpoint, cached.slowRestores, cached.notBefore = nil, 0, time.Now().Add(checkpointCooldown)
	if checkpoint == nil {
		return
	}
	c.Go(func() {
		if err := os.RemoveAll(checkpoint.Path); err != nil {
			c.Log.Error("failed to remove a start checkpoint; will retry when the cubelet restarts", slog.String("error", err.Error()))
		}
	})
}

// CountLocked returns the number of checkpoints.
func (c *Checkpoints) CountLocked() (n int) {
	for _, cached := range c.known {
		if cached.checkpoint != nil {
			n++
		}
	}
	return n
}
