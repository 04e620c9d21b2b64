package gateway

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

const (
	// assumedMaxOutput stands in for the output limit of a request that sets none.
	assumedMaxOutput = 32_000
	maxFields        = 1000 // at the top level of a request
)

var (
	// removedFields could choose another model or server at a routing provider, or run a request
	// whose usage is never reported.
	removedFields = []string{"model", "models", "fallbacks", "api_base", "base_url", "background"}
	// inspectedFields must mean the same to the gateway and to a server that ignores case.
	inspectedFields = []string{"stream", "stream_options"}
	outputLimits    = []string{"max_tokens", "max_completion_tokens", "max_output_tokens"}

	// On Chat Completions, OpenAI's reasoning models refuse max_tokens, and from GPT-5.4 on they refuse
	// reasoning_effort together with tools. Generic clients send both.
	reasoningModel    = lazyregexp.New(`^(gpt-[5-9]|o[1-9])\b`)
	noEffortWithTools = lazyregexp.New(`^gpt-(5\.([4-9]|\d\d)|[6-9])\b`)
	// An Azure deployment's name need not reveal its model, but these versions know only max_tokens.
	oldAzureVersion = lazyregexp.New(`api-version=(202[23]|2024-0[1-8])`)
)

// modelRequest is the body that goes to the model.
type modelRequest struct {
	json      []byte
	stream    bool
	tools     bool // the request offers tools
	hideUsage bool // the gateway asked for a usage chunk that the client does not expect
	maxOutput int64
}

// mostTokens returns an upper bound of the request's cost: a token is at least one byte.
func (m modelRequest) mostTokens() int64 {
	return int64(len(m.json)) + cmp.Or(m.maxOutput, assumedMaxOutput)
}

// rewriteRequest fixes the model in a request's body, asks for usage, and keeps to the model's output limit
// and parameters. Other fields are copied as they are.
func rewriteRequest(raw []byte, path string, model *supportpb.GetModelResponse) (modelRequest, error) {
	if protocols[path] == "gemini" {
		return rewriteGemini(raw, path, "", model)
	}
	var m modelRequest
	out := append(make([]byte, 0, len(raw)+256), `{"model":`...)
	out, _ = jsontext.AppendQuote(out, model.GetModel()) // fails only on invalid UTF-8, which it replaces
	var streamOptions struct {
		IncludeUsage bool `json:"include_usage"`
	}
	var effort jsontext.Value
	renameLimit := path == pathChat && (reasoningModel.MatchString(model.GetModel()) || model.GetProvider() == "openai" ||
		model.GetProvider() == "azure" && !oldAzureVersion.MatchString(model.GetBaseUrl()))
	hasLimit, isTitle := false, false
	err := eachField(raw, func(name string, value jsontext.Value) error {
		sameName := func(field string) bool { return strings.EqualFold(field, name) }
		switch {
		case name == "stream":
			if err := json.Unmarshal(value, &m.stream); err != nil {
				return errors.New("stream must be true or false")
			}
		case name == "stream_options":
			if path == pathChat {
				return json.Unmarshal(value, &streamOptions)
			}
		case isRemovedField(name), slices.ContainsFunc(inspectedFields, sameName):
			return nil
		case name == "thinking" && model.GetOutputLimit() > 0:
			value = fitThinking(value, model.GetOutputLimit())
		case name == "tools":
			m.tools = m.tools || bytes.ContainsRune(value, '{')
		case name == "text": // Codex offers its tools even when it asks for a session's title
			isTitle = bytes.Contains(value, []byte(`"codex_output_schema"`)) && bytes.Contains(value, []byte(`"required":["title"]`))
		case name == "input":
			m.tools = m.tools || bytes.Contains(value, []byte(`"additional_tools"`)) // in a string, the quotes would be escaped
		case name == "reasoning_effort" && path == pathChat && noEffortWithTools.MatchString(model.GetModel()):
			effort = value.Clone()
			return nil
		case slices.Contains(outputLimits, name):
			if renameLimit {
				if hasLimit || value.Kind() == 'n' {
					return nil
				}
				name, hasLimit = "max_completion_tokens", true
			}
			limit, _ := strconv.ParseInt(string(value), 10, 32) // the model's server rejects an invalid limit
			if most := model.GetOutputLimit(); most > 0 && limit > most {
				limit, value = most, strconv.AppendInt(nil, most, 10)
			}
			m.maxOutput = max(m.maxOutput, limit)
		}
		out = appendField(out, name, value)
		return nil
	})
	if err != nil {
		return m, fault.New(fault.InvalidInput, "the request's body: %.200s", err.Error())
	}
	if m.tools = m.tools && !isTitle; m.tools && path == pathChat && workspace.ReasonsByDefault(model.GetModel()) {
		effort = jsontext.Value(`"none"`)
	}
	if effort != nil && (!m.tools || string(effort) == `"none"`) {
		out = appendField(out, "reasoning_effort", effort)
	}
	if path == pathChat && m.stream {
		out = append(out, `,"stream_options":{"include_usage":true}`...)
		m.hideUsage = !streamOptions.IncludeUsage
	}
	m.json = append(out, '}')
	return m, nil
}

// fitThinking keeps a thinking budget below the output limit, as the Messages API requires.
func fitThinking(thinking jsontext.Value, outputLimit int64) jsontext.Value {
	const minBudget = 1024
	var t struct {
		Budget int64 `json:"budget_tokens"`
	}
	switch err := json.Unmarshal(thinking, &t, jsontext.AllowDuplicateNames(true)); {
	case err != nil || t.Budget < outputLimit:
		return thinking
	case outputLimit/2 < minBudget:
		return jsontext.Value(`{"type":"disabled"}`)
	}
	return fmt.Appendf(nil, `{"type":"enabled","budget_tokens":%d}`, outputLimit/2)
}

func isRemovedField(name string) bool {
	return slices.ContainsFunc(removedFields, func(field string) bool { return strings.EqualFold(field, name) })
}

// appendField adds a field, after a comma, to the fields of an object that [closeObject] completes.
func appendField(fields []byte, name string, value jsontext.Value) []byte {
	fields, _ = jsontext.AppendQuote(append(fields, ','), name) // fails only on invalid UTF-8, which it replaces
	return append(append(fields, ':'), value...)
}

func closeObject(fields []byte) []byte {
	if len(fields) == 0 {
		return []byte("{}")
	}
	fields[0] = '{'
	return append(fields, '}')
}

func newDecoder(text []byte) *jsontext.Decoder {
	// JavaScript agents send unpaired surrogates when they truncate a string.
	// The decoder's own check for duplicates would index every nested object, at many times its size.
	return jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowInvalidUTF8(true), jsontext.AllowDuplicateNames(true))
}

// eachField calls visit with each field of a JSON object. It rejects duplicate names.
func eachField(object []byte, visit func(name string, value jsontext.Value) error) error {
	dec := newDecoder(object)
	seen := map[string]bool{}
	if token, err := dec.ReadToken(); err != nil || token.Kind() != '{' {
		return errors.New("must be a JSON object")
	}
	for {
		token, err := dec.ReadToken()
		if err != nil {
			return err
		}
		if token.Kind() == '}' {
			break
		}
		name := token.String()
		switch {
		case len(seen) == maxFields:
			return fmt.Errorf("has more than %d fields", maxFields)
		case seen[name]:
			return fmt.Errorf("has the field %.100q twice", name)
		}
		seen[name] = true
		value, err := dec.ReadValue()
		if err != nil {
			return err
		}
		if err := visit(name, value); err != nil {
			return err
		}
	}
	if _, err := dec.ReadToken(); err != io.EOF { //nolint:errorlint // a wrapped EOF is a syntax error
		return errors.New("has data after the JSON object")
	}
	return nil
}
