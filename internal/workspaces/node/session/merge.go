package session

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	maxHeldText  = 32 << 10 // even if every byte is escaped, a text record is never truncated
	maxOpenTools = 256
	maxToolBytes = 32 << 20 // of all open tool calls
)

// fields is an ACP update. Its values stay raw, so that fields of later ACP versions survive.
type fields map[string]json.RawMessage

func (f fields) text(name string) string {
	var s string
	_ = json.Unmarshal(f[name], &s) // a field of the wrong type counts as missing
	return s
}

// heldText is the part of a message or thought that is not recorded yet.
//
// Text is line-buffered. Waiting for a message's end would hide it until the agent's next item,
// and recording each chunk would make a record of every token.
type heldText struct {
	kind, messageID string
	text            []byte
}

type toolCall struct {
	id     string
	seq    int
	fields fields
	dirty  bool // it has changed since it was recorded

	terminal terminal
}

// openTools holds the unfinished tool calls, oldest first.
type openTools struct {
	calls []*toolCall
	bytes int
}

// update takes the parameters of a session/update notification.
func (h *history) update(params json.RawMessage) {
	var notification struct{ Update fields }
	_ = json.Unmarshal(params, &notification) // a malformed update has no kind
	update := notification.Update
	kind := update.text("sessionUpdate")
	switch kind {
	case "", "user_message_chunk", "available_commands_update", updateNote:
		// The session has recorded the user's message, the user cannot send commands, and notes are the Node's.
		return
	case "agent_message_chunk", "agent_thought_chunk":
		var content struct{ Type, Text string }
		if json.Unmarshal(update["content"], &content) == nil && content.Type == "text" {
			h.addText(kind, update.text("messageId"), content.Text)
			return
		}
	}
	h.flushText()
	switch kind {
	case "tool_call", "tool_call_update":
		h.updateTool(update)
	case "plan":
		if h.plan == 0 {
			h.plan = h.position()
		}
		h.writeUpdate(h.plan, update)
	default:
		h.writeUpdate(h.position(), update)
	}
}

func (h *history) addText(kind, messageID, text string) {
	if text == "" {
		return
	}
	if kind != h.text.kind || messageID != h.text.messageID || len(h.text.text)+len(text) > maxHeldText {
		h.flushText()
	}
	h.text.kind, h.text.messageID = kind, messageID
	for len(text) > maxHeldText {
		part := fault.Clip(text, maxHeldText)
		h.writeText(part)
		text = text[len(part):]
	}
	h.text.text = append(h.text.text, text...)
}

func (h *history) writeText(text string) {
	update := object{"sessionUpdate": h.text.kind, "content": textBlock(text)}
	if h.text.messageID != "" {
		update["messageId"] = h.text.messageID
	}
	h.writeUpdate(h.position(), update)
}

func (h *history) holdsText() bool { return len(h.text.text) > 0 }

func (h *history) flushLines() { h.release(bytes.LastIndexByte(h.text.text, '\n') + 1) }

func (h *history) flushText() { h.release(len(h.text.text)) }

// release records the first n bytes of the held text.
func (h *history) release(n int) {
	if n > 0 {
		h.writeText(string(h.text.text[:n]))
		h.text.text = append(h.text.text[:0], h.text.text[n:]...)
	}
}

// updateTool records a tool call when it starts and when its status, title or input changes.
// Output that it streams in between waits for the next record.
func (h *history) updateTool(update fields) {
	id := update.text("toolCallId")
	at := slices.IndexFunc(h.tools.calls, func(c *toolCall) bool { return c.id == id })
	show := at < 0 // some agents begin with a tool_call_update
	if show {
		at = len(h.tools.calls)
		h.tools.calls = append(h.tools.calls, &toolCall{id: id, seq: h.position(), fields: fields{}})
	}
	call := h.tools.calls[at]
	update["sessionUpdate"] = json.RawMessage(`"tool_call"`)
	h.tools.bytes -= call.size()
	call.terminal.take(update)
	maps.DeleteFunc(update, func(name string, value json.RawMessage) bool {
		return string(value) == "null" || bytes.Equal(value, call.fields[name])
	})
	maps.Copy(call.fields, update)
	h.tools.bytes += call.size()
	call.dirty = call.dirty || len(update) > 0

	if status := call.fields.text("status"); status == "completed" || status == "failed" {
		h.closeTool(at)
	} else if show || update["status"] != nil || update["title"] != nil || update["rawInput"] != nil {
		h.writeTool(call)
	}
	for len(h.tools.calls) > maxOpenTools || h.tools.bytes > maxToolBytes {
		h.closeTool(0)
	}
}

// size estimates the memory that the call occupies.
func (c *toolCall) size() (n int) {
	const perField = 64
	for name, value := range c.fields {
		n += perField + len(name) + len(value)
	}
	return n + len(c.terminal.output)
}

func (h *history) writeTool(call *toolCall) {
	if call.dirty {
		call.dirty = false
		h.writeUpdate(call.seq, call.fields)
	}
}

func (h *history) closeTool(at int) {
	call := h.tools.calls[at]
	h.tools.bytes -= call.size()
	call.finishCommand()
	h.writeTool(call)
	h.tools.calls = slices.Delete(h.tools.calls, at, at+1)
}

// flush records all buffered updates.
func (h *history) flush() {
	h.flushText()
	for len(h.tools.calls) > 0 {
		h.closeTool(0)
	}
}
