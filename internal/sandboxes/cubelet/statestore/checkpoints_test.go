package statestore

import (
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

var slowStart = Start{Total: 2 * time.Second, Probe: time.Second}

// beginCheckpoint returns a cache in which the checkpoint for e is written but not finished.
func beginCheckpoint(t *testing.T) (c *Checkpoints, e journal.Entry, path string, finish func(savedstate.State, error)) {
	c = openCheckpoints(t)
	e.TemplateID, e.ArtifactID = "listed", "artifact"
	for range 2 {
		if c.RecordLocked(e, slowStart) {
			t.Fatal("a template that is not allowed gets a checkpoint")
		}
	}
	c.AllowLocked(map[string]bool{"listed": true})
	if first, second := c.RecordLocked(e, slowStart), c.RecordLocked(e, slowStart); first || !second {
		t.Fatalf("wanted after the first start: %t, after the second: %t", first, second)
	}
	path, finish = c.BeginLocked(e, "token")
	save(t, path, "files")
	if c.RecordLocked(e, slowStart) || c.SourceLocked(e) != nil {
		t.Fatal("an unfinished checkpoint is repeated or used")
	}
	return c, e, path, finish
}

func awaitRemoval(t *testing.T, path string) {
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		if _, err := os.Stat(path); err != nil {
			return
		}
	}
	t.Errorf("%s is not removed", path)
}

func TestCheckpointIsRetainedWhileFasterThanColdStart(t *testing.T) {
	c, e, path, finish := beginCheckpoint(t)
	finish(savedstate.State{}, nil)
	for i := range 2 * maxStarts { // one-off creates do not evict the checkpoint
		once := e
		once.User = strconv.Itoa(i)
		c.RecordLocked(once, slowStart)
	}
	if len(c.known) != maxStarts {
		t.Errorf("the cache has %d entries", len(c.known))
	}
	for i, seconds := range []int{3, 3, 1, 3, 3, 3} {
		if c.SourceLocked(e) == nil {
			t.Fatalf("dropped before restore %d", i)
		}
		c.RecordLocked(e, Start{Source: c.SourceLocked(e), Total: time.Duration(seconds) * time.Second})
	}
	if c.SourceLocked(e) != nil || c.RecordLocked(e, slowStart) {
		t.Error("retained or taken again after three slow restores in a row")
	}
	awaitRemoval(t, path)
}

func TestCheckpointOfARemovedArtifactIsDiscarded(t *testing.T) {
	c, e, path, finish := beginCheckpoint(t)
	c.RemoveArtifactLocked(e.ArtifactID)
	finish(savedstate.State{}, nil)
	awaitRemoval(t, path)
}
