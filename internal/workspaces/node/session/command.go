package session

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// ACP has no fields for a command's output and exit status. This file moves them from where agents put them
// to rawOutput's aggregated_output and exit_code, which readers of a thread know.

// maxStreamed is how much of the end of a command's streamed output is kept.
const maxStreamed = 32 << 10

var (
	fenced = lazyregexp.New("(?s)^(`{3,})\\w*\\n(.*)\\n(`{3,})\\n?$")
	// Claude begins a failed command's output with its status. Gemini reports one only in place of empty output.
	claudeExit = lazyregexp.New(`^Exit code (\d{1,3})(?:\n|$)`)
	geminiExit = lazyregexp.New(`^Command exited with code: (\d{1,3})$`)
)

// terminal is what Codex has streamed of a command in the _meta of its updates.
type terminal struct {
	output []byte
	cut    bool
	exit   *int
}

// take moves the terminal's fields out of an update.
func (t *terminal) take(update fields) {
	var meta fields
	if json.Unmarshal(update["_meta"], &meta) != nil || meta["terminal_output_delta"] == nil && meta["terminal_exit"] == nil {
		return
	}
	var delta struct{ Data string }
	exit := struct {
		Code *int `json:"exit_code"`
	}{t.exit}
	_, _ = json.Unmarshal(meta["terminal_output_delta"], &delta), json.Unmarshal(meta["terminal_exit"], &exit) // either may be missing
	if t.output, t.exit = append(t.output, delta.Data...), exit.Code; len(t.output) > maxStreamed {
		t.output, t.cut = []byte(fault.ClipEnd(string(t.output), maxStreamed)), true
	}
	delete(meta, "terminal_output_delta")
	update["_meta"] = encodeField(meta)
}

// finishCommand completes the last record of a call.
func (c *toolCall) finishCommand() {
	output, exit := string(c.terminal.output), c.terminal.exit
	if c.terminal.cut {
		output = "[earlier output left out]\n" + output
	}
	var blocks []struct{ Content json.RawMessage }
	if output == "" && exit == nil && c.fields.text("kind") == "execute" && json.Unmarshal(c.fields["content"], &blocks) == nil && len(blocks) == 1 {
		text := contentText(blocks[0].Content)
		if match := fenced.FindStringSubmatch(text); match != nil && match[1] == match[3] {
			text = match[2]
			c.fields["content"], c.dirty = encodeField([]object{{"type": "content", "content": textBlock(text)}}), true
		}
		match := geminiExit.FindStringSubmatch(text)
		if c.fields.text("status") == "failed" {
			match = claudeExit.FindStringSubmatch(text)
		}
		if match != nil {
			status, _ := strconv.Atoi(match[1]) // it is three digits at most
			exit = &status
		}
	}
	if output == "" && exit == nil {
		return
	}
	result := fields{}
	if strings.HasPrefix(string(c.fields["rawOutput"]), "{") {
		_ = json.Unmarshal(c.fields["rawOutput"], &result) // it is an object
	}
	if output != "" && result["aggregated_output"] == nil {
		result["aggregated_output"] = encodeField(output)
	}
	if exit != nil && result["exit_code"] == nil {
		result["exit_code"] = encodeField(exit)
	}
	c.fields["rawOutput"], c.dirty = encodeField(result), true
}

func encodeField(value any) json.RawMessage { return bytes.TrimSpace(encode(value)) }
