package workspace

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
)

func TestModelSettings(t *testing.T) {
	const h = "https://h"
	for spec, want := range map[ModelSpec]string{
		{Protocol: OpenAI, URL: h + "/paas/v4"}:             "openai chat https://h/paas/v4/v1 authorization 0/0 false",
		{Protocol: Anthropic, URL: h + "/v1/responses"}:     "anthropic messages https://h/v1 x-api-key 0/0 false",
		{Protocol: OpenAI, URL: "https://api.openai.com"}:   "openai responses https://api.openai.com/v1 authorization 0/0 false",
		{API: ChatAPI, BaseURL: h + "/paas/v4/"}:            "openai chat https://h/paas/v4 authorization 0/0 false",
		{API: MessagesAPI, BaseURL: h, KeyHeader: "Bearer"}: "anthropic messages https://h authorization 0/0 false",
		{URL: h + "/api/chat/completions"}:                  "openai chat https://h/api authorization 0/0 false",

		{Provider: "OpenAI", ImageInput: new(bool)}:     "openai responses https://api.openai.com/v1 authorization 128000/16384 false",
		{Provider: "openai", URL: h + "/v4"}:            "openai responses https://h/v4 authorization 128000/16384 true",
		{Provider: "anthropic", URL: h + "/anthropic"}:  "anthropic messages https://h/anthropic/v1 x-api-key 200000/32000 true",
		{Provider: "gemini", URL: h + "/v1beta"}:        "openai chat https://h/v1beta/openai authorization 1000000/32000 true",
		{Provider: "gemini", URL: h, API: GeminiAPI}:    "gemini gemini https://h/v1beta x-goog-api-key 1000000/32000 true",
		{Protocol: Gemini, URL: h + "/google"}:          "gemini gemini https://h/google/v1beta x-goog-api-key 0/0 false",
		{Provider: "vllm", URL: h, Protocol: Anthropic}: "anthropic messages https://h/v1 authorization 32768/8192 false",
		{Provider: "ollama", URL: h, ContextSize: 8192}: "openai chat https://h/v1 authorization 8192/2048 false",

		{Provider: "azure", URL: h + "/openai/deployments/d/chat/completions?api-version=1"}: "openai chat https://h/openai/deployments/d?api-version=1 api-key 128000/16384 true",
	} {
		spec.Model = "x"
		m, err := NewModel(RegistryEntry{Name: "m"}, spec, "")
		if err != nil {
			t.Fatalf("%+v: %v", spec, err)
		}
		s := m.Effective()
		if got := fmt.Sprintf("%s %s %s %s %d/%d %t", s.Protocol, s.API, s.BaseURL, s.KeyHeader, s.ContextSize, s.OutputLimit, *s.ImageInput); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	for _, spec := range []ModelSpec{
		{URL: h},
		{Provider: "other"},
		{Provider: "azure"},
		{Provider: "azure", URL: h + "/openai/deployments/d"},
		{Provider: "vllm", URL: h, BaseURL: h},
		{Provider: "vllm", BaseURL: h + "?api-version=1&key=hunter2"},
		{Provider: "vllm", API: "grpc"},
		{Provider: "vllm", API: ChatAPI, Protocol: Anthropic},
		{Provider: "gemini", API: ChatAPI, Protocol: Gemini},
		{Provider: "vllm", ContextSize: -1},
		{Provider: "vllm", OutputLimit: -1},
		{Provider: "vllm", OutputLimit: 32_768},
		{Provider: "vllm", KeyHeader: "Host"},
		{Provider: "vllm", KeyHeader: "x-key: hunter2"},
	} {
		spec.Model = "x"
		if _, err := NewModel(RegistryEntry{Name: "m"}, spec, ""); !errors.Is(err, fault.InvalidInput) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%+v: got %v, want invalid_input without the secret", spec, err)
		}
	}
}
