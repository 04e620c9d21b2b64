package mockmodel

import (
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
)

// provider is a strict mode. Each follows the provider's API reference and published error reports;
// none has been compared with the live service.
type provider struct {
	base      string
	endpoints []string
	keyHeader []string // any of these
	check     func(request) string
	errorBody func(status int, message string) any
}

const (
	atChat      = "/chat/completions"
	atResponses = "/responses"
	atMessages  = "/messages"
	atCount     = "/messages/count_tokens"

	bearer = "Authorization"
)

var providers = map[string]provider{
	"":           {"/v1", []string{atChat, atResponses, atMessages, atCount}, []string{"X-Api-Key", bearer}, nil, anthropicError},
	"openai":     {"/v1", []string{atChat, atResponses}, []string{bearer}, checkOpenAI, openAIError},
	"azure":      {"/openai/v1", []string{atChat, atResponses}, []string{"Api-Key", bearer}, checkOpenAI, openAIError},
	"anthropic":  {"/v1", []string{atMessages, atCount}, []string{"X-Api-Key"}, checkAnthropic, anthropicError},
	"gemini":     {"/v1beta/openai", []string{atChat}, []string{bearer}, checkGemini, geminiError},
	"openrouter": {"/api/v1", []string{atChat, atResponses, atMessages}, []string{bearer}, checkOpenRouter, openAIError},
	"ollama":     {"/v1", []string{atChat, atResponses, atMessages}, []string{bearer}, checkOllama, openAIError},
	"vllm":       {"/v1", []string{atChat, atResponses, atMessages}, []string{bearer}, checkVLLM, openAIError},
}

// Providers returns the names of the strict modes, sorted.
func Providers() []string { return slices.Sorted(maps.Keys(providers))[1:] }

var azureDeployment = regexp.MustCompile(`^/openai/deployments/[^/]+/chat/completions$`)

// route returns the endpoint that r calls, or "", and the key that it presents there.
func (s *Server) route(r *http.Request) (endpoint, key string) {
	p := providers[s.Provider]
	if s.Provider == "azure" && azureDeployment.MatchString(r.URL.Path) && r.URL.Query().Get("api-version") != "" {
		return atChat, r.Header.Get("Api-Key") // a bearer token would have to come from Entra ID
	}
	if match := geminiPath.FindStringSubmatch(r.URL.Path); match != nil && (s.Provider == "" || s.Provider == "gemini") {
		if match[2] == atStream && r.URL.Query().Get("alt") != "sse" { // the real answer would not be a stream of events
			return "", ""
		}
		return match[2], r.Header.Get("X-Goog-Api-Key")
	}
	for _, name := range p.keyHeader {
		if value, isBearer := strings.CutPrefix(r.Header.Get(name), "Bearer "); key == "" && isBearer == (name == bearer) {
			key = value
		}
	}
	if endpoint, ok := strings.CutPrefix(r.URL.Path, p.base); ok && slices.Contains(p.endpoints, endpoint) {
		return endpoint, key
	}
	return "", key
}

func openAIError(status int, message string) any {
	return object{"error": object{"type": "invalid_request_error", "message": message, "code": status}}
}

func anthropicError(_ int, message string) any {
	return object{"type": "error", "error": object{"type": "api_error", "message": message}}
}

func geminiError(status int, message string) any {
	return []object{{"error": object{"code": status, "message": message, "status": "INVALID_ARGUMENT"}}}
}
