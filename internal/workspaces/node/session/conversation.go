package session

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/paddock-dev/paddock/internal/fault"
)

// The requests of a client, in the order of a session.
const (
	methodInitialize = "initialize"
	methodNew        = "session/new"
	methodPrompt     = "session/prompt"
)

const stopCancelled = "cancelled"

// conversation is the state of a running session. Only the goroutine of Run uses it.
type conversation struct {
	*Session
	agent *agent

	agentSession string
	requests     int
	awaiting     string           // the method of the unanswered request, if any
	deadline     <-chan time.Time // of a start request, a cancel, or the next check for silence
	cancelled    bool             // session/cancel was sent
	failed       *failure
}

// run returns nil if the session ended on request.
func (c *conversation) run(ctx context.Context) *failure {
	c.request(methodInitialize, object{
		"protocolVersion": protocolVersion, "clientCapabilities": object{},
		"clientInfo": object{"name": "paddock", "version": "1"},
	})
	quiet := time.NewTimer(0)
	defer quiet.Stop()
	exited := c.agent.exited
	var drained <-chan time.Time
	for c.advance() {
		select {
		case next, open := <-c.agent.lines:
			if !open {
				return c.finish(c.streamClosed())
			}
			c.receive(next)
			if !next.more {
				c.history.flushLines()
			}
			if c.history.holdsText() {
				quiet.Reset(c.config.Limits.Quiet)
			}
		case <-quiet.C:
			c.history.flushText()
		case <-c.wake:
		case <-c.deadline:
			c.failed = c.timedOut()
		case <-exited:
			// Its last messages may be unread, and its children may keep stdout open.
			c.agent.process.Kill()
			exited, drained = nil, time.After(5*time.Second)
		case <-drained:
			return c.finish(c.streamClosed())
		case <-ctx.Done():
			c.failed = &failure{reason: ReasonInterrupted}
		}
	}
	return c.finish(c.failed)
}

// advance acts on the user's commands, and reports whether the session goes on.
func (c *conversation) advance() bool {
	switch ending := c.endReason() != ""; {
	case c.failed != nil || c.history.failed != nil, ending && c.awaiting != methodPrompt:
		return false
	case ending && !c.cancelled:
		c.cancelled, c.deadline = true, time.After(c.config.Limits.Cancel)
		c.send(object{"method": "session/cancel", "params": object{"sessionId": c.agentSession}})
	case c.awaiting == "":
		c.startTurn()
	}
	return c.failed == nil && c.history.failed == nil
}

// finish flushes the buffered records, and returns the first failure.
func (c *conversation) finish(failed *failure) *failure {
	if c.cancelled && c.awaiting == methodPrompt {
		c.history.endTurn(stopCancelled)
	}
	c.history.flush()
	return cmp.Or(failed, c.history.failed)
}

func (c *conversation) startTurn() {
	turn, ok := c.nextTurn()
	if !ok {
		return
	}
	if c.history.startTurn(turn); c.history.failed != nil {
		return
	}
	prompt := make([]object, 0, len(turn.Text)+1)
	for _, text := range turn.Text {
		prompt = append(prompt, textBlock(text))
	}
	blank := func(r rune) bool { return unicode.IsSpace(r) || r == '\uFEFF' } // as JavaScript trims
	if c.escapeSlash.Load() && strings.HasPrefix(strings.TrimLeftFunc(strings.Join(turn.Text, ""), blank), "/") {
		prompt[0] = textBlock("Task: " + turn.Text[0])
	}
	if c.earlier != "" {
		prompt, c.earlier = append(prompt, textBlock("\n\n"+c.earlier)), ""
	}
	c.request(methodPrompt, object{"sessionId": c.agentSession, "prompt": prompt})
}

func (c *conversation) request(method string, params object) {
	c.requests++
	if c.awaiting = method; method != methodPrompt {
		c.deadline = time.After(c.config.Limits.Start)
	} else if c.config.SilenceTimeout > 0 {
		c.activity.touch(0)
		c.deadline = time.After(c.config.SilenceTimeout)
	}
	c.send(object{"id": c.requests, "method": method, "params": params})
}

func (c *conversation) send(m object) {
	m["jsonrpc"] = "2.0"
	if !c.agent.send(encode(m)) {
		c.failed = limitFailure("the agent sent %d requests without reading the responses", maxUnsent)
	}
}

func (c *conversation) streamClosed() *failure {
	switch {
	case c.endReason() != "":
		return nil
	case c.agentSession == "":
		return startFailure("the agent exited before it responded to %s", c.awaiting)
	case c.awaiting == "":
		return fail(detailStreamClosed, fault.AgentExited, "the agent exited between turns").withOutput()
	}
	return fail(detailStreamClosed, fault.AgentExited, "the agent exited during a turn").withOutput()
}

// timedOut handles the deadline. It returns nil if the turn may continue.
func (c *conversation) timedOut() *failure {
	if c.awaiting == methodPrompt && !c.cancelled {
		if left := c.config.SilenceTimeout - c.activity.silentFor(); left > 0 {
			c.deadline = time.After(left)
			return nil
		}
		return fail(detailSilent, fault.AgentSilent, "the agent was silent for %s during a turn", c.config.SilenceTimeout)
	}
	if !c.cancelled {
		return fail(detailStart, fault.AgentStartTimedOut, "the agent did not respond to %s within %s", c.awaiting, c.config.Limits.Start).withOutput()
	}
	f := fail(detailCancelIgnored, fault.AgentUnresponsive, "the agent did not stop within %s of being canceled, and was killed", c.config.Limits.Cancel)
	f.reason = c.endReason()
	return f
}

func (c *conversation) receive(next line) {
	if next.tooLong {
		c.failed = limitFailure("the agent wrote a line of more than %d bytes", c.config.Limits.Message)
		return
	}
	text := bytes.TrimSpace(next.text)
	if len(text) == 0 {
		return
	}
	defer c.activity.touch(0) // recording may block, which is not the agent's silence
	switch m, ok := parseMessage(text); {
	case !ok:
		c.failed = fail(detailOutputInvalid, fault.AgentOutputInvalid, "the agent wrote a line that is not an ACP message: %q", text[:min(len(text), 200)]).withOutput()
	case m.Method == "":
		// An error without an id means that the agent could not read the request.
		if c.awaiting != "" && (string(m.ID) == strconv.Itoa(c.requests) || m.Error != nil && (m.ID == nil || string(m.ID) == "null")) {
			c.response(m)
		}
	case m.ID != nil && string(m.ID) != "null":
		c.answer(m)
	case m.Method == "session/update" && c.awaiting == methodPrompt:
		// Between turns, an update would wake an idle thread and nothing would make it idle again.
		c.history.update(m.Params)
	}
}

func (c *conversation) answer(m message) {
	if m.Method != "session/request_permission" {
		c.send(object{"id": m.ID, "error": object{"code": methodNotFound, "message": "method not found"}})
		return
	}
	outcome := object{"outcome": stopCancelled}
	if !c.cancelled {
		outcome = permissionOutcome(m.Params)
	}
	c.send(object{"id": m.ID, "result": object{"outcome": outcome}})
}

func (c *conversation) response(m message) {
	method := c.awaiting
	c.awaiting, c.deadline = "", nil
	var result struct {
		ProtocolVersion       json.Number
		SessionID, StopReason string
	}
	_ = json.Unmarshal(m.Result, &result) // a field of the wrong type counts as missing
	switch {
	case method == methodPrompt:
		c.turnEnded(fault.Clip(result.StopReason, 64), m.Error)
	case m.Error != nil:
		c.failed = startFailure("the agent rejected %s: %s", method, m.Error)
	case method == methodInitialize && result.ProtocolVersion != "1":
		c.failed = startFailure("the agent speaks ACP version %.20q, not %d", result.ProtocolVersion, protocolVersion)
	case method == methodInitialize:
		c.request(methodNew, object{"cwd": c.config.Dir, "mcpServers": c.mcpServers(m.Result)})
	case result.SessionID == "" || len(result.SessionID) > maxID:
		c.failed = startFailure("the agent's response to %s has no valid sessionId", method)
	default:
		c.agentSession = result.SessionID
		c.history.meta(c.agentSession)
	}
}

func (c *conversation) turnEnded(stopReason string, err *rpcError) {
	switch {
	case err == nil:
		c.history.endTurn(cmp.Or(stopReason, "end_turn"))
		if c.config.TurnEnded != nil {
			c.config.TurnEnded(c.hasQueued())
		}
	case c.cancelled: // some agents answer a cancel with an error
		c.history.endTurn(stopCancelled)
	default:
		c.failed = fail(detailTurn, fault.AgentTurnFailed, "the agent's turn failed: %s", err)
	}
}
