package dockerapi

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// The sandbox of a stopped container is paused, so that it holds no CPU or memory. The master then has all that a list or an
// inspection needs: the details in annotations, and the state in a label. Any other call wakes the sandbox.
const (
	restDelay = 5 * time.Second // after the last call; harnesses often copy results out of a container that has just stopped
	retention = 7 * 24 * time.Hour

	annotationDetails = containerlink.Label + ".details." // followed by the number of a part
	detailsPart       = 4000                              // bytes
	maxDetailsParts   = 32                                // larger details are only in the guest
	exitFormat        = "%d exits=%d started=%d finished=%d signal=%d interrupted=%t"
)

var errExpired = fault.New(fault.SandboxGone, "it was stopped, because no `paddock docker` had reached Paddock for ten minutes")

// rest is the part of a container that concerns the pause of its sandbox. The container's lock guards it.
type rest struct {
	asleep   bool
	woken    bool          // by this server
	timer    *time.Timer   // nil unless a pause is planned
	delay    time.Duration // of that timer
	calls    int           // of the guest, in progress
	lastCall time.Time
}

// asleepError says that a call has found its sandbox paused by the end of its container, or by the lack of a server.
type asleepError struct{ sandbox *client.Sandbox }

func (e asleepError) Error() string { return "its sandbox " + e.sandbox.SandboxID + " is paused" }

func isAsleep(s *client.Sandbox) bool {
	return s.Status == client.SandboxPaused && (s.Phase == "timed_out" || s.Phase == "stored" || s.Labels[labelExit] != "" && s.Phase != phaseCrashed)
}

func (c *container) setAsleep(asleep bool) { c.update(func() { c.rest.asleep = asleep }) }

func (c *container) isAsleep() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.rest.asleep
}

// detailsAnnotations returns nil for details that are too large.
func detailsAnnotations(details []byte) map[string]string {
	parts := map[string]string{}
	for part := range slices.Chunk(base64.StdEncoding.AppendEncode(nil, details), detailsPart) {
		parts[annotationDetails+strconv.Itoa(len(parts))] = string(part)
	}
	if len(parts) > maxDetailsParts {
		return nil
	}
	return parts
}

// notedRecord returns what the master knows of a container whose sandbox is asleep, and whether that is all.
func notedRecord(s *client.Sandbox) (record containerlink.Record, complete bool) {
	var text string
	for i := range maxDetailsParts {
		text += s.Annotations[annotationDetails+strconv.Itoa(i)]
	}
	record.Spec.Details, _ = base64.StdEncoding.DecodeString(text) // their digest is checked later
	record.State, complete = notedState(s)
	record.Hostname = s.SandboxID
	return record, complete && text != "" && isAsleep(s)
}

func formatExit(s containerlink.State) string {
	return fmt.Sprintf(exitFormat, s.ExitCode, s.Exits, s.StartedAt.UnixMicro(), s.FinishedAt.UnixMicro(), s.StraySignal, s.Interrupted)
}

func notedState(sandbox *client.Sandbox) (s containerlink.State, noted bool) {
	var started, finished int64
	_, err := fmt.Sscanf(sandbox.Labels[labelExit], exitFormat, &s.ExitCode, &s.Exits, &started, &finished, &s.StraySignal, &s.Interrupted)
	s.StartedAt, s.FinishedAt = time.UnixMicro(started).UTC(), time.UnixMicro(finished).UTC()
	return s, err == nil
}

// reach makes a call of the guest, and wakes the sandbox if it must.
func (c *container) reach(ctx context.Context, call func() error) error {
	c.mu.Lock()
	c.rest.calls++
	c.mu.Unlock()
	defer c.update(func() {
		c.rest.calls--
		c.rest.lastCall = time.Now()
	})
	err := call()
	if sleeper, asleep := errors.AsType[asleepError](err); asleep {
		if err = c.wake(ctx, sleeper.sandbox); err == nil {
			err = call()
		}
	}
	return err
}

// wake starts the sandbox from its files, so that an abandoned container stays stopped. A read-only one has its log in memory.
func (c *container) wake(ctx context.Context, paused *client.Sandbox) error {
	withMemory := c.Host.ReadonlyRootfs && paused.Memory
	_, err := retry(ctx, max(patience, c.s.Wait), func() (*client.Sandbox, error) {
		return c.s.API.ResumeSandbox(ctx, client.ResumeRequest{SandboxID: paused.SandboxID, FilesOnly: !withMemory})
	}, fault.NoCapacity, fault.InsufficientCapacity, fault.QuotaExceeded)
	if err == nil && withMemory {
		err = c.guest.call(ctx, containerlink.PathRest, containerlink.Rest{}, nil)
	}
	if err != nil {
		// Even a client that has left counts, because it would take the wait for a timeout of its own work.
		return c.lose(fmt.Errorf("its paused sandbox could not be resumed: %w", err))
	}
	c.update(func() { c.rest.asleep, c.rest.woken = false, true })
	return nil
}

// restLater plans the pause of the sandbox. It needs c.mu.
func (c *container) restLater() {
	delay := restDelay
	if c.state.Exits == 0 && !c.rest.woken { // Its start must find the room that its create has waited for.
		delay = lifetime
	}
	if c.rest.asleep || c.rest.timer != nil && (c.rest.delay == delay || !c.rest.timer.Stop()) {
		return
	}
	c.rest.delay, c.rest.timer = delay, time.AfterFunc(delay, func() {
		c.mu.Lock()
		c.rest.timer = nil
		due := c.ctx.Err() == nil && !c.state.Running && !c.rest.asleep
		quiet := c.rest.calls == 0 && time.Since(c.rest.lastCall) >= delay/2
		if due {
			c.restLater() // until the pause has succeeded
		}
		c.mu.Unlock()
		if due && quiet {
			c.restNow()
		}
	})
}

// restNow has the sandbox of a stopped container paused. After an error, its timeout does that.
func (c *container) restNow() {
	c.mu.Lock()
	own := !c.rest.asleep && (c.phase == used || c.rest.woken) // A server that only looks on cannot know what others still copy.
	c.mu.Unlock()
	losesLog := c.Host.ReadonlyRootfs && c.sandbox.Driver == host.DriverOCI // which cannot save memory
	if !own || losesLog || c.Host.AutoRemove || !c.starting.TryLock() {
		return
	}
	defer c.starting.Unlock()
	ctx, cancel := context.WithTimeout(c.ctx, revokeTimeout)
	defer cancel()
	var state containerlink.State
	if c.guest.call(ctx, containerlink.PathRest, containerlink.Rest{Resting: true}, &state) != nil || !state.Resting {
		return
	}
	c.trial().check(revokeTimeout) // A later reader of the exit code may not look.
	if c.failed() == nil && c.setLabel(ctx, labelExit, formatExit(state)) == nil {
		_, _ = c.s.API.SetSandboxTimeout(ctx, client.TimeoutRequest{SandboxID: c.sandbox.SandboxID, Timeout: 0}) // see above
	}
}

// setLabel changes one label of the sandbox. An empty value removes it.
func (c *container) setLabel(ctx context.Context, name, value string) error {
	_, err := retry(ctx, patience, func() (*client.Sandbox, error) {
		latest, err := c.s.API.GetSandbox(ctx, c.sandbox.SandboxID)
		if err != nil || latest.Labels[name] == value {
			return nil, err
		}
		if latest.Labels[name] = value; value == "" {
			delete(latest.Labels, name)
		}
		return c.s.API.UpdateSandbox(ctx, client.SandboxUpdateRequest{SandboxID: latest.SandboxID, Labels: &latest.Labels})
	})
	return err
}
