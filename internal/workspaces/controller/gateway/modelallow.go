package gateway

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// This file lists what a run without internet access may send to its model. Providers keep adding
// tools and parts that reach the network, so whatever is not listed is refused. Names must match exactly
// and occur once, which leaves a server no other reading of the request.

const maxNesting = 32

// searchingModel matches the IDs of models that are known to use the web unasked.
var searchingModel = lazyregexp.New(`(?i):online\b|(^|/)(sonar|compound)\b|-search-(preview|api)\b`)

func checkOfflineModel(id string) error {
	if searchingModel.MatchString(id) {
		return fault.New(fault.ModelRequestForbidden, "the run has no internet access, and model %s searches the web by itself", id)
	}
	return nil
}

// checkSelfContained fails unless the provider can serve a request from its content alone. It returns the
// elements that only the rules in pass allow. model is the name that a refusal's commands use.
func checkSelfContained(body []byte, path, model string, pass []string) (passed []string, _ error) {
	allowed := requestRule()
	if protocols[path] == "gemini" {
		allowed = geminiRule()
	}
	dec := &scan{Decoder: newDecoder(body), findings: &findings{pass: pass, tools: toolRule()}}
	switch err := allowed(dec); {
	case len(dec.unknown) > 0:
		return nil, dec.refusal(model)
	case err != nil:
		return nil, fault.New(fault.ModelRequestForbidden, "the run has no internet access, so its model request is refused at %.200q: %.200s", dec.StackPointer(), err.Error())
	}
	return dec.passed, nil
}

var requestRule = sync.OnceValue(func() rule {
	tool := toolRule()
	safeguard := fields{"type": oneOf("dangerous_tool_use"), "classifier_context": anything}
	content := contentRule(tool)
	google := fields{}.with(anything, "thinking_config thought_tag_marker")
	return fields{"tools": tool, "functions": tool, "tool_choice": toolChoiceRule(tool), "extra_body": fields{"google": google.rule}.rule}.
		with(safeguard.rule, "safeguards").
		with(content, "messages input system instructions prediction").
		with(schema, "response_format text output_config output_format guided_json structured_outputs").
		with(scalar, `model stream max_tokens max_completion_tokens max_output_tokens max_tool_calls n seed store user
			temperature top_p top_k top_a min_p frequency_penalty presence_penalty repetition_penalty repeat_penalty min_tokens
			logprobs top_logprobs parallel_tool_calls reasoning_effort verbosity service_tier speed inference_geo truncation
			safety_identifier session_id previous_response_id prompt_cache_key prompt_cache_retention cache_prompt cache_salt
			enable_thinking thinking_budget include_reasoning reasoning_format think keep_alive tool_stream anthropic_version`).
		with(anything, `stream_options stop stop_sequences logit_bias function_call reasoning thinking include metadata client_metadata
			cache_control prompt_cache_options context_management modalities usage provider transforms chat_template_kwargs`).rule
})

// toolRule allows the tools that the agent executes itself.
var toolRule = sync.OnceValue(func() rule {
	tool := fields{
		"type": oneOf(`function custom namespace local_shell apply_patch shell tool_search computer computer_use_preview
			bash_ text_editor_ computer_ memory_`),
		"execution":       oneOf("client"),
		"environment":     localEnvironment,
		"allowed_callers": oneOf("direct"),
	}.with(schema, "parameters input_schema output_schema format").
		with(anything, "cache_control input_examples").
		with(scalar, `name description strict defer_loading eager_input_streaming max_characters
			display_width display_height display_width_px display_height_px display_number`)
	check := each(func(dec *scan) error {
		if dec.PeekKind() != '{' {
			return unused(dec)
		}
		seen, kind, err := tool.read(dec)
		// These two run at the provider unless they say otherwise.
		if err == nil && (kind == "shell" && !slices.Contains(seen, "environment") || kind == "tool_search" && !slices.Contains(seen, "execution")) {
			return fmt.Errorf("the provider would execute the tool %s", kind)
		}
		return err
	})
	tool.with(check, "function custom tools")
	return check
})

func localEnvironment(dec *scan) error {
	return stringOr(oneOf("local browser linux ubuntu mac windows"), func(dec *scan) error {
		_, kind, err := fields{"type": oneOf("local")}.read(dec)
		if err == nil && kind != "local" {
			return errors.New("the environment is not local")
		}
		return err
	})(dec)
}

func toolChoiceRule(tool rule) rule {
	choice := fields{"type": oneOf("auto any none tool function custom allowed_tools apply_patch shell")}.
		with(scalar, "name mode disable_parallel_tool_use").with(tool, "function custom tools")
	return choice.with(choice.rule, "allowed_tools").rule
}

// contentRule allows messages, items and their parts, at any depth, whose media are in the request.
func contentRule(tool rule) rule {
	media := fields{"url": dataURL}.with(inline, "data file_data").with(scalar, "detail format filename")
	part := fields{
		"type": oneOf(`message content text input_text output_text refusal image image_url input_image file input_file document
			input_audio audio_url video_url reasoning reasoning_text summary_text thinking redacted_thinking compaction item_reference
			tool_use tool_result tool_reference function function_call function_call_output custom custom_tool_call custom_tool_call_output
			local_shell_call local_shell_call_output shell_call shell_call_output apply_patch_call apply_patch_call_output
			tool_search_call tool_search_output computer_call computer_call_output computer_screenshot
			encrypted_content compaction_trigger context_compaction additional_tools agent_message configuration_update tool_addition tool_removal`),
		"tools":         tool,
		"output_config": schema,
		"reasoning":     fields{}.with(scalar, "effort summary").rule,
		"extra_content": fields{"google": fields{}.with(scalar, "thought_signature thought").rule}.rule,
	}.with(stringOr(dataURL, media.rule), "image_url audio_url video_url file_url file input_audio").
		with(scalar, `role id name namespace index status phase text refusal title context detail filename call_id tool_call_id tool_use_id
			tool_name is_error thinking signature encrypted_content reasoning_content execution stdout stderr max_output_length author recipient`).
		with(inline, "data file_data").
		with(anything, `input arguments action operation outcome caller cache_control prompt_cache_breakpoint annotations citations logprobs
			reasoning_details thinking_blocks provider_specific_fields`)
	source := fields{"type": oneOf("base64 text content"), "content": part.rule}.with(scalar, "media_type data")
	part["source"] = stringOr(dataURL, source.rule)
	return part.with(part.rule, "content output summary tool_calls function function_call custom tool").rule
}

// opaqueFields may hold anything in the types that the allow list knows, but not in a passed type.
var opaqueFields = strings.Fields(`input arguments action operation outcome caller cache_control prompt_cache_breakpoint annotations citations
	logprobs reasoning_details thinking_blocks provider_specific_fields input_examples classifier_context`)

// rule reads one JSON value, and fails if it is not allowed.
type rule func(*scan) error

// fields has a rule for each allowed field of an object.
type fields map[string]rule

func (f fields) with(r rule, names string) fields {
	for name := range strings.FieldsSeq(names) {
		f[name] = r
	}
	return f
}

// rule allows such an object, a scalar, or a list of these.
func (f fields) rule(dec *scan) error {
	return each(func(dec *scan) error {
		if dec.PeekKind() != '{' {
			return scalar(dec)
		}
		_, _, err := f.read(dec)
		return err
	})(dec)
}

// read checks an object. It returns the names of its listed fields that are not null, and its type.
func (f fields) read(dec *scan) (set []string, kind string, err error) {
	if dec.StackDepth()+len(dec.path) > 2*maxNesting {
		return nil, "", errors.New("it is nested too deeply")
	}
	if _, err := dec.ReadToken(); err != nil {
		return nil, "", err
	}
	var seen []string
	var unlisted []unknown
	var newType *unknown
	var opaque []*scan
	for dec.PeekKind() != '}' {
		token, err := dec.ReadToken()
		if err != nil {
			return nil, "", err
		}
		name := token.String()
		if len(seen) > 2*len(f)+workspace.MaxModelRules || slices.ContainsFunc(seen, func(s string) bool { return strings.EqualFold(s, name) }) {
			return nil, "", errors.New("the field is repeated, or one of too many")
		}
		seen, dec.path = append(seen, name), append(dec.path, name)
		switch check := f[name]; {
		case dec.PeekKind() == 'n':
			err = dec.SkipValue()
		case check == nil:
			unlisted, err = f.readUnlisted(dec, unlisted)
		case name == "type":
			kind, newType, err = readType(dec, check)
		case f["type"] != nil && slices.Contains(opaqueFields, name):
			var value jsontext.Value
			if value, err = dec.ReadValue(); err == nil {
				set, opaque, err = append(set, name), append(opaque, dec.of(value)), check(dec.of(value))
			}
		default:
			set, err = append(set, name), check(dec)
		}
		if dec.path = dec.path[:len(dec.path)-1]; err != nil {
			return nil, "", err
		}
	}
	if newType != nil { // its fields share its fate
		for _, u := range unlisted {
			newType.unsafe = cmp.Or(newType.unsafe, u.unsafe)
		}
		for _, value := range opaque {
			newType.unsafe = cmp.Or(newType.unsafe, inertField(value))
		}
		unlisted = []unknown{*newType}
	}
	for _, u := range unlisted {
		if err := dec.settle(u); err != nil {
			return nil, "", err
		}
	}
	_, err = dec.ReadToken()
	return set, kind, err
}

// readUnlisted reads the value of a field that f lacks, and adds the field to found unless it is switched off.
func (f fields) readUnlisted(dec *scan, found []unknown) ([]unknown, error) {
	value, err := dec.ReadValue()
	if err != nil || isOff(value) {
		return found, err
	}
	u, name := unknown{dec.element(), inertField(dec.of(value))}, workspace.FoldName(dec.path[len(dec.path)-1])
	for listed := range f {
		if name != "" && listed[0] == name[0] && workspace.FoldName(listed) == name {
			u.unsafe = fmt.Errorf("the provider may read it as %s", listed)
		}
	}
	return append(found, u), nil
}

// readType returns an object's type, and its element if check does not allow it.
func readType(dec *scan, check rule) (string, *unknown, error) {
	value, err := dec.ReadValue()
	if err != nil {
		return "", nil, err
	}
	kind, err := jsontext.AppendUnquote(nil, value)
	if err != nil {
		return "", nil, errors.New("it is not a string")
	}
	if check(dec.of(value)) == nil {
		return string(kind), nil, nil
	}
	u := &unknown{element: dec.element() + "=" + string(kind)}
	if check(dec.of(bytes.ToLower(value))) == nil {
		u.unsafe = errors.New("the provider may read it in lowercase")
	}
	return string(kind), u, nil
}

// decoder is a [scan] or a plain [jsontext.Decoder].
type decoder interface {
	PeekKind() jsontext.Kind
	ReadToken() (jsontext.Token, error)
}

// each applies r to a value, or to the elements of a list.
func each[D decoder](r func(D) error) func(D) error {
	return func(dec D) error {
		if dec.PeekKind() != '[' {
			return r(dec)
		}
		_, err := dec.ReadToken()
		for err == nil && dec.PeekKind() != ']' {
			err = r(dec)
		}
		if err == nil {
			_, err = dec.ReadToken()
		}
		return err
	}
}

// stringOr applies object to an object, and text to any other value.
func stringOr(text, object rule) rule {
	return func(dec *scan) error {
		if dec.PeekKind() == '{' {
			return object(dec)
		}
		return text(dec)
	}
}

// oneOf allows the listed strings. One that ends in "_" is followed by a date, as in bash_20250124.
func oneOf(list string) rule {
	allowed := strings.Fields(list)
	return each(func(dec *scan) error {
		token, err := dec.ReadToken()
		if err != nil {
			return err
		}
		value := token.String()
		if stem := strings.TrimRight(value, "0123456789"); slices.Contains(allowed, value) || strings.HasSuffix(stem, "_") && slices.Contains(allowed, stem) {
			return nil
		}
		return fmt.Errorf("%.64q may use the provider's tools or network", value)
	})
}

func anything(dec *scan) error { return dec.SkipValue() }

func scalar(dec *scan) error {
	value, err := dec.ReadValue()
	if kind := value.Kind(); err != nil || kind != '{' && kind != '[' || isOff(value) {
		return err
	}
	return dec.settle(unknown{dec.element(), errors.New("as an object or a list, it may use the provider's tools or network")})
}

// unused allows the values that switch a feature off. An empty object often switches one on.
func unused(dec *scan) error {
	value, err := dec.ReadValue()
	if err == nil && !isOff(value) {
		return errors.New("the field may use the provider's tools or network")
	}
	return err
}

func isOff(value jsontext.Value) bool {
	return string(value) == "null" || string(value) == "false" || string(value) == "[]"
}

func dataURL(dec *scan) error { return readMedia(dec, false) }

// inline allows a data URL, or base64 without a prefix.
func inline(dec *scan) error { return readMedia(dec, true) }

func readMedia(dec *scan, bare bool) error {
	token, err := dec.ReadToken()
	if err != nil {
		return err
	}
	value := token.String()
	if token.Kind() != '"' || !isDataURL(value) && (!bare || strings.ContainsAny(value, ":.")) {
		return errors.New("the provider would fetch a URL")
	}
	return nil
}

func isDataURL(text string) bool {
	return strings.HasPrefix(text, "data:") && !strings.HasPrefix(text, "data:/")
}

// schema allows any value without a JSON Schema reference to another document, which some servers download.
func schema(dec *scan) error {
	value, err := dec.ReadValue()
	if err != nil || !bytes.ContainsAny(value, `$\`) {
		return err
	}
	for dec, isRef := newDecoder(value), false; ; {
		token, err := dec.ReadToken()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if isRef && token.Kind() == '"' && !strings.HasPrefix(token.String(), "#") {
			return errors.New("the schema refers to another document")
		}
		parent, position := dec.StackIndex(dec.StackDepth())
		isRef = parent == '{' && position%2 == 1 && token.String() == "$ref"
	}
}
