package runcmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

const (
	speakerWidth = 7
	// Without --verbose, a tool call is cut to this size.
	toolLines, toolLineLength = 5, 160
	setupLines                = 20 // of a failed setup
	// maxToolCalls bounds the memory for calls that an agent never finishes.
	maxToolCalls = 256
)

// record is what the transcript reads of a session's record.
type record struct {
	StopReason string `json:"stop_reason"`
	Reason     string `json:"reason"`
	Update     update `json:"update"`
}

// update is an Agent Client Protocol session update.
type update struct {
	Kind      string          `json:"sessionUpdate"`
	MessageID string          `json:"messageId"`
	Content   json.RawMessage `json:"content"` // one block in a message, a list in a tool call

	ToolCallID string `json:"toolCallId"`
	ToolKind   string `json:"kind"`
	Title      string `json:"title"`
	Status     string `json:"status"`
	Input      struct {
		Command any `json:"command"` // a string or a list
	} `json:"rawInput"`
	Output struct {
		Text string `json:"aggregated_output"` // Codex puts a command's output only here
		// A command's exit status, which ACP has no field for.
		ExitCode      int `json:"exit_code"`
		ExitCodeCamel int `json:"exitCode"`
		Metadata      struct {
			Exit json.RawMessage `json:"exit"` // OpenCode's; null if the command was killed
		} `json:"metadata"`
	} `json:"rawOutput"`
	Locations []struct {
		Path string `json:"path"`
	} `json:"locations"`

	Entries []struct {
		Content string `json:"content"`
		Status  string `json:"status"`
	} `json:"entries"`
}

// failure describes how a finished call failed, or returns "". Some agents call a command completed
// whatever its exit status.
func (u update) failure() string {
	exit, _ := strconv.Atoi(string(u.Output.Metadata.Exit)) // 0 if there is none
	switch exit = cmp.Or(exit, u.Output.ExitCode, u.Output.ExitCodeCamel); {
	case exit != 0:
		return fmt.Sprintf("failed: exit status %d", exit)
	case string(u.Output.Metadata.Exit) == "null":
		return "failed: killed"
	case u.Status == "failed":
		return "failed"
	}
	return ""
}

type contentBlock struct {
	Type string `json:"type"`
	Text string `json:"text"`
}

// transcript prints one run's thread for people.
type transcript struct {
	screen  *screen
	label   string // begins every line
	verbose bool

	message string               // identifies the message that further chunks continue
	tools   map[string]*toolCall // by ID
}

// toolCall is what has been printed of a call. The thread repeats a call whenever it changes.
type toolCall struct {
	summary, subject string
	finished         bool
}

func (t *transcript) print(e workspaces.Entry) {
	var r record
	_ = json.Unmarshal(e.Record, &r) // agents differ; a field of another type stays empty
	switch {
	case e.Kind == "message":
		t.say("user", e.Text())
	case e.Truncated:
		t.say("note", "a record is too long to show; the run's history has all of it")
	case e.Kind == "update":
		t.printUpdate(r.Update)
	case e.Kind == "turnEnded":
		t.endMessage()
		if t.tools = nil; r.StopReason != "" && r.StopReason != "end_turn" {
			t.say("note", "the turn stopped: "+r.StopReason)
		}
	case e.Kind == "check":
		t.printCheck(e)
	case e.Kind == "gap":
		t.say("note", "some output is missing: "+r.Reason)
	}
}

func (t *transcript) printUpdate(u update) {
	switch u.Kind {
	case "agent_message_chunk":
		t.printChunk("agent", u)
	case "agent_thought_chunk":
		if t.verbose {
			t.printChunk("think", u)
		}
	case "tool_call", "tool_call_update":
		t.printTool(u)
	case "paddock_note":
		var block contentBlock
		_ = json.Unmarshal(u.Content, &block) // as in print
		t.say("note", "warning: "+block.Text)
	case "plan":
		var b strings.Builder
		for _, step := range u.Entries {
			mark := map[string]string{"completed": "x", "in_progress": ">"}[step.Status]
			fmt.Fprintf(&b, "[%1s] %s\n", mark, step.Content)
		}
		t.say("plan", b.String())
	}
}

// printChunk prints a part of a message.
func (t *transcript) printChunk(speaker string, u update) {
	var block contentBlock
	_ = json.Unmarshal(u.Content, &block) // as in print
	if block.Type != "text" && block.Type != "" {
		block.Text = "[" + block.Type + "]"
	}
	first := ""
	if message := speaker + " " + u.MessageID; message != t.message {
		if block.Text = strings.TrimLeft(block.Text, "\n"); block.Text == "" {
			return
		}
		t.endMessage()
		t.message, first = message, speaker
	}
	t.screen.text(t, t.margin(first), t.margin(""), block.Text)
}

// printTool prints a call when it starts, and its outcome when it ends.
func (t *transcript) printTool(u update) {
	call := t.tools[u.ToolCallID]
	if call == nil || call.finished && u.Status == "pending" { // some agents reuse IDs
		if t.tools == nil || len(t.tools) >= maxToolCalls {
			t.tools = map[string]*toolCall{}
		}
		call = &toolCall{}
		t.tools[u.ToolCallID] = call
	}
	summary, subject := describeTool(u)
	if call.finished || u.Status == "pending" && subject == "" && !strings.Contains(summary, " ") {
		return // a pending call with only a tool's name is repeated once its input is known
	}
	summary = t.clip(cmp.Or(summary, call.summary, "unnamed call"))
	call.finished = u.Status == "completed" || u.Status == "failed"
	output := ""
	if call.finished {
		output = t.toolOutput(u)
	}
	// A title is often reworded when the call ends. Repeat the call only if its subject is new,
	// or if its output would otherwise appear under something else.
	position := "tool " + u.ToolCallID
	if call.summary == "" || subject != "" && t.clip(subject) != call.subject || output != "" && t.message != position {
		t.say("tool", summary)
		call.summary, call.subject, t.message = summary, t.clip(subject), position
	}
	if output != "" {
		t.screen.text(t, t.margin("")+"| ", t.margin("")+"| ", output+"\n")
	}
}

// describeTool returns a line about a call, and the call's command or file if that is known.
func describeTool(u update) (summary, subject string) {
	switch command := u.Input.Command.(type) {
	case string:
		subject = command
	case []any:
		if len(command) == 3 && (command[1] == "-c" || command[1] == "-lc") { // a shell and its script
			command = command[2:]
		}
		subject = strings.TrimSpace(fmt.Sprintln(command...))
	}
	if subject != "" {
		return "$ " + subject, subject
	}
	summary = cmp.Or(u.Title, u.ToolKind)
	if len(u.Locations) == 0 || u.ToolKind == "execute" { // a command's location is only its directory
		return summary, ""
	}
	if subject = strings.TrimPrefix(u.Locations[0].Path, nodelink.CheckoutDir+"/"); !strings.Contains(summary, subject) {
		summary = strings.TrimSpace(summary + " " + subject)
	}
	return summary, subject
}

// toolOutput returns what to show of a finished call. The output of a successful read or edit is noise.
func (t *transcript) toolOutput(u update) string {
	failure := u.failure()
	if !t.verbose && failure == "" && u.ToolKind != "execute" {
		return ""
	}
	var items []struct {
		Content contentBlock `json:"content"`
	}
	_ = json.Unmarshal(u.Content, &items) // as in print
	var parts []string
	for _, item := range items {
		if text := strings.Trim(item.Content.Text, "\r\n"); text != "" {
			parts = append(parts, unfence(text))
		}
	}
	output := cmp.Or(strings.Join(parts, "\n"), strings.Trim(u.Output.Text, "\r\n"))
	if failure != "" && !t.verbose && strings.HasPrefix(u.ToolCallID, "paddock-setup-") { // its end has the cause
		lines := strings.Split(output, "\n")
		output = strings.Join(lines[max(0, len(lines)-setupLines):], "\n")
	} else {
		output = t.clip(output)
	}
	if failure != "" {
		output = strings.TrimPrefix(output+"\n("+failure+")", "\n")
	}
	return output
}

// unfence removes the Markdown code fence that some agents put around a tool's whole output.
func unfence(text string) string {
	first, rest, _ := strings.Cut(text, "\n")
	fence := first[:len(first)-len(strings.TrimLeft(first, "`"))]
	inner, closed := strings.CutSuffix("\n"+rest, "\n"+fence)
	if len(fence) < 3 || !closed || first != "```console" && strings.Contains(inner, "\n"+fence) {
		return text
	}
	return strings.Trim(inner, "\r\n")
}

// clip shortens text to a few short lines, unless the transcript is verbose.
func (t *transcript) clip(text string) string {
	if t.verbose {
		return text
	}
	lines := strings.SplitN(text, "\n", toolLines+1)
	for i := range lines {
		lines[i] = abbreviate(lines[i], toolLineLength)
	}
	if len(lines) > toolLines {
		lines[toolLines] = fmt.Sprintf("... (%d lines in all)", strings.Count(text, "\n")+1)
	}
	return strings.Join(lines, "\n")
}

// say prints a complete item.
func (t *transcript) say(speaker, text string) {
	if text = strings.TrimRight(text, "\n"); text != "" {
		t.endMessage()
		t.screen.text(t, t.margin(speaker), t.margin(""), text+"\n")
	}
}

func (t *transcript) endMessage() {
	t.screen.endLine(t)
	t.message = ""
}

func (t *transcript) margin(speaker string) string {
	return fmt.Sprintf("%s%-*s", t.label, speakerWidth, speaker)
}

// abbreviate cuts text to at most limit characters and marks the cut.
func abbreviate(text string, limit int) string {
	if cut := fmt.Sprintf("%.*s", limit, text); len(cut) < len(text) {
		return cut + "..."
	}
	return text
}
