package gateway

import (
	"cmp"
	"encoding/json"
	"strings"
)

// toolCall is the first tool call of a trial's answer, in any of the APIs.
type toolCall struct {
	name      string
	streamed  string // the parts of its arguments
	arguments string // if they came whole
}

// observe reads a whole response, or one event of a stream.
func (c *toolCall) observe(data []byte) {
	var event any
	_ = json.Unmarshal(data, &event) // other data has no call
	c.visit("", event)
}

func (c *toolCall) visit(field string, value any) {
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			c.visit(field, item)
		}
	case map[string]any:
		switch {
		case field == "tools": // a response may repeat the request's
			return
		case field == "function": // Chat Completions
			c.streamed += stringField(v, "arguments")
		case v["type"] == "input_json_delta": // Messages
			c.streamed += stringField(v, "partial_json")
		case v["type"] == "function_call": // Responses
			c.arguments = cmp.Or(stringField(v, "arguments"), c.arguments)
		case v["type"] == "tool_use", field == "functionCall": // Messages, Gemini
			for _, name := range []string{"input", "args"} {
				if arguments, ok := v[name].(map[string]any); ok {
					text, _ := json.Marshal(arguments) // it was decoded from JSON
					c.arguments = string(text)
				}
			}
		default:
			for name, item := range v {
				c.visit(name, item)
			}
			return
		}
		c.name = cmp.Or(c.name, stringField(v, "name"))
	}
}

// valid reports whether the call fits the trial's tool.
func (c *toolCall) valid() bool {
	var arguments struct{ Text *string }
	err := json.NewDecoder(strings.NewReader(cmp.Or(c.streamed, c.arguments))).Decode(&arguments)
	return c.name == "note" && err == nil && arguments.Text != nil
}
