package mockmodel

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
)

// The methods of Gemini's own API, which follow a model's name in the path.
const (
	atGenerate    = ":generateContent"
	atStream      = ":streamGenerateContent"
	atCountGemini = ":countTokens"
)

var geminiPath = regexp.MustCompile(`^/v1beta/models/([^/:]+)(` + atGenerate + `|` + atStream + `|` + atCountGemini + `)$`)

func isGemini(endpoint string) bool { return strings.HasPrefix(endpoint, ":") }

// geminiContent is a message of Gemini's API.
type geminiContent struct {
	Role  string
	Parts []struct {
		Text             string
		FunctionResponse *struct{ Response object }
	}
}

// fromGemini fills in the fields that Gemini's API has in other places.
func (b *requestBody) fromGemini(r *http.Request, endpoint string) {
	b.Model, b.Stream = geminiPath.FindStringSubmatch(r.URL.Path)[1], endpoint == atStream
	for _, content := range b.Contents {
		var text string
		for _, part := range content.Parts {
			if text += part.Text; part.FunctionResponse != nil {
				result := part.FunctionResponse.Response
				b.Messages = append(b.Messages, message{Role: "tool", Content: json.RawMessage(toJSON(fmt.Sprint(result["output"], result["error"])))})
			}
		}
		b.Messages = append(b.Messages, message{Role: content.Role, Content: json.RawMessage(toJSON(text))})
	}
}

func generate(model string, id int, s step) (object, []object) {
	part := object{"text": s.say}
	if s.tool != "" {
		part = object{"functionCall": object{"name": s.tool, "args": s.input}, "thoughtSignature": signature}
	}
	answer := func(part, candidate, usage object) object {
		return object{
			"candidates":    []object{with(candidate, object{"index": 0, "content": object{"role": "model", "parts": []object{part}}})},
			"usageMetadata": with(usage, object{"promptTokenCount": InputTokens}), "modelVersion": model, "responseId": fmt.Sprint("gen_", id),
		}
	}
	end := object{"finishReason": s.reason("STOP", "MAX_TOKENS", "SAFETY")}
	usage := object{"candidatesTokenCount": OutputTokens, "thoughtsTokenCount": ThinkingTokens, "totalTokenCount": InputTokens + OutputTokens + ThinkingTokens}
	return answer(part, end, usage), []object{answer(part, object{}, object{"totalTokenCount": InputTokens}), answer(object{"text": ""}, end, usage)}
}

func checkGenerate(q request) string {
	if q.endpoint == atCountGemini {
		return q.only("contents generateContentRequest")
	}
	var objection string
	calls, unsigned := 0, false
	for _, content := range list(q.body["contents"]) {
		results := len(at(content, "parts", "functionResponse"))
		objection = cmp.Or(objection,
			when(len(at(content, "parts")) == 0, "contents.parts must not be empty"),
			when(slices.ContainsFunc(at(content, "role"), func(role any) bool { return role != "user" && role != "model" }), "a role must be user or model"),
			when(results != calls, "a turn must have one function response for each function call of the turn before"))
		calls = len(at(content, "parts", "functionCall"))
		unsigned = calls > 0 && len(at(content, "parts", "thoughtSignature")) == 0 || unsigned && (calls > 0 || results > 0)
	}
	limit, _ := cmp.Or(append(at(q.body, "generationConfig", "maxOutputTokens"), nil)...).(float64)
	thinking := at(q.body, "generationConfig", "thinkingConfig")
	return cmp.Or(objection,
		q.only("contents systemInstruction tools toolConfig safetySettings generationConfig cachedContent"),
		when(len(list(q.body["contents"])) == 0, "contents is not specified"),
		when(unsigned && strings.HasPrefix(q.model, "gemini-3"), "a function call is missing its thought_signature"),
		when(limit > 65_536, "maxOutputTokens must be at most 65536"),
		when(len(at(thinking, "thinkingBudget")) > 0 && len(at(thinking, "thinkingLevel")) > 0, "thinkingBudget and thinkingLevel exclude each other"),
		when(strings.Contains(q.model, "-pro") && slices.Contains(at(thinking, "thinkingBudget"), any(0.0)), "this model only works in thinking mode"),
		when(q.size/4 > cmp.Or(q.contextSize, 1_048_576), "The input token count exceeds the maximum number of tokens allowed"))
}

// generateError returns an error of Gemini's own API, which answers a wrong key with 400.
func generateError(status int, message string) (int, any) {
	e := object{"code": status, "message": message, "status": "INVALID_ARGUMENT"}
	if status == http.StatusUnauthorized {
		status, e["code"], e["details"] = http.StatusBadRequest, http.StatusBadRequest, []object{{"reason": "API_KEY_INVALID"}}
	}
	return status, object{"error": e}
}
