package gateway

import (
	"errors"
	"strings"
	"sync"

	"github.com/paddock-dev/paddock/internal/fault"
)

// verdict is what a stop reason says about an answer.
type verdict int

const (
	unknownReason verdict = iota
	answerComplete
	answerCut
	answerRefused
	answerPending // the value stands for the lack of a reason
)

// verdicts has the stop reasons of all protocols, in lower case. A test compares it with the providers' SDKs.
var verdicts = sync.OnceValue(func() map[string]verdict {
	all := map[string]verdict{}
	for v, reasons := range map[verdict]string{
		// Some servers with OpenAI's protocol say eos or eos_token instead of stop.
		answerComplete: `stop tool_calls function_call completed end_turn stop_sequence tool_use eos eos_token`,
		// After pause_turn, compaction and continuation, the answer goes on only if the agent sends another request.
		answerCut: `length model_length error abort incomplete failed cancelled max_output_tokens max_messages reasoning_deadline_exceeded steered
			max_tokens model_context_window_exceeded schema_enforcement_failed server_timeout pause_turn compaction
			continuation other image_other no_image malformed_response malformed_function_call function_call_filter
			unexpected_tool_call too_many_tool_calls missing_thought_signature`,
		answerRefused: `refusal content_filter safety recitation language blocklist prohibited_content spii escalation model_armor
			pup_limited_disabled image_safety image_prohibited_content image_recitation`,
		answerPending: `null in_progress queued finish_reason_unspecified`,
	} {
		for reason := range strings.FieldsSeq(reasons) {
			all[reason] = v
		}
	}
	return all
})

func verdictOf(reason string) verdict {
	kind, _, _ := strings.Cut(reason, ":") // Gemini appends a detail
	return verdicts()[kind]
}

// ending describes how a response ended. Agents do not report this reliably: some end their turn normally
// after a truncated answer.
type ending struct {
	ended   bool   // the response signaled its end
	reason  string // the first that is not a complete answer's, or else the last
	refused bool
}

func (n *ending) observe(e *event) {
	n.stop(e.StopReason)
	n.stop(stringField(e.Delta, "stop_reason"))
	for _, choice := range e.Choices {
		n.stop(choice.FinishReason)
		n.refused = n.refused || stringField(choice.Delta, "refusal") != "" || stringField(choice.Message, "refusal") != ""
	}
	for _, candidate := range e.Candidates {
		n.stop(candidate.FinishReason)
	}
	n.stop(e.Incomplete.Reason)
	if e.Object == "response" || e.Status == "completed" || e.Status == "incomplete" {
		n.stop(e.Status)
	}
	if e.Type == "response.completed" || e.Type == "response.incomplete" || e.Type == "response.failed" {
		n.stop(strings.TrimPrefix(e.Type, "response."))
	}
	n.ended = n.ended || e.Type == "message_stop"
	n.refused = n.refused || strings.HasPrefix(e.Type, "response.refusal.") || hasRefusal(e.Output) || hasRefusal(e.Item)
}

func (n *ending) stop(reason string) {
	reason = strings.ToLower(fault.Clip(reason, 64))
	if reason == "" || verdictOf(reason) == answerPending {
		return
	}
	n.ended = true
	if n.reason == "" || verdictOf(n.reason) == answerComplete {
		n.reason = reason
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

// failure returns an error if the response has ended, but not in a way that is known to mean a complete answer.
func (n *ending) failure(what string) error {
	switch v := verdictOf(n.reason); {
	case v == answerRefused:
		return fault.New(fault.ModelRefused, "%s: the answer stopped with the reason %q", what, n.reason)
	case v == answerCut:
		return fault.New(fault.ModelAnswerCut, "%s: the answer was cut short with the reason %q", what, n.reason)
	case n.refused:
		return fault.New(fault.ModelRefused, "%s: the answer is a refusal", what)
	case v == answerComplete, !n.ended:
		return nil
	case n.reason == "":
		return fault.New(fault.ModelAnswerCut, "%s: the answer ended without a stop reason, so it may be incomplete", what)
	}
	return fault.New(fault.ModelAnswerCut, "%s: the answer ended with the unknown reason %q, so it may be incomplete", what, n.reason)
}

// incomplete returns why the call's response was not a complete answer. An error in the response says more than a
// missing reason or the status "failed", and counts as in unanswered.
func (c *modelCall) incomplete() error {
	m := &c.meter
	switch {
	case m.failure == "" || m.ending.reason != "" && m.ending.reason != "failed":
		return m.ending.failure(c.what())
	case c.body.tools:
		return c.eventError(m.failure)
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
