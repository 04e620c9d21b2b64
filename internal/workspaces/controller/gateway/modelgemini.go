package gateway

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// This file has what differs for Gemini's own API. Its paths name the model, and each of its fields
// has two spellings.

// The paths of Gemini's API, with a stand-in for the model.
const (
	geminiPrefix    = "v1beta/models/-"
	pathGenerate    = geminiPrefix + ":generateContent"
	pathStream      = geminiPrefix + ":streamGenerateContent"
	pathCountGemini = geminiPrefix + ":countTokens"
)

var (
	geminiPath = lazyregexp.New(`^v1(?:beta)?/models/(.+)(:\w+)$`)
	retryInfo  = lazyregexp.New(`"retryDelay":\s*"([\d.]{1,12}s)"`)
	capital    = lazyregexp.New(`[A-Z]`)
)

// splitModel returns a path as [protocols] lists it, and the model that it names, if any.
func splitModel(path string) (_, model string) {
	if match := geminiPath.FindStringSubmatch(path); match != nil {
		return geminiPrefix + match[2], match[1]
	}
	return path, ""
}

// asGemini returns a model of another protocol as Gemini's own API reaches it, or nil if that does not.
func asGemini(m *supportpb.GetModelResponse) *supportpb.GetModelResponse {
	spec, ok := workspace.ModelSpec{Provider: m.GetProvider(), BaseURL: m.GetBaseUrl(), KeyHeader: m.GetKeyHeader()}.AsGemini()
	if !ok {
		return nil
	}
	m = proto.CloneOf(m)
	m.Protocol, m.Api, m.BaseUrl, m.KeyHeader = string(spec.Protocol), spec.API, spec.BaseURL, spec.KeyHeader
	return m
}

// endpoint returns the call's path below the model's base URL, and its own query.
func (c *upstreamCall) endpoint() (path, query string) {
	method, isGemini := strings.CutPrefix(c.path, geminiPrefix)
	switch {
	case c.beta:
		query = "beta=true"
	case c.path == pathStream:
		query = "alt=sse"
	}
	if isGemini {
		return "/models/" + url.PathEscape(strings.TrimPrefix(c.model.GetModel(), "models/")) + method, query
	}
	return strings.TrimPrefix(c.path, "v1"), query
}

// rewriteGemini is [rewriteRequest] for Gemini's API. named is the model in the request's path.
func rewriteGemini(raw []byte, path, named string, model *supportpb.GetModelResponse) (modelRequest, error) {
	m := modelRequest{stream: path == pathStream, maxOutput: model.GetOutputLimit()}
	// An agent chooses the thinking settings of a side request for a smaller model, and this one may refuse them.
	otherModel := named != "" && !strings.HasPrefix(named, strings.TrimPrefix(model.GetModel(), "models/"))
	var out, config []byte
	setting := func(name string, value jsontext.Value) error {
		switch folded := workspace.FoldName(name); {
		case folded == "maxoutputtokens" && value.Kind() != 'n':
			limit, err := strconv.ParseInt(string(value), 10, 32)
			if err != nil || limit <= 0 {
				return errors.New("maxOutputTokens must be a positive integer")
			}
			m.maxOutput = min(limit, cmp.Or(m.maxOutput, limit))
		case folded != "maxoutputtokens" && (folded != "thinkingconfig" || !otherModel):
			config = appendField(config, name, value)
		}
		return nil
	}
	err := eachField(raw, func(name string, value jsontext.Value) error {
		switch folded := workspace.FoldName(name); {
		case isRemovedField(name), value.Kind() == 'n':
			return nil
		case folded == "generationconfig":
			return eachField(value, setting)
		case folded == "tools":
			m.tools = bytes.Contains(value, []byte(`"name"`))
		}
		out = appendField(out, name, value)
		return nil
	})
	if err != nil {
		return m, fault.New(fault.InvalidInput, "the request's body: %.200s", err.Error())
	}
	if m.maxOutput > 0 {
		config = fmt.Appendf(config, `,"maxOutputTokens":%d`, m.maxOutput)
	}
	if config != nil && path != pathCountGemini {
		out = appendField(out, "generationConfig", closeObject(config))
	}
	m.json = closeObject(out)
	return m, nil
}

// spellings returns names in camel case, followed by the same in snake case.
func spellings(names string) string {
	return names + " " + strings.ToLower(capital().ReplaceAllString(names, "_$0"))
}

// geminiRule is [requestRule] for Gemini's API.
var geminiRule = sync.OnceValue(func() rule {
	object := func(scalars string) fields { return fields{}.with(scalar, spellings(scalars)) }
	media := object("mimeType displayName").with(inline, "data")
	part := object("text thought thoughtSignature").with(media.rule, spellings("inlineData")).with(object("level").rule, spellings("mediaResolution"))
	call := object("id name willContinue scheduling").with(anything, "args response").with(part.rule, "parts")
	part.with(call.rule, spellings("functionCall functionResponse"))
	content := object("role").with(part.rule, "parts")
	function := object("name description behavior").with(schema, spellings("parameters parametersJsonSchema response responseJsonSchema"))
	calling := object("mode").with(each(scalar), spellings("allowedFunctionNames"))
	config := object(`temperature topP topK seed candidateCount maxOutputTokens presencePenalty frequencyPenalty responseLogprobs logprobs
		responseMimeType mediaResolution`).with(each(scalar), spellings("stopSequences responseModalities")).
		with(schema, spellings("responseSchema responseJsonSchema")).
		with(object("includeThoughts thinkingBudget thinkingLevel").rule, spellings("thinkingConfig"))
	return object("serviceTier store").with(content.rule, spellings("contents systemInstruction")).
		with(fields{}.with(function.rule, spellings("functionDeclarations")).rule, "tools").
		with(fields{}.with(calling.rule, spellings("functionCallingConfig")).rule, spellings("toolConfig")).
		with(object("category threshold").rule, spellings("safetySettings")).
		with(config.rule, spellings("generationConfig")).rule
})

// geminiEvent has the fields of an [event] of Gemini's API.
type geminiEvent struct {
	Candidates []struct {
		Content struct {
			Parts []map[string]any `json:"parts"`
		} `json:"content"`
		FinishReason string `json:"finishReason"`
	} `json:"candidates"`
	PromptFeedback struct {
		BlockReason string `json:"blockReason"`
	} `json:"promptFeedback"`
	UsageMetadata *struct {
		Prompt     int64 `json:"promptTokenCount"`
		ToolPrompt int64 `json:"toolUsePromptTokenCount"`
		Candidates int64 `json:"candidatesTokenCount"`
		Thoughts   int64 `json:"thoughtsTokenCount"`
	} `json:"usageMetadata"`
}

// fromGemini moves an event's content, blocked prompt and usage to where the other APIs have them.
func (e *event) fromGemini() {
	for _, candidate := range e.Candidates {
		content, _ := e.Content.([]any)
		for _, part := range candidate.Content.Parts {
			content = append(content, part["text"], part["functionCall"])
		}
		e.Content = content
	}
	if reason := e.PromptFeedback.BlockReason; reason != "" {
		e.StopReason = "refusal: " + reason
	}
	if u := e.UsageMetadata; u != nil {
		e.Usage = &usage{Prompt: clamp(u.Prompt) + clamp(u.ToolPrompt), Completion: clamp(u.Candidates) + clamp(u.Thoughts)}
	}
}

// geminiRetryDelay returns how long an error's body asks its client to wait, or 0.
func geminiRetryDelay(body []byte) (delay time.Duration) {
	if match := retryInfo.FindStringSubmatch(string(body)); match != nil {
		delay, _ = time.ParseDuration(match[1]) // 0 if it is malformed
	}
	return delay
}

func geminiErrorBody(status int, message string) any {
	name := cmp.Or(map[int]string{
		http.StatusUnauthorized:    "UNAUTHENTICATED",
		http.StatusPaymentRequired: "RESOURCE_EXHAUSTED",
		http.StatusForbidden:       "PERMISSION_DENIED",
		http.StatusNotFound:        "NOT_FOUND",
		http.StatusTooManyRequests: "RESOURCE_EXHAUSTED",
	}[status], "INVALID_ARGUMENT")
	if status >= 500 {
		name = "UNAVAILABLE"
	}
	return map[string]any{"error": map[string]any{"code": status, "message": message, "status": name}}
}
