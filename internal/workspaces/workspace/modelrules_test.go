package workspace

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
)

func TestChangeModelRules(t *testing.T) {
	old := ModelRules{Drop: []string{"a", "b"}, Pass: []string{"c"}}
	got, err := old.Change([]string{"tools.type=web_search"}, []string{"a", "input.type=note"}, []string{"c"})
	if want := "{[b tools.type=web_search] [a input.type=note]} {[a b] [c]}"; err != nil || fmt.Sprint(got, old) != want {
		t.Errorf("got %v from %v (%v), want %s", got, old, err, want)
	}
	for _, c := range [][3]string{
		{},
		{"a..b"},
		{"--a"},
		{"a;b"},
		{"a=b"},
		{"tools.type"},
		{"x", "x"},
		{"", "", "x"},
		{strings.Repeat("a", 201)},
		{"", "mcp_servers"},
		{"", "tools.googleSearch"},
		{"", "tools.type=web_fetch_20270101"},
		{"", "contents.parts.file_data"},
		{"", "input.content.imageURL"},
	} {
		if _, err := old.Change(strings.Fields(c[0]), strings.Fields(c[1]), strings.Fields(c[2])); !errors.Is(err, fault.InvalidInput) {
			t.Errorf("%q: got %v", c, err)
		}
	}
	for i := 0; err == nil && i <= MaxModelRules; i++ {
		got, err = got.Change([]string{fmt.Sprint("f", i)}, nil, nil)
	}
	if !errors.Is(err, fault.LimitReached) {
		t.Errorf("too many rules: got %v", err)
	}
}

func TestGeminiAgentChoosesThePreset(t *testing.T) {
	var models []*Model
	for _, provider := range []string{"openai", "gemini"} {
		m, err := NewModel(RegistryEntry{Name: provider}, ModelSpec{Provider: provider, Model: "x"}, "")
		if err != nil {
			t.Fatal(err)
		}
		models = append(models, m)
	}
	if m, err := (&Agent{Protocols: []Protocol{Gemini}}).ChooseModel(models, ""); m != models[1] {
		t.Errorf("got %v, %v", m, err)
	}
}
