package workspaces

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"net/http"
	"strings"
)

// Entry is one item of a run's thread: a user's message, or a record of the agent's session.
type Entry struct {
	Seq    int64  `json:"seq"`    // from 1, without gaps
	Source string `json:"source"` // system (the prompt), user or node
	// Kind is "message", or the type of the record, such as "update" or "turnEnded".
	Kind    string         `json:"kind"`
	TurnID  string         `json:"turnId,omitempty"`
	Status  string         `json:"status,omitempty"`  // of a user's message: queued, delivered or discarded
	Content []ContentBlock `json:"content,omitempty"` // of a message
	// Record is a JSON object that comes from the sandbox; treat it as untrusted. In
	// an "update" record, the field "update" is an Agent Client Protocol session update.
	Record json.RawMessage `json:"record,omitempty"`
	// RecordBase64 replaces Record if the record is not safe to parse as JSON.
	RecordBase64 []byte `json:"recordBase64,omitempty"`
	Truncated    bool   `json:"truncated,omitempty"` // only the Revision's history has the whole record
	CreatedAt    string `json:"createdAt"`
}

// ContentBlock is a part of a message. Its only Type is "text".
type ContentBlock struct {
	Type string `json:"type"`
	Text string `json:"text"`
}

// Text returns the text of a message.
func (e Entry) Text() string {
	parts := make([]string, len(e.Content))
	for i, block := range e.Content {
		parts[i] = block.Text
	}
	return strings.Join(parts, "\n")
}

// Thread iterates over the entries that a run's thread has now. An error ends
// the iteration. To wait for later entries, use [Client.Follow].
func (c *Client) Thread(ctx context.Context, runID string) iter.Seq2[Entry, error] {
	return items[Entry](ctx, c, apiPath("runs", runID, "thread"))
}

// SendMessage queues a message for a run's agent and returns its entry.
func (c *Client) SendMessage(ctx context.Context, runID, text string) (Entry, error) {
	var out struct {
		Items []Entry `json:"items"`
	}
	in := map[string][]ContentBlock{"content": {{Type: "text", Text: text}}}
	if err := c.call(ctx, http.MethodPost, apiPath("runs", runID, "thread", "messages"), in, &out); err != nil {
		return Entry{}, err
	}
	if len(out.Items) == 0 {
		return Entry{}, publicError(c.readError(errors.New("it has no entry")))
	}
	return out.Items[0], nil
}
