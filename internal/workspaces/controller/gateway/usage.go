package gateway

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"sync"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	bytesPerToken = 4           // for estimates
	maxTokens     = 100_000_000 // of one count that a model reports
)

// usage has the token counts of all three protocols. OpenAI's input counts include cached tokens;
// Anthropic reports them separately.
type usage struct {
	Prompt     int64 `json:"prompt_tokens"`
	Completion int64 `json:"completion_tokens"`
	Input      int64 `json:"input_tokens"`
	Output     int64 `json:"output_tokens"`
	Total      int64 `json:"total_tokens"` // Gemini counts thinking only here
	CacheWrite int64 `json:"cache_creation_input_tokens"`
	CacheRead  int64 `json:"cache_read_input_tokens"`
}

// event is what the meter reads from a whole response or from one event of a stream.
type event struct {
	geminiEvent
	Type       string `json:"type"`
	Object     string `json:"object"`
	Status     string `json:"status"`
	StopReason string `json:"stop_reason"`
	Incomplete struct {
		Reason string `json:"reason"`
	} `json:"incomplete_details"`
	Item  any    `json:"item"`
	Usage *usage `json:"usage"`
	Error *struct {
		Message string `json:"message"`
	} `json:"error"`
	Delta   any `json:"delta"`
	Choices []struct {
		Delta        any    `json:"delta"`
		Message      any    `json:"message"`
		FinishReason string `json:"finish_reason"`
	} `json:"choices"`
	Content  any    `json:"content"`  // of a whole Messages response
	Output   any    `json:"output"`   // of a whole Responses response
	Message  *event `json:"message"`  // of message_start
	Response *event `json:"response"` // of response.completed, .incomplete and .failed
}

// meter counts the tokens of one response. Where the model reports none, because it does not
// support that or the response was cut short, the meter estimates them from the size of the text.
type meter struct {
	billable      bool // the model has probably worked on the request
	input, output int64
	outputBytes   int    // text that arrived after the last reported count
	failure       string // the message of an error event
	ending        ending
}

type observation struct {
	parsed    bool
	usageOnly bool // a Chat Completions chunk with nothing but usage
}

func (m *meter) observe(data []byte) observation {
	var e event
	// A field of an unexpected type is skipped, and the others are still decoded.
	if err := json.Unmarshal(data, &e); err != nil && !errors.As(err, new(*json.UnmarshalTypeError)) {
		m.ending.ended = m.ending.ended || string(bytes.TrimSpace(data)) == "[DONE]"
		return observation{}
	}
	e.fromGemini()
	m.outputBytes += textBytes(e.Delta) + textBytes(e.Content) + textBytes(e.Output)
	for _, choice := range e.Choices {
		m.outputBytes += textBytes(choice.Delta) + textBytes(choice.Message)
	}
	if e.Type == "error" && e.Error == nil { // the Responses API has the message at the top
		m.failure = "the response has an error" + quoteError(data)
	}
	for _, part := range []*event{e.Response, e.Message, &e} { // the inner reason is the more exact one
		if part == nil {
			continue
		}
		if m.ending.observe(part); part.Error != nil {
			m.failure = cmp.Or(part.Error.Message, "the response has an error"+quoteError(data)) // it may be a string
		}
		if u := part.Usage; u != nil { // counts are cumulative
			m.input = max(m.input, clamp(u.Prompt), clamp(u.Input)+clamp(u.CacheWrite)+clamp(u.CacheRead))
			output := max(clamp(u.Completion), clamp(u.Output))
			if m.input > 0 {
				output = max(output, clamp(u.Total)-m.input)
			}
			if output > 0 {
				m.output, m.outputBytes = max(m.output, output), 0
			}
		}
	}
	return observation{parsed: true, usageOnly: e.Usage != nil && len(e.Choices) == 0 && e.Error == nil}
}

func clamp(count int64) int64 { return min(max(count, 0), maxTokens) }

// textBytes returns the size of the generated text in a decoded JSON value.
func textBytes(value any) (n int) {
	switch v := value.(type) {
	case string:
		return len(v)
	case []any:
		for _, item := range v {
			n += textBytes(item)
		}
	case map[string]any:
		for name, item := range v {
			if name != "type" && name != "role" && name != "id" && name != "stop_reason" {
				n += textBytes(item)
			}
		}
	}
	return n
}

// tokens returns the cost of a request of the given size.
func (m *meter) tokens(requestBytes int) (input, output int64) {
	if !m.billable {
		return 0, 0
	}
	return cmp.Or(m.input, estimate(requestBytes)), m.output + estimate(m.outputBytes)
}

// estimated returns how many of the tokens the model did not report.
func (m *meter) estimated(requestBytes int) int64 {
	input, output := m.tokens(requestBytes)
	return max(0, input+output-m.input-m.output)
}

func estimate(size int) int64 { return int64(size+bytesPerToken-1) / bytesPerToken }

// budget admits a session's requests until its tokens are used up. A request's cost is known only
// at its end, so one that is in progress reserves an upper estimate. Near the limit, requests
// therefore run one at a time, and the limit is exceeded by about one request.
type budget struct {
	mu       sync.Mutex
	used     int64
	reserved int64
	released chan struct{} // closed at the next release; nil unless a request waits
}

// reserve waits until a request may start. A limit of 0 admits all requests.
func (b *budget) reserve(ctx context.Context, tokens, limit int64) error {
	for {
		released, err := b.tryReserve(tokens, limit)
		if released == nil {
			return err
		}
		select {
		case <-released:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// tryReserve returns a channel to wait on if the decision depends on requests in progress.
func (b *budget) tryReserve(tokens, limit int64) (<-chan struct{}, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case limit == 0 || b.used+b.reserved < limit:
		b.reserved += tokens
		return nil, nil
	case b.used >= limit:
		return nil, fault.New(fault.ModelBudgetExceeded, "the run has used %d tokens of its budget of %d", b.used, limit)
	case b.released == nil:
		b.released = make(chan struct{})
	}
	return b.released, nil
}

// release replaces a reservation with the request's cost.
func (b *budget) release(reserved, used int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reserved -= reserved
	b.used += used
	if b.released != nil {
		close(b.released)
		b.released = nil
	}
}

// raise adopts the cloud role's total, which includes what earlier controllers counted.
func (b *budget) raise(used int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used = max(b.used, used)
}
