package workspace

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// The APIs of models. Chat and Responses belong to OpenAI's protocol, and Messages to Anthropic's.
const (
	ChatAPI      = "chat"
	ResponsesAPI = "responses"
	MessagesAPI  = "messages"
	GeminiAPI    = "gemini"
)

// endpoints maps each API to its path relative to the base URL. Gemini's paths depend on the model.
var endpoints = map[string]string{ChatAPI: "/chat/completions", ResponsesAPI: "/responses", MessagesAPI: "/messages"}

// Bounds in tokens. The Responses API accepts no lower output limit.
const (
	minContextSize, maxContextSize = 1024, 100_000_000
	minOutputLimit                 = 16
)

// ModelSpec describes a model endpoint. Models stored by earlier releases set only the first four fields.
type ModelSpec struct {
	Protocol    Protocol
	URL         string // without /v1
	Model       string
	TokenBudget int64 // per run; 0: unlimited

	Provider           string `json:",omitempty"`
	API                string `json:",omitempty"` // for agents that have a choice
	BaseURL            string `json:",omitempty"` // if it is not URL/v1; may have a query
	KeyHeader          string `json:",omitempty"` // in lowercase
	ContextSize        int64  `json:",omitempty"` // 0: unknown
	OutputLimit        int64  `json:",omitempty"` // 0: unknown
	ImageInput         *bool  `json:",omitempty"`
	AllowProviderTools bool   `json:",omitempty"` // also in runs without internet access
}

// Model is a model endpoint that a tenant's runs can use.
type Model struct {
	RegistryEntry
	ModelSpec
	ModelRules
	Key           Sealed
	OperatorAdded bool // allows loopback and private addresses
}

// preset has the defaults for a provider. Its limits are on the low side of the provider's models.
type preset struct {
	origin, path, api, keyHeader string
	contextSize, outputLimit     int64
	images                       bool
}

var presets = map[string]preset{
	"openai":     {"https://api.openai.com", "/v1", ResponsesAPI, "authorization", 128_000, 16_384, true},
	"anthropic":  {"https://api.anthropic.com", "/v1", MessagesAPI, "x-api-key", 200_000, 32_000, true},
	"gemini":     {"https://generativelanguage.googleapis.com", "/v1beta/openai", ChatAPI, "authorization", 1_000_000, 32_000, true},
	"azure":      {"", "/openai/v1", ResponsesAPI, "api-key", 128_000, 16_384, true},
	"openrouter": {"https://openrouter.ai", "/api/v1", ChatAPI, "authorization", 128_000, 16_384, false},
	"ollama":     {"http://127.0.0.1:11434", "/v1", ChatAPI, "authorization", 32_768, 8192, false},
	"vllm":       {"http://127.0.0.1:8000", "/v1", ChatAPI, "authorization", 32_768, 8192, false},
}

// Providers returns the names of the presets, sorted.
func Providers() []string { return slices.Sorted(maps.Keys(presets)) }

var (
	versionedPath = lazyregexp.New(`/v\d[a-z0-9]*(/|$)`)
	versionQuery  = lazyregexp.New(`^api-version=[\w.-]{1,40}$`)
	headerName    = lazyregexp.New(`^[a-z][a-z0-9_-]{0,63}$`)
	// managedHeader matches the headers that the HTTP transport or the gateway sets.
	managedHeader = lazyregexp.New(`^(host|connection|keep-alive|te|trailer|upgrade|expect|user-agent|anthropic-version|(accept|content|transfer|proxy)(-.*)?)$`)
)

// NewModel validates a model, applies its provider's preset and normalizes its URL. The caller seals the key.
func NewModel(e RegistryEntry, spec ModelSpec, key string) (*Model, error) {
	if err := cmp.Or(checkEntryName("model", e.Name), checkName("the model ID", spec.Model), checkAmount("tokenBudget", spec.TokenBudget)); err != nil {
		return nil, err
	}
	if len(key) > maxSecret || strings.ContainsFunc(key, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return nil, fault.New(fault.InvalidInput, "the model key must be at most %d printable ASCII characters, without spaces", maxSecret)
	}
	spec.Provider = strings.ToLower(spec.Provider)
	p, known := presets[spec.Provider]
	if !known && spec.Provider != "" {
		return nil, fault.New(fault.InvalidInput, "provider %.64q must be one of %s", spec.Provider, strings.Join(Providers(), ", "))
	}
	if spec.API == GeminiAPI || spec.Protocol == Gemini {
		p.path, p.api, p.keyHeader = "/v1beta", GeminiAPI, geminiKeyHeader
	}
	implied, err := spec.setURL(p)
	if err = cmp.Or(err, spec.setAPI(cmp.Or(implied, p.api)), spec.setLimits(p), spec.setKeyHeader(p)); err != nil {
		return nil, err
	}
	spec.ImageInput = cmp.Or(spec.ImageInput, &p.images)
	return &Model{RegistryEntry: e, ModelSpec: spec}, nil
}

// setURL normalizes URL and BaseURL, and returns the API that the address implies, if any.
func (s *ModelSpec) setURL(p preset) (api string, _ error) {
	given := cmp.Or(s.BaseURL, s.URL, p.origin)
	u, err := url.Parse(given)
	switch { // no message repeats the URL, which may contain a key by mistake
	case s.URL != "" && s.BaseURL != "":
		return "", fault.New(fault.InvalidInput, "a model has either a URL or a base URL, not both")
	case given == "" && s.Provider == "azure":
		return "", fault.New(fault.InvalidInput, "an Azure model needs the URL of its resource, such as https://NAME.openai.azure.com")
	case err != nil || len(given) > maxText || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "":
		return "", fault.New(fault.InvalidInput, "the model URL must be an http:// or https:// URL")
	case u.User != nil || strings.ContainsAny(given, `#\`) || strings.ContainsFunc(given, blank), strings.Contains(given, "?") && !versionQuery.MatchString(u.RawQuery):
		return "", fault.New(fault.InvalidInput, "the model URL must not contain credentials, a fragment, a backslash, a space, or a query other than api-version")
	}
	origin := u.Scheme + "://" + u.Host
	path, api := cutEndpoint(strings.TrimRight(u.EscapedPath(), "/"))
	if s.Provider == "azure" && strings.Contains(path, "/deployments/") {
		if api = cmp.Or(api, ChatAPI); u.RawQuery == "" {
			return "", fault.New(fault.InvalidInput, "the URL of an Azure deployment needs ?api-version=VERSION")
		}
	}
	if s.BaseURL == "" && api == "" && (u.RawQuery == "" || path == "") {
		path = p.basePath(path)
	}
	s.URL, s.BaseURL = origin+strings.TrimSuffix(path, "/v1"), strings.TrimSuffix(origin+path+"?"+u.RawQuery, "?")
	if s.BaseURL == s.URL+"/v1" {
		s.BaseURL = ""
	}
	if openAI := presets["openai"]; origin == openAI.origin {
		api = cmp.Or(api, openAI.api)
	}
	return api, nil
}

func cutEndpoint(path string) (base, api string) {
	for api, endpoint := range endpoints {
		if base, ok := strings.CutSuffix(path, endpoint); ok {
			return base, api
		}
	}
	return path, ""
}

// basePath expands a URL's path to the API's base path. Without a provider, the result ends in /v1.
func (p preset) basePath(path string) string {
	switch {
	case p.path == "":
	case strings.HasPrefix(p.path, path+"/"):
		return p.path
	case versionedPath.MatchString(path):
		return path
	case p.api == GeminiAPI:
		return path + p.path
	}
	return strings.TrimSuffix(path, "/v1") + "/v1"
}

func protocolOf(api string) Protocol {
	return cmp.Or(map[string]Protocol{MessagesAPI: Anthropic, GeminiAPI: Gemini}[api], OpenAI)
}

// setAPI makes API and Protocol consistent. It uses the implied API unless either field overrides it.
func (s *ModelSpec) setAPI(implied string) error {
	if s.API == "chat-completions" {
		s.API = ChatAPI
	}
	if s.API == "" && (s.Protocol == "" || s.Protocol == protocolOf(implied)) {
		s.API = implied
	}
	switch {
	case s.API == "" && s.Protocol == "":
		return fault.New(fault.InvalidInput, "a model needs a provider, an API or a protocol")
	case s.API == "":
		return s.Protocol.check()
	case endpoints[s.API] == "" && s.API != GeminiAPI:
		return fault.New(fault.InvalidInput, "API %.64q must be %s, %s, %s or %s", s.API, ChatAPI, ResponsesAPI, MessagesAPI, GeminiAPI)
	case s.Protocol != "" && s.Protocol != protocolOf(s.API):
		return fault.New(fault.InvalidInput, "the %s API belongs to the protocol %s, not %.64q", s.API, protocolOf(s.API), s.Protocol)
	}
	s.Protocol = protocolOf(s.API)
	return nil
}

func (s *ModelSpec) setLimits(p preset) error {
	if s.ContextSize = cmp.Or(s.ContextSize, p.contextSize); s.ContextSize != 0 && (s.ContextSize < minContextSize || s.ContextSize > maxContextSize) {
		return fault.New(fault.InvalidInput, "the context size %d must be between %d and %d tokens", s.ContextSize, minContextSize, maxContextSize)
	}
	s.OutputLimit = cmp.Or(s.OutputLimit, min(p.outputLimit, s.ContextSize/4))
	if context := cmp.Or(s.ContextSize, nodelink.AssumedContextSize); s.OutputLimit != 0 && (s.OutputLimit < minOutputLimit || s.OutputLimit >= context) {
		return fault.New(fault.InvalidInput, "the output limit %d must be at least %d tokens and less than the context size, which is %d", s.OutputLimit, minOutputLimit, context)
	}
	return nil
}

func (s *ModelSpec) setKeyHeader(p preset) error {
	if s.KeyHeader = cmp.Or(strings.ToLower(s.KeyHeader), p.keyHeader); s.KeyHeader == "bearer" {
		s.KeyHeader = "authorization"
	}
	if s.KeyHeader != "" && (!headerName.MatchString(s.KeyHeader) || managedHeader.MatchString(s.KeyHeader)) {
		return fault.New(fault.InvalidInput, "the key header must be only the name of a header for credentials, such as authorization, x-api-key or api-key")
	}
	return nil
}

// Effective returns s with its protocol's defaults for API, BaseURL, KeyHeader and ImageInput.
func (s ModelSpec) Effective() ModelSpec {
	api, header := ChatAPI, "authorization"
	if s.Protocol == Anthropic {
		api, header = MessagesAPI, "x-api-key"
	}
	s.API, s.KeyHeader = cmp.Or(s.API, api), cmp.Or(s.KeyHeader, header)
	s.BaseURL, s.ImageInput = cmp.Or(s.BaseURL, s.URL+"/v1"), cmp.Or(s.ImageInput, new(bool))
	return s
}

const geminiKeyHeader = "x-goog-api-key"

// AsGemini returns s as a model of Gemini's own API, which that provider serves next to its OpenAI-compatible one.
func (s ModelSpec) AsGemini() (_ ModelSpec, ok bool) {
	s.BaseURL, ok = strings.CutSuffix(s.BaseURL, "/openai")
	if s.Protocol, s.API = Gemini, GeminiAPI; s.KeyHeader == presets["gemini"].keyHeader {
		s.KeyHeader = geminiKeyHeader
	}
	return s, ok && s.Provider == "gemini"
}

// Protocols returns the protocols in which agents can call the model.
func (s ModelSpec) Protocols() []Protocol {
	if _, ok := s.AsGemini(); ok && s.Protocol != Gemini {
		return []Protocol{s.Protocol, Gemini}
	}
	return []Protocol{s.Protocol}
}

var reasoningByDefault = lazyregexp.New(`^gpt-(5\.([6-9]|\d\d)|[6-9])\b`)

// ReasonsByDefault reports whether a model refuses tools on Chat Completions unless its reasoning is turned off.
func ReasonsByDefault(id string) bool { return reasoningByDefault.MatchString(id) }

// Budget returns the lower of the model's token budget and the given one. 0 means unlimited.
func (m *Model) Budget(tokens int64) int64 {
	return min(cmp.Or(tokens, m.TokenBudget), cmp.Or(m.TokenBudget, tokens))
}
