package mockmodel

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

type object = map[string]any

// requestBody has the fields of all protocols.
type requestBody struct {
	Model    string
	Stream   bool
	Messages []message
	Input    json.RawMessage // a list of messages, or text
	Contents []geminiContent
	Tools    []tool
	Text     struct{ Format struct{ Type string } }
}

type message struct {
	Role, Type      string
	Text            string          // of a part
	Content, Output json.RawMessage // a list of parts, or text
	Tools           []tool          // of an additional_tools item
}

type schema struct {
	Properties map[string]struct{ Type any }
}

type tool struct {
	Name        string
	Parameters  schema
	InputSchema schema `json:"input_schema"`
	JSONSchema  schema `json:"parametersJsonSchema"`
	Function    *tool

	Tools, FunctionDeclarations []tool // of a group
}

// flatten replaces each group of tools with its members.
func flatten(tools []tool) (all []tool) {
	for _, t := range tools {
		if members := slices.Concat(t.Tools, t.FunctionDeclarations); len(members) > 0 {
			all = append(all, flatten(members)...)
		} else {
			all = append(all, *cmp.Or(t.Function, &t))
		}
	}
	return all
}

// inCodeMode turns a call of a tool that is not offered into a script for Codex's exec tool, which is how
// its newer models reach their tools. The script prints a command's result as the plain tool would.
func inCodeMode(tools []tool, call step) (step, bool) {
	offered := func(name string) bool { return slices.ContainsFunc(tools, func(t tool) bool { return t.Name == name }) }
	if !offered("exec") || offered(call.tool[strings.LastIndex(call.tool, ".")+1:]) {
		return call, false
	}
	return step{tool: "exec", code: `// @exec: {"yield_time_ms": 600000}
const r = await tools.` + call.tool + `(` + toJSON(call.input) + `);
if (r.image_url) image(r);
else text(r.output === undefined ? r : (r.session_id ? "Process running with session ID " + r.session_id + "\n" : "") + r.output);`}, true
}

// step is what the model does next.
type step struct {
	say   string
	tool  string
	input object
	code  string // the input of a custom tool
	hang  bool
	fail  int
	stop  string // cut or refuse

	provider string
}

var stepPattern = regexp.MustCompile(`(?s)@@(write|run|tool|say|cut|refuse|hang|fail) ?(.*?)@@`)

// read returns the text and the tool results of a message or of one of its parts.
func (m message) read() (text string, results []string) {
	for _, content := range []json.RawMessage{m.Content, m.Output} {
		var parts []message
		if json.Unmarshal(content, &text) != nil && json.Unmarshal(content, &parts) == nil {
			for _, part := range parts {
				_, more := part.read()
				text, results = text+part.Text+"\n", append(results, more...)
			}
		}
	}
	if m.Role == "tool" || strings.HasSuffix(m.Type, "_call_output") || m.Type == "tool_result" {
		return "", []string{text}
	}
	return text, results
}

func (s *Server) decide(body requestBody) step {
	messages := body.Messages
	if body.Input != nil && json.Unmarshal(body.Input, &messages) != nil {
		messages = []message{{Role: "user", Content: body.Input}}
	}
	script, done, prompts := stepPattern.FindAllStringSubmatch(s.Script, -1), 0, 0
	var all []string
	for _, m := range messages {
		body.Tools = append(body.Tools, m.Tools...)
		text, results := m.read()
		text, _, _ = strings.Cut(text, "<earlier-conversation>") // a resumed run quotes its earlier scripts
		done, all = done+len(results), append(all, results...)
		if steps := stepPattern.FindAllStringSubmatch(text, -1); m.Role == "user" && len(results) == 0 && steps != nil {
			script, done = steps, 0
			prompts++
		}
	}
	if body.Text.Format.Type == "json_schema" { // Codex asks for a title this way
		body.Tools = nil
	}
	if body.Tools = flatten(body.Tools); s.Next != nil && len(body.Tools) > 0 {
		script, done = stepPattern.FindAllStringSubmatch(s.Next(all), 1), 0
	}
	if len(script) == 0 && len(body.Tools) == 1 { // the trial of `paddock model test`
		if call, ok := callTool(body.Tools, []string{"note"}, object{"text": "OK"}); ok {
			return call
		}
	}
	finished := step{say: fmt.Sprintf("Done after %d prompts.", prompts)}
	if done >= len(script) {
		return finished
	}
	switch verb, arg := script[done][1], script[done][2]; {
	case verb == "say":
		return step{say: arg}
	case verb == "cut", verb == "refuse":
		return step{say: arg, stop: verb}
	case verb == "hang":
		return step{hang: true}
	case verb == "fail":
		if status, _ := strconv.Atoi(arg); status >= 200 && status <= 599 {
			return step{fail: status}
		}
		return step{fail: http.StatusBadRequest}
	case len(body.Tools) == 0: // an agent asks for a title this way
		return finished
	case verb == "tool":
		name, arguments, _ := strings.Cut(arg, " ")
		call := step{tool: name}
		if err := json.Unmarshal([]byte(arguments), &call.input); err != nil {
			return step{say: "Bad arguments: " + err.Error()}
		}
		call, _ = inCodeMode(body.Tools, call)
		return call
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
	if call, ok := inCodeMode(tools, step{tool: "exec_command", input: object{"cmd": command}}); ok {
		return call
	}
	return step{say: "No such tool."}
}

// callTool calls the first tool that has one of the names, with the arguments that its schema has.
func callTool(tools []tool, names []string, arguments object) (step, bool) {
	for _, t := range tools {
		if !slices.Contains(names, strings.ToLower(t.Name)) {
			continue
		}
		input := object{}
		for _, s := range []schema{t.Parameters, t.InputSchema, t.JSONSchema} {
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
