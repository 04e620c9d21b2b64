package gateway

import (
	"errors"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

// ending describes how a response ended. Agents do not report this reliably: some end their turn normally
// after a truncated answer.
type ending struct {
	ended   bool // the response signaled its end
	reason  string
	refused bool
}

func (n *ending) observe(e *event) {
	n.stop(e.StopReason)
	n.stop(stringField(e.Delta, "stop_reason"))
	for _, choice := range e.Choices {
		n.stop(choice.FinishReason)
		n.refused = n.refused || stringField(choice.Delta, "refusal") != "" || stringField(choice.Message, "refusal") != ""
	}
	if e.Status == "incomplete" || e.Type == "response.incomplete" {
		n.stop("incomplete")
	}
	n.stop(e.Incomplete.Reason)
	n.ended = n.ended || e.Status == "completed" || e.Type == "response.completed" || e.Type == "message_stop"
	n.refused = n.refused || strings.HasPrefix(e.Type, "response.refusal.") || hasRefusal(e.Output) || hasRefusal(e.Item)
}

func (n *ending) stop(reason string) {
	if reason != "" {
		n.ended, n.reason = true, strings.ToLower(fault.Clip(reason, 64))
	}
}

func stringField(object any, name string) string {
	fields, _ := object.(map[string]any)
	text, _ := fields[name].(string)
	return text
}

// hasRefusal reports whether output items of the Responses API have a refusal part.
func hasRefusal(value any) bool {
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			if hasRefusal(item) {
				return true
			}
		}
	case map[string]any:
		return v["type"] == "refusal" || hasRefusal(v["content"])
	}
	return false
}

// failure returns an error if the model refused or stopped early.
func (n *ending) failure(what string) error {
	switch kind, _, _ := strings.Cut(n.reason, ":"); kind { // Gemini appends a detail
	case "refusal", "content_filter", "safety", "recitation", "blocklist", "prohibited_content", "spii", "image_safety":
		return fault.New(fault.ModelRefused, "%s: the answer stopped with the reason %q", what, n.reason)
	case "length", "max_tokens", "max_output_tokens", "model_length", "model_context_window_exceeded",
		"incomplete", "error", "abort", "malformed_function_call", "function_call_filter", "unexpected_tool_call", "too_many_tool_calls":
		return fault.New(fault.ModelAnswerCut, "%s: the answer was cut short with the reason %q", what, n.reason)
	}
	if n.refused {
		return fault.New(fault.ModelRefused, "%s: the answer is a refusal", what)
	}
	return nil
}

// conclude records why the agent's latest request got an incomplete answer, or nil if it was complete. Once
// an agent has offered tools, its requests without tools are auxiliary, such as generating a title, and are
// ignored.
func (c *modelCall) conclude(failure error) {
	e := c.exec
	e.mu.Lock()
	defer e.mu.Unlock()
	if c.body.tools && !e.usesTools {
		e.usesTools, e.latest = true, c.received
	}
	if c.body.tools == e.usesTools && !c.received.Before(e.latest) {
		e.unanswered, e.latest = failure, c.received
	}
}

// unanswered is like conclude, for a failed request. A program without tools handles such errors itself.
func (c *modelCall) unanswered(err error) {
	if c.body.tools && c.Context().Err() == nil && isModelFailure(err) {
		c.conclude(err)
	}
}

// storeUnanswered stores a truncated or refused answer as the run's warning, which outlives this
// controller. Recording usage clears a warning, so this must run after each usage record and before the
// next.
func (g *Gateway) storeUnanswered(e *execution) {
	current := func() error {
		e.mu.Lock()
		defer e.mu.Unlock()
		if e.ctx.Err() == nil && (errors.Is(e.unanswered, fault.ModelAnswerCut) || errors.Is(e.unanswered, fault.ModelRefused)) {
			return e.unanswered
		}
		return nil
	}
	if current() == nil {
		return
	}
	e.storing.Lock()
	defer e.storing.Unlock()
	if failure := current(); failure != nil {
		g.warnRun(e, failure)
	}
}
