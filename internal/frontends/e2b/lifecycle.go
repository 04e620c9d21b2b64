package e2b

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// sandboxID returns the ID in the path, without the suffix that old clients append. A malformed ID
// names no sandbox.
func (c *call) sandboxID() (string, error) {
	id, _, _ := strings.Cut(c.r.PathValue("id"), "-")
	if sandbox.CheckID(id) != nil {
		return "", fault.New(fault.SandboxNotFound, "sandbox %.64q not found", c.r.PathValue("id"))
	}
	return id, nil
}

// sandbox returns the sandbox in the path. For E2B, one that has terminated does not exist.
func (c *call) sandbox(get func(context.Context, string) (*client.Sandbox, error)) (*client.Sandbox, error) {
	id, err := c.sandboxID()
	if err != nil {
		return nil, err
	}
	s, err := get(c.ctx, id)
	if err == nil && terminated(s) {
		return nil, fault.New(fault.SandboxGone, "sandbox %s not found: it has terminated (%s)", id, s.Reason)
	}
	return s, err
}

func terminated(s *client.Sandbox) bool {
	return s.Status == client.SandboxTerminating || s.Status == client.SandboxTerminated
}

// runningSandbox is like sandbox, but also treats a paused sandbox as not found.
func (c *call) runningSandbox() (*client.Sandbox, error) {
	s, err := c.sandbox(c.api.GetSandbox)
	if err == nil && stateOf(s) == statePaused {
		return nil, withStatus(http.StatusNotFound, fault.New(fault.SandboxNotReady, "sandbox %s is paused: connect to it first", s.SandboxID))
	}
	return s, err
}

func (c *call) info() error {
	s, err := c.sandbox(c.api.GetSandboxWithTokens)
	if err != nil && fault.Of(err).Class == fault.ClassForbidden { // the key may see the sandbox but not use it
		s, err = c.sandbox(c.api.GetSandbox)
	}
	if err != nil {
		return err
	}
	alias, err := c.aliasOf(s.TemplateID)
	if err != nil {
		return err
	}
	return c.reply(http.StatusOK, detailOf(s, alias))
}

func (c *call) kill() error {
	s, err := c.sandbox(c.api.GetSandbox)
	if err != nil {
		return err
	}
	return c.done(c.api.DeleteSandbox(c.ctx, s.SandboxID))
}

// alreadyDone returns a client that records whether the master found nothing to do.
func (c *call) alreadyDone(already *bool) *client.Client {
	return c.api.With(client.WithWarningHandler(func(warnings []string) {
		for _, w := range warnings {
			*already = *already || strings.HasPrefix(w, "already done: ")
		}
	}))
}

// connect resumes a paused sandbox, or extends the timeout of a running one. It then applies a larger size.
func (c *call) connect() error {
	var in struct {
		Timeout *int64 `json:"timeout"`
		Memory  *bool  `json:"memory"`
		sandboxSize
	}
	if err := c.read(&in); err != nil {
		return err
	}
	if c.cube && in.Timeout != nil && *in.Timeout == 0 {
		return fault.New(fault.InvalidInput, "timeout 0: must be positive, or %d for none", noTimeout)
	}
	timeout, err := c.timeoutOr(in.Timeout, longTimeout)
	if err != nil {
		return err
	}
	s, err := c.sandbox(c.api.GetSandboxWithTokens)
	if err != nil {
		return err
	}
	if c.cube && s.Timeout > 0 && (in.Timeout == nil || *timeout != noTimeout && *timeout < s.Timeout) {
		timeout = &s.Timeout
	}
	req := client.ResumeRequest{SandboxID: s.SandboxID, Timeout: timeout, FilesOnly: isFalse(in.Memory)}
	if s.IdlePauseMS > 0 && stateOf(s) == stateRunning { // a running sandbox keeps its memory
		req.FilesOnly = false
	}
	if s.Timeout < 0 { // connecting never shortens a timeout, and this sandbox has none
		req.Timeout = nil
	}
	growth, err := in.growth(s)
	if err != nil {
		return err
	}
	var running bool
	if _, err := c.alreadyDone(&running).ResumeSandbox(c.ctx, req); err != nil {
		return err
	}
	if growth.CPU != "" || growth.Mem != "" {
		if _, err := c.api.ResizeSandbox(c.ctx, growth); err != nil {
			return err
		}
	}
	if running {
		return c.reply(http.StatusOK, connectionOf(s))
	}
	return c.reply(http.StatusCreated, connectionOf(s))
}

// resume is the predecessor of connect, and fails for a running sandbox.
func (c *call) resume() error {
	var in struct {
		Timeout   *int64 `json:"timeout"`
		Memory    *bool  `json:"memory"`
		AutoPause *bool  `json:"autoPause"`
	}
	if err := c.read(&in); err != nil {
		return err
	}
	timeout, err := c.timeoutOr(in.Timeout, shortTimeout)
	if err != nil {
		return err
	}
	s, err := c.sandbox(c.api.GetSandboxWithTokens)
	if err != nil {
		return err
	}
	if stateOf(s) == stateRunning {
		return fault.New(fault.StateConflict, "sandbox %s is already running", s.SandboxID)
	}
	if c.cube && in.Timeout == nil {
		timeout = new(cmp.Or(s.Timeout, longTimeout))
	}
	if in.AutoPause != nil {
		change := client.TimeoutRequest{SandboxID: s.SandboxID, Timeout: *timeout, OnTimeout: onTimeout(*in.AutoPause)}
		if _, err := c.api.SetSandboxTimeout(c.ctx, change); err != nil {
			return err
		}
	}
	if _, err := c.api.ResumeSandbox(c.ctx, client.ResumeRequest{SandboxID: s.SandboxID, Timeout: timeout, FilesOnly: isFalse(in.Memory)}); err != nil {
		return err
	}
	return c.reply(http.StatusCreated, connectionOf(s))
}

func onTimeout(autoPause bool) string {
	if autoPause {
		return client.OnTimeoutPause
	}
	return client.OnTimeoutKill
}

func (c *call) pause() error {
	var in struct {
		Memory *bool `json:"memory"`
	}
	if err := c.read(&in); err != nil {
		return err
	}
	id, err := c.sandboxID()
	if err != nil {
		return err
	}
	var paused bool
	if _, err = c.alreadyDone(&paused).PauseSandbox(c.ctx, client.PauseRequest{SandboxID: id, Memory: in.Memory}); err == nil && paused {
		return fault.New(fault.StateConflict, "sandbox %s is already paused", id)
	}
	return c.done(err)
}

func (c *call) setTimeout() error {
	var in struct {
		Timeout *int64 `json:"timeout"`
	}
	if err := c.read(&in); err != nil {
		return err
	}
	if in.Timeout == nil {
		return fault.New(fault.InvalidInput, "timeout is missing")
	}
	if !c.cube { // for E2B, a negative timeout has passed
		in.Timeout = new(max(*in.Timeout, 0))
	} else if *in.Timeout < noTimeout {
		return fault.New(fault.InvalidInput, "timeout %d: must not be negative, except %d for none", *in.Timeout, noTimeout)
	}
	s, err := c.runningSandbox()
	if err == nil && *in.Timeout == 0 && s.OnTimeout != client.OnTimeoutPause { // The master refuses a timeout that deletes at once.
		err = c.api.DeleteSandbox(c.ctx, s.SandboxID)
	} else if err == nil {
		_, err = c.api.SetSandboxTimeout(c.ctx, client.TimeoutRequest{SandboxID: s.SandboxID, Timeout: *in.Timeout})
	}
	return c.done(err)
}

// setPausedRetention accepts only null, which keeps a paused sandbox until it is killed.
func (c *call) setPausedRetention() error {
	var in struct {
		Seconds *int64 `json:"pausedRetentionSeconds"`
	}
	if err := c.read(&in); err != nil {
		return err
	}
	_, err := c.sandbox(c.api.GetSandbox)
	if err == nil && in.Seconds != nil {
		return unsupported("pausedRetentionSeconds")
	}
	return c.done(err)
}

func (c *call) refresh() error {
	var in struct {
		Duration int64 `json:"duration"`
	}
	if err := c.read(&in); err != nil {
		return err
	}
	s, err := c.runningSandbox()
	if err == nil {
		_, err = c.api.RefreshSandbox(c.ctx, client.RefreshRequest{SandboxID: s.SandboxID, Duration: max(in.Duration, shortTimeout)})
	}
	return c.done(err)
}
