package mockmodel

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

type object = map[string]any

// requestBody has the fields of all three protocols.
type requestBody struct {
	Model    string
	Stream   bool
	Messages []message
	Input    json.RawMessage // a list of messages, or text
	Tools    []tool
}

type message struct {
	Role, Type string
	Content    json.RawMessage // a list of parts, or text
}

type schema struct {
	Properties map[string]struct{ Type any }
}

type tool struct {
	Name        string
	Parameters  schema
	InputSchema schema `json:"input_schema"`
	Function    *tool
}

// step is what the model does next.
type step struct {
	say   string
	tool  string
	input object
	hang  bool
	fail  int
}

var stepPattern = regexp.MustCompile(`(?s)@@(write|run|say|hang|fail) ?(.*?)@@`)

// read returns a message's text and the number of tool results in it.
func (m message) read() (text string, results int) {
	if m.Role == "tool" || m.Type == "function_call_output" {
		return "", 1
	}
	var parts []struct{ Type, Text string }
	if json.Unmarshal(m.Content, &text) != nil && json.Unmarshal(m.Content, &parts) == nil {
		for _, part := range parts {
			if text += part.Text + "\n"; part.Type == "tool_result" {
				results++
			}
		}
	}
	return text, results
}

func decide(body requestBody, fallback string) step {
	messages := body.Messages
	if body.Input != nil && json.Unmarshal(body.Input, &messages) != nil {
		messages = []message{{Role: "user", Content: body.Input}}
	}
	script, done, prompts := stepPattern.FindAllStringSubmatch(fallback, -1), 0, 0
	for _, m := range messages {
		text, results := m.read()
		done += results
		if steps := stepPattern.FindAllStringSubmatch(text, -1); m.Role == "user" && results == 0 && steps != nil {
			script, done = steps, 0
			prompts++
		}
	}
	finished := step{say: fmt.Sprintf("Done after %d prompts.", prompts)}
	if done >= len(script) {
		return finished
	}
	switch verb, arg := script[done][1], script[done][2]; {
	case verb == "say":
		return step{say: arg}
	case verb == "hang":
		return step{hang: true}
	case verb == "fail":
		if status, _ := strconv.Atoi(arg); status >= 200 && status <= 599 {
			return step{fail: status}
		}
		return step{fail: http.StatusBadRequest}
	case len(body.Tools) == 0: // an agent asks for a title this way
		return finished
	case verb == "write":
		if call, ok := callTool(body.Tools, []string{"write", "write_file"}, object{"file_path": arg, "filePath": arg, "content": Written}); ok {
			return call
		}
		return callShell(body.Tools, "printf '"+Written+"' > "+arg)
	default:
		return callShell(body.Tools, arg)
	}
}

func callShell(tools []tool, command string) step {
	names := []string{"bash", "run_shell_command", "exec_command", "shell_command", "shell"}
	if call, ok := callTool(tools, names, object{"command": command, "cmd": command, "description": "scripted"}); ok {
		return call
	}
	return step{say: "No such tool."}
}

// callTool calls the first tool that has one of the names, with the arguments that its schema has.
func callTool(tools []tool, names []string, arguments object) (step, bool) {
	for _, t := range tools {
		if t.Function != nil {
			t = *t.Function
		}
		if !slices.Contains(names, strings.ToLower(t.Name)) {
			continue
		}
		input := object{}
		for _, s := range []schema{t.Parameters, t.InputSchema} {
			for name, property := range s.Properties {
				if value, ok := arguments[name]; ok && property.Type == "array" {
					input[name] = []any{"sh", "-c", value}
				} else if ok {
					input[name] = value
				}
			}
		}
		return step{tool: t.Name, input: input}, true
	}
	return step{}, false
}
