package dockerapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/client"
)

// longMerge is the time after which a server that is stopping says what it waits for.
const longMerge = 30 * time.Second

// trial reads the incidents of a container that this server's clients have used, and merges its downloads.
// The server cannot tell an agent's turn from the tests, nor a pass from a failure, so every incident counts.
type trial struct {
	c    *container
	task string // of its recording, if it has one
	part string // its temporary volume, if it records and this server has created it

	mu        sync.Mutex      // held while the incidents are read
	revision  int64           // of the incidents, as an exec last reported it
	lastRun   int64           // the number of the container's exits when the incidents were read while it did not run
	misses    map[string]bool // that have been reported
	spoiled   bool            // an incident other than a miss has been reported
	concluded sync.Once
}

// beginTrial makes the server report the incidents of a container.
func (s *Server) beginTrial(c *container, part string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.trials[c.id] != nil && part == "" {
		return
	}
	t := &trial{c: c, part: part, misses: map[string]bool{}}
	for _, m := range c.sandbox.NamedVolumes {
		if m.Downloads != nil {
			t.task = m.Downloads.Task
		}
	}
	s.trials[c.id] = t
}

// trial returns nil unless a client of this server has used the container. The methods of trial accept that.
func (c *container) trial() *trial {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	return c.s.trials[c.id]
}

// checkAfter reads the incidents if the end of an exec says that there are new ones.
func (t *trial) checkAfter(exit client.ExecExit) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if exit.IncidentRevision != t.revision {
		t.revision = exit.IncidentRevision
		t.readLocked(patience)
	}
}

// read reads the incidents.
func (t *trial) read() {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.readLocked(patience)
}

// check reads the incidents, unless nothing has run in the container since they were read.
func (t *trial) check(limit time.Duration) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	state := t.c.current()
	if state.Running || t.lastRun == 0 || t.lastRun != int64(state.Exits) {
		t.readLocked(limit)
	}
	if !state.Running {
		t.lastRun = int64(state.Exits)
	}
}

// readLocked reports the container's new misses, and fails it if it has had any other incident.
func (t *trial) readLocked(limit time.Duration) {
	c, ctx := t.c, context.WithoutCancel(t.c.s.ctx)
	if t.spoiled || c.failed() != nil { // That has been reported already.
		return
	}
	incidents, err := retry(ctx, limit, func() (*client.Incidents, error) { return c.s.API.SandboxIncidents(ctx, c.sandbox.SandboxID, true) })
	if err != nil {
		t.spoil(fmt.Errorf("its incidents could not be read: %w", err))
		return
	}
	var causes []string
	for _, i := range incidents.List {
		text := i.String()
		switch {
		case i.Kind != client.IncidentDownloadMissed:
			causes = append(causes, text+remedies[i.Kind])
		case !t.misses[text]:
			t.misses[text] = true // The task names the image of a container whose own name is random.
			c.s.recordMiss(c.name, fmt.Errorf("%s: %s (task %s)", cmp.Or(i.Subject, "its downloads"), i.Detail, t.task))
		}
	}
	if incidents.Incomplete != "" {
		causes = append(causes, "its list of incidents is incomplete, because "+incidents.Incomplete)
	}
	if len(causes) > 0 {
		t.spoil(errors.New(strings.Join(causes[:min(len(causes), maxNamedIncidents)], "; ")))
	}
}

const maxNamedIncidents = 5

// remedies name the option that changes a limit.
var remedies = map[string]string{
	client.IncidentMemoryLimit:  " (raise it with `paddock docker --memory`)",
	client.IncidentProcessLimit: " (raise that with `paddock docker --memory`)",
	client.IncidentDiskLimit:    " (raise it with `paddock docker --disk`)",
}

func (t *trial) spoil(cause error) {
	t.spoiled = true
	if c := t.c; c.isRemoved() || c.s.ctx.Err() != nil { // No further call can report it.
		c.s.recordFailure(c.name, cause)
	} else {
		_ = c.fail(cause) // later calls report it
	}
}

// conclude does in the background what follows the end of the container's sandbox, whose incidents outlast it.
func (t *trial) conclude() {
	if t == nil {
		return
	}
	s := t.c.s
	t.concluded.Do(func() {
		s.conclusions.Go(func() {
			t.check(patience)
			t.saveDownloads()
		})
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.trials, t.c.id)
}

// finishTrials checks the containers that remain when the server has stopped, and completes the recording.
// It removes those that record, because a volume cannot be read while a sandbox writes to it.
func (s *Server) finishTrials() {
	s.mu.Lock()
	remaining := slices.Collect(maps.Values(s.trials))
	s.mu.Unlock()
	var group errgroup.Group
	group.SetLimit(maxParallel)
	for _, t := range remaining {
		group.Go(func() error {
			if t.part == "" {
				t.check(revokeTimeout)
			} else if err := t.c.remove(context.WithoutCancel(s.ctx)); err != nil {
				s.recordFailure(t.c.name, fmt.Errorf("its downloads stay in the volume %s, because its removal failed: %w", t.part, err))
			}
			return nil
		})
	}
	_ = group.Wait() // never fails
	if s.Recording != nil && !s.Recording.ReadOnly {
		defer time.AfterFunc(longMerge, func() {
			s.Warn("downloads are still being added to the recording; if you interrupt this, they stay in the volumes with .part- in their names")
		}).Stop()
	}
	s.conclusions.Wait()
}
