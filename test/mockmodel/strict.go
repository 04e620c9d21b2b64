package mockmodel

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
)

// signature stands for the signed reasoning that a model must get back.
const signature = "c2lnbmVkIHJlYXNvbmluZw=="

// request is what a strict mode judges. Each check returns why it is refused, or "".
type request struct {
	endpoint, model string
	header          http.Header
	body            object
	size            int
	contextSize     int
}

func (s *Server) objection(r *http.Request, endpoint, model string, raw []byte) string {
	check := providers[s.Provider].check
	if check == nil {
		return ""
	}
	q := request{endpoint: endpoint, model: model, header: r.Header, size: len(raw), contextSize: s.ContextSize}
	if err := json.Unmarshal(raw, &q.body); err != nil {
		return err.Error()
	}
	if isGemini(endpoint) {
		return checkGenerate(q)
	}
	return cmp.Or(
		when(q.model == "", "model is required"),
		when(endpoint != atResponses && len(list(q.body["messages"])) == 0, "messages must not be empty"),
		when(endpoint == atResponses && !q.has("input"), "input is required"),
		when(endpoint == atMessages && !q.has("max_tokens"), "max_tokens is required"),
		check(q))
}

func when(refused bool, why string) string {
	if refused {
		return why
	}
	return ""
}

func list(value any) []any {
	items, _ := value.([]any)
	return items
}

// at returns all values at a path of field names, looking through lists.
func at(value any, path ...string) (found []any) {
	if items, ok := value.([]any); ok {
		for _, item := range items {
			found = append(found, at(item, path...)...)
		}
	} else if fields, ok := value.(object); ok && len(path) > 0 {
		return at(fields[path[0]], path[1:]...)
	} else if value != nil && len(path) == 0 {
		return []any{value}
	}
	return found
}

func (q request) has(name string) bool { return q.body[name] != nil }

func (q request) contains(text string, path ...string) bool {
	return slices.Contains(at(q.body, path...), any(text))
}

func (q request) outputLimit() int {
	for _, name := range []string{"max_completion_tokens", "max_output_tokens", "max_tokens"} {
		if limit, ok := q.body[name].(float64); ok {
			return int(limit)
		}
	}
	return 0
}

func (q request) only(names string) string {
	for _, name := range slices.Sorted(maps.Keys(q.body)) {
		if !slices.Contains(strings.Fields(names), name) {
			return fmt.Sprintf("unknown parameter %q", name)
		}
	}
	return ""
}

func (q request) fits(contextSize, outputLimit int) string {
	contextSize = cmp.Or(q.contextSize, contextSize)
	return cmp.Or(
		when(q.outputLimit() > outputLimit, fmt.Sprintf("this model supports at most %d output tokens", outputLimit)),
		when(q.size/4+q.outputLimit() > contextSize, fmt.Sprintf("this model's maximum context length is %d tokens", contextSize)))
}

// paired checks that each tool call has a result, and each result a call.
func (q request) paired() string {
	open := map[string]int{}
	count := func(ids []any, n int) {
		for _, id := range ids {
			open[fmt.Sprint(id)] += n
		}
	}
	count(slices.Concat(at(q.body, "messages", "tool_calls", "id"), at(q.body, "messages", "content", "id")), 1)
	count(slices.Concat(at(q.body, "messages", "tool_call_id"), at(q.body, "messages", "content", "tool_use_id")), -1)
	for _, item := range list(q.body["input"]) {
		if len(at(item, "name")) > 0 && len(at(item, "output")) == 0 {
			count(at(item, "call_id"), 1)
		} else {
			count(at(item, "call_id"), -1)
		}
	}
	for id, n := range open {
		if n != 0 && !q.has("previous_response_id") {
			return "tool call " + id + " lacks its call or its result"
		}
	}
	return ""
}

// signed checks that Gemini 3 gets a signature back with the tool calls of the current turn.
func (q request) signed(path ...string) string {
	missing := false
	for _, m := range list(q.body["messages"]) {
		unsigned := len(at(m, "tool_calls")) > 0 && !slices.Contains(at(m, path...), any(signature))
		missing = unsigned || missing && !slices.Contains(at(m, "role"), "user")
	}
	return when(missing && strings.Contains(q.model, "gemini-3"), "a function call is missing its thought_signature")
}

var (
	reasons      = regexp.MustCompile(`^(gpt-[5-9]|o\d)`)
	fromGPT54    = regexp.MustCompile(`^gpt-(5\.[4-9]|[6-9])`)
	fromGPT56    = regexp.MustCompile(`^gpt-(5\.[6-9]|[6-9])`)
	fromClaude5  = regexp.MustCompile(`^claude-[a-z]+-[5-9]`)
	functionName = regexp.MustCompile(`^[\w-]{1,64}$`)
)

func (q request) toolsNamed(path ...string) string {
	for _, tool := range list(q.body["tools"]) {
		if kind, name := at(tool, "type"), at(tool, path...); (len(kind) == 0 || kind[0] == "function") && (len(name) != 1 || !functionName.MatchString(fmt.Sprint(name[0]))) {
			return "a tool has no valid " + strings.Join(path, ".")
		}
	}
	return ""
}

func checkOpenAI(q request) string {
	const shared = `model stream stream_options tools tool_choice parallel_tool_calls temperature top_p top_logprobs metadata store user
		service_tier safety_identifier prompt_cache_key prompt_cache_retention `
	reasoning := reasons.MatchString(q.model)
	size := q.fits(400_000, 128_000)
	if strings.HasPrefix(q.model, "gpt-4o") {
		size = q.fits(128_000, 16_384)
	}
	common := cmp.Or(size, q.paired(),
		when(q.has("stream_options") && q.body["stream"] != true, "stream_options requires stream"),
		when(reasoning && q.has("temperature") && q.body["temperature"] != 1.0, "this model supports only the default temperature"))
	if q.endpoint == atResponses {
		for _, item := range list(q.body["input"]) {
			stored := slices.Contains(at(item, "type"), "item_reference") || slices.Contains(at(item, "type"), "reasoning") && len(at(item, "encrypted_content")) == 0
			common = cmp.Or(common, when(stored && q.body["store"] == false, "items are not stored when store is false"))
		}
		return cmp.Or(common, q.toolsNamed("name"),
			q.only(shared+`input instructions include max_output_tokens max_tool_calls previous_response_id conversation prompt reasoning text
				truncation background context_management client_metadata`),
			when(q.has("max_output_tokens") && q.outputLimit() < 16, "max_output_tokens must be at least 16"))
	}
	return cmp.Or(common, q.toolsNamed("function", "name"),
		q.only(shared+`messages max_tokens max_completion_tokens reasoning_effort verbosity response_format n seed stop logprobs logit_bias
			frequency_penalty presence_penalty functions function_call modalities audio prediction web_search_options`),
		when(strings.Contains(q.model, "codex"), "this model is available only in the Responses API"),
		when(reasoning && q.has("max_tokens"), "this model does not support max_tokens; use max_completion_tokens"),
		when(fromGPT54.MatchString(q.model) && q.has("tools") && (q.has("reasoning_effort") || fromGPT56.MatchString(q.model)) && q.body["reasoning_effort"] != "none",
			"this model does not support function tools with reasoning_effort here; use the Responses API"))
}

func checkAnthropic(q request) string {
	fields := "model messages system tools tool_choice thinking output_config cache_control "
	if q.endpoint == atMessages {
		fields += "max_tokens stream metadata temperature top_k top_p stop_sequences service_tier container inference_geo "
	}
	if q.header.Get("Anthropic-Beta") != "" {
		fields += "context_management mcp_servers safeguards"
	}
	size, current := q.fits(200_000, 64_000), fromClaude5.MatchString(q.model)
	if current {
		size = q.fits(1_000_000, 128_000)
	}
	marks := slices.Concat(at(q.body, "system", "cache_control"), at(q.body, "tools", "cache_control"), at(q.body, "messages", "content", "cache_control"))
	return cmp.Or(
		when(q.header.Get("Anthropic-Version") == "", "the anthropic-version header is required"),
		q.only(fields), size, q.paired(), q.toolsNamed("name"),
		when(q.contains("system", "messages", "role") && !current || q.contains("tool", "messages", "role"), "a message's role must be user or assistant"),
		when(q.contains("", "messages", "content", "text"), "text blocks must not be empty"),
		when(len(marks) > 4, "at most 4 blocks may have cache_control"))
}

func checkGemini(q request) string {
	return cmp.Or(
		q.only(`model messages stream stream_options tools tool_choice parallel_tool_calls max_tokens max_completion_tokens temperature top_p
			n stop presence_penalty response_format reasoning_effort extra_body user`),
		q.paired(), q.signed("tool_calls", "extra_content", "google", "thought_signature"))
}

func checkOpenRouter(q request) string {
	return cmp.Or(
		when(!strings.Contains(q.model, "/"), "a model ID has the form VENDOR/MODEL"),
		when(q.has("previous_response_id"), "the Responses API is stateless"),
		q.paired(), q.signed("reasoning_details", "data"))
}

func checkOllama(q request) string {
	images := slices.Concat(at(q.body, "messages", "content", "image_url", "url"), at(q.body, "input", "content", "image_url"))
	return cmp.Or(
		when(slices.ContainsFunc(images, func(url any) bool { return !strings.HasPrefix(fmt.Sprint(url), "data:") }), "images must be base64, not URLs"),
		when(q.has("previous_response_id"), "the Responses API is stateless"),
		when(q.contains("web_search", "tools", "type"), "built-in web search is not supported"))
}

func checkVLLM(q request) string {
	return cmp.Or(q.fits(32_768, q.outputLimit()), when(q.has("stream_options") && q.body["stream"] != true, "stream_options requires stream"))
}
