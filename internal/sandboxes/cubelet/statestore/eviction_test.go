package statestore

import (
	"strconv"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/prepared"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

func openCheckpoints(t *testing.T) *Checkpoints {
	cache, err := prepared.Open(t.TempDir())
	check(t, err)
	return NewCheckpoints(cache, func(journal.Spec) bool { return true })
}

func takeCheckpoint(c *Checkpoints, e journal.Entry) {
	_, finish := c.BeginLocked(e, "token")
	finish(savedstate.State{Bytes: 100}, nil)
}

func TestTemplatesUsedOnceDoNotEvictAUsedCheckpoint(t *testing.T) {
	t.Parallel()
	c, taken := openCheckpoints(t), 0
	create := func(template string) (restored bool) {
		e := journal.Entry{Spec: journal.Spec{TemplateID: template, Terms: &journal.CheckpointTerms{}}}
		source := c.SourceLocked(e)
		if c.RecordLocked(e, Start{Source: source}) {
			takeCheckpoint(c, e)
			taken++
		}
		return source != nil
	}
	for range 2 + maxSlowRestores {
		create("used")
	}
	for i := range 3 * maxStarts {
		create(strconv.Itoa(i))
	}
	if restored := create("used"); !restored || taken != maxStarts {
		t.Errorf("restored: %t, after %d checkpoints", restored, taken)
	}
}

func TestPreloadedCheckpointsAreReplacedAndTrimmed(t *testing.T) {
	t.Parallel()
	c := openCheckpoints(t)
	e := journal.Entry{Spec: journal.Spec{TemplateID: "base", PreloadKey: "key"}}
	for _, e.Tenant = range []string{"a", "b"} {
		if c.SourceLocked(e) != nil || !c.WantPreloadLocked(e, nil) {
			t.Fatalf("tenant %s gets no checkpoint of its own", e.Tenant)
		}
		takeCheckpoint(c, e)
	}
	key, _ := c.startKeyLocked(e)
	if c.known[key].notBefore = (time.Time{}); c.WantPreloadLocked(e, nil) || !c.WantPreloadLocked(e, c.SourceLocked(e)) {
		t.Error("only a sandbox from the checkpoint must replace it")
	}
	for _, step := range []struct {
		spare int64
		after time.Duration
		left  int
	}{{200, 0, 2}, {50, 0, 1}, {200, 2 * preloadRetention, 0}} {
		if c.cache.Trim(step.spare, time.Now().Add(step.after)); c.CountLocked() != step.left {
			t.Errorf("%+v: %d checkpoints", step, c.CountLocked())
		}
	}
}
