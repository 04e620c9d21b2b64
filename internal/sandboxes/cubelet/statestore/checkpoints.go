package statestore

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/prepared"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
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
	// replaceCooldown is the minimum age at which a preloaded checkpoint is replaced. Runs of two
	// branches would otherwise replace each other's all the time.
	replaceCooldown = 5 * time.Minute
	// preloadRetention is how long a preloaded checkpoint is kept after its last use.
	preloadRetention = 24 * time.Hour
)

// Checkpoints decides which creates get a checkpoint, taken just after the readiness probe passed, that
// identical creates restore. The files are in the cache of prepared images, which may evict them.
type Checkpoints struct {
	cache    *prepared.Cache
	eligible func(journal.Spec) bool

	allowed map[string]bool // by template ID
	known   map[startKey]*cachedStart
	busy    bool // a checkpoint is in progress
}

// NewCheckpoints takes a function that reports whether a sandbox can be checkpointed.
func NewCheckpoints(cache *prepared.Cache, eligible func(journal.Spec) bool) *Checkpoints {
	return &Checkpoints{cache: cache, eligible: eligible, known: map[startKey]*cachedStart{}}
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
	notBefore    time.Time       // earliest time for the next checkpoint
	checkpoint   *Source         // nil if there is none
	image        *prepared.Image // of checkpoint
	slowRestores int
	restored     bool // a create has used a checkpoint of this entry
}

// preloadsLocked reports whether the checkpoint for e has preloaded files instead of a running program.
func (c *Checkpoints) preloadsLocked(e journal.Entry) bool {
	return e.PreloadKey != "" && !c.allowed[e.TemplateID]
}

// AnonymousLocked returns e without the fields that distinguish identical sandboxes. All other fields
// may have affected the start command's memory.
func (c *Checkpoints) AnonymousLocked(e journal.Entry) journal.Entry {
	if c.preloadsLocked(e) {
		e.Envs, e.Command, e.WorkingDir, e.User, e.Probe, e.Resolver, e.Egress = nil, nil, "", "", nil, nil, nil
	} else {
		e.PreloadKey = ""
	}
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
			Resolver: e.Resolver, Shm: e.Shm, Tenant: e.Tenant, PreloadKey: e.PreloadKey, HostGuest: e.HostGuest,
		},
		Status: journal.Status{Egress: e.Egress},
	}
}

// startKeyLocked returns the cache key of e; ok is false if e must not start from a checkpoint.
func (c *Checkpoints) startKeyLocked(e journal.Entry) (key startKey, ok bool) {
	if e.Terms == nil && e.PreloadKey == "" && !c.allowed[e.TemplateID] || !c.eligible(e.Spec) || e.Snapshot != "" {
		return key, false
	}
	if e.NeedsCA() && !c.preloadsLocked(e) { // a program reads its trusted certificates when it starts
		return key, false
	}
	c.ForgetEvictedLocked()
	b, err := json.Marshal(c.AnonymousLocked(e))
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
		cached.restored = true
		cached.image.Use()
		// A declared checkpoint is kept, because a burst of creates makes any restore slow.
		if cached.lastUsed, cached.slowRestores = now, cached.slowRestores+1; took < cached.coldStart || !cached.listed {
			cached.slowRestores = 0
		}
		if start.Failed || cached.slowRestores == maxSlowRestores {
			cached.drop()
		}
	case start.Failed || c.preloadsLocked(e) || start.Probe < slowProbe && e.Terms == nil:
	case cached == nil:
		first := len(c.known) < maxStarts && !slices.ContainsFunc(slices.Collect(maps.Values(c.known)), func(other *cachedStart) bool {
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

// WantPreloadLocked reports whether a checkpoint with preloaded files should be taken now for creates
// like e, which started from source. Only a sandbox that has tried a checkpoint can replace it.
func (c *Checkpoints) WantPreloadLocked(e journal.Entry, source *Source) bool {
	key, ok := c.startKeyLocked(e)
	if !ok || !c.preloadsLocked(e) || c.busy {
		return false
	}
	if c.known[key] == nil {
		c.evictStartLocked()
		c.known[key] = &cachedStart{tenant: e.Tenant, template: e.TemplateID, artifact: e.ArtifactID}
	}
	cached, now := c.known[key], time.Now()
	cached.lastUsed = now
	return now.After(cached.notBefore) && (cached.checkpoint == nil || cached.checkpoint == source)
}

// ForgetEvictedLocked catches up with the evictions of the cache.
func (c *Checkpoints) ForgetEvictedLocked() {
	for _, cached := range c.known {
		if cached.checkpoint != nil && !cached.image.Cached() {
			cached.drop()
		}
	}
}

// BeginLocked starts the checkpoint that the cache wanted for e in the same critical section.
// The caller saves a temporary sandbox, with this token, at path and passes the result to
// finishLocked.
func (c *Checkpoints) BeginLocked(e journal.Entry, token string) (path string, finishLocked func(savedstate.State, error)) {
	key, _ := c.startKeyLocked(e)
	cached, idle := c.known[key], c.preloadsLocked(e)
	options := prepared.Options{Kind: prepared.Checkpoint, Pinned: cached.listed}
	if idle {
		options.Retention = preloadRetention
	}
	image := c.cache.Add(options)
	c.busy = true
	return image.Dir, func(saved savedstate.State, err error) {
		defer image.Release()
		image.Commit(saved.Bytes)
		cached.drop()
		cached.checkpoint = &Source{Path: image.Dir, Memory: true, Token: token, Guest: saved.Guest, Cached: true, Idle: idle}
		cached.image, cached.notBefore, c.busy = image, time.Now().Add(replaceCooldown), false
		if err != nil || c.known[key] != cached {
			cached.drop()
		}
		if errors.Is(err, context.Canceled) {
			cached.notBefore = time.Now().Add(evictedCooldown)
		}
	}
}

// evictStartLocked evicts the least recently used entry of a full cache, among those that are worth
// the least.
func (c *Checkpoints) evictStartLocked() {
	if len(c.known) < maxStarts {
		return
	}
	least := slices.MinFunc(slices.Collect(maps.Values(c.known)), func(a, b *cachedStart) int {
		return cmp.Or(a.worth()-b.worth(), a.lastUsed.Compare(b.lastUsed))
	})
	c.removeStartsLocked(func(cached *cachedStart) bool { return cached == least })
}

// worth ranks entries for eviction.
func (s *cachedStart) worth() int {
	switch {
	case s.checkpoint == nil:
		return 0
	case s.listed:
		return 3
	case s.restored:
		return 2
	}
	return 1
}

func (c *Checkpoints) removeStartsLocked(match func(*cachedStart) bool) {
	for key, cached := range c.known {
		if match(cached) {
			cached.drop()
			delete(c.known, key)
		}
	}
}

// drop removes the checkpoint. A restore in progress may fail and fall back to a cold start.
func (s *cachedStart) drop() {
	if s.checkpoint != nil {
		s.image.Drop()
	}
	s.checkpoint, s.slowRestores, s.notBefore = nil, 0, time.Now().Add(checkpointCooldown)
}

// CountLocked returns the number of checkpoints.
func (c *Checkpoints) CountLocked() (n int) {
	c.ForgetEvictedLocked()
	for _, cached := range c.known {
		if cached.checkpoint != nil {
			n++
		}
	}
	return n
}
