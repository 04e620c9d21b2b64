package workspace

import (
	"cmp"
	"errors"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
)

func TestModelURL(t *testing.T) {
	for given, want := range map[string]string{
		"https://api.example":                      "https://api.example",
		"https://api.example/v1":                   "https://api.example",
		"HTTP://127.0.0.1:8080/v1/":                "http://127.0.0.1:8080",
		"https://api.example/openai/v1":            "https://api.example/openai",
		"https://api.example/dev1":                 "https://api.example/dev1",
		"http://v1":                                "http://v1",
		"https://api.example/v1/chat/completions":  "https://api.example",
		"https://api.example/openai/v1/responses/": "https://api.example/openai",
		"https://api.example/v1/messages":          "https://api.example",
		"https://api.example/v4/chat/completions":  "https://api.example/v4",
		"api.example":                              "",
		"file:///etc":                              "",
		"https://user:hunter2@api.example":         "",
		"https://api.example/?key=hunter2":         "",
		"https://api.example/a b":                  "",
	} {
		m, err := NewModel(RegistryEntry{Name: "m"}, ModelSpec{Protocol: OpenAI, URL: given, Model: "x"}, "")
		switch {
		case want == "" && (!errors.Is(err, fault.InvalidInput) || strings.Contains(err.Error(), "hunter2")):
			t.Errorf("%s: got %v, want invalid_input without the secret", given, err)
		case want != "" && (err != nil || m.URL != want):
			t.Errorf("%s: got %v, %v, want %s", given, m, err, want)
		}
	}
}

func TestInvalidEntriesAreRejected(t *testing.T) {
	e, spec, digest := RegistryEntry{Name: "n"}, ModelSpec{Protocol: OpenAI, URL: "https://api.example", Model: "x"}, strings.Repeat("a", 64)
	for name, err := range map[string]error{
		"model name":      errorOf(NewModel(RegistryEntry{Name: "a/b"}, spec, "")),
		"model protocol":  errorOf(NewModel(e, ModelSpec{Protocol: "grpc", URL: spec.URL, Model: "x"}, "")),
		"model ID":        errorOf(NewModel(e, ModelSpec{Protocol: OpenAI, URL: spec.URL}, "")),
		"model budget":    errorOf(NewModel(e, ModelSpec{Protocol: OpenAI, URL: spec.URL, Model: "x", TokenBudget: -1}, "")),
		"key with header": errorOf(NewModel(e, spec, "hunter2\r\nX: y")),
		"host as URL":     errorOf(NewCredential(e, "https://git.example", "", "p")),
		"host with user":  errorOf(NewCredential(e, "u:hunter2@git.example", "", "p")),
		"no host":         errorOf(NewCredential(e, "", "", "p")),
		"username":        errorOf(NewCredential(e, "git.example", "a:b", "p")),
		"no password":     errorOf(NewCredential(e, "git.example", "", "")),
		"password lines":  errorOf(NewCredential(e, "git.example", "", "hunter2\n")),
		"agent name":      errorOf(NewAgent(RegistryEntry{Name: "Mine"}, "1", digest, nil)),
		"agent version":   errorOf(NewAgent(e, "", digest, nil)),
		"agent digest":    errorOf(NewAgent(e, "1", "abc", nil)),
		"agent protocol":  errorOf(NewAgent(e, "1", digest, []Protocol{"grpc"})),
	} {
		if !errors.Is(err, fault.InvalidInput) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want invalid_input without the secret", name, err)
		}
	}
}

// outcome returns the chosen entry's name, or the error's code.
func outcome(chosen RegistryEntry, err error) string {
	if err != nil {
		return fault.Of(err).Name
	}
	return chosen.Name
}

func TestChooseCredential(t *testing.T) {
	var all []*Credential
	for name, host := range map[string]string{"hub": "Git.Example:443", "port": "git.example:8443", "one": "two.example", "two": "two.example"} {
		c, err := NewCredential(RegistryEntry{Name: name}, host, "", "p")
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, c)
	}
	for _, c := range []struct{ name, repository, want string }{
		{"", "https://git.example/a", "hub"},
		{"", "https://GIT.example:443/a", "hub"},
		{"", "https://git.example:8443/a", "port"},
		{"", "https://git.example.org/a", ""},
		{"", "https://sub.git.example/a", ""},
		{"", "ssh://git.example/a", ""},
		{"", "https://two.example/a", "invalid_input"},
		{"two", "https://two.example/a", "two"},
		{"hub", "https://two.example/a", "credential_host_mismatch"},
		{"hub", UploadURL(strings.Repeat("a", 64)), "credential_host_mismatch"},
		{"gone", "https://git.example/a", "not_found"},
	} {
		chosen, err := ChooseCredential(all, c.name, c.repository)
		if got := outcome(cmp.Or(chosen, &Credential{}).RegistryEntry, err); got != c.want {
			t.Errorf("%q for %s: got %q, want %q", c.name, c.repository, got, c.want)
		}
	}
}

func TestChooseModel(t *testing.T) {
	o := &Model{RegistryEntry: RegistryEntry{Name: "o"}, ModelSpec: ModelSpec{Protocol: OpenAI}}
	a := &Model{RegistryEntry: RegistryEntry{Name: "a"}, ModelSpec: ModelSpec{Protocol: Anthropic}}
	open := []Protocol{OpenAI}
	for i, c := range []struct {
		protocols          []Protocol
		all                []*Model
		name, want, remedy string
	}{
		{nil, nil, "", "", ""},
		{nil, []*Model{a}, "", "a", ""},
		{nil, []*Model{a, o}, "", "invalid_input", "--model"},
		{open, nil, "", "not_found", "paddock model add"},
		{open, []*Model{a, o}, "", "o", ""},
		{open, []*Model{a}, "", "invalid_input", "--provider openai"},
		{open, []*Model{a, o}, "a", "invalid_input", "--provider openai"},
		{open, []*Model{o}, "gone", "not_found", "paddock model add"},
	} {
		chosen, err := (&Agent{Protocols: c.protocols}).ChooseModel(c.all, c.name)
		got := outcome(cmp.Or(chosen, &Model{}).RegistryEntry, err)
		if got != c.want || err != nil && !strings.Contains(fault.Describe(err).Remedy, c.remedy) {
			t.Errorf("case %d: got %q (%v), want %q with a remedy that has %q", i, got, err, c.want, c.remedy)
		}
	}
}

func TestLowerBudgetApplies(t *testing.T) {
	for _, c := range [][3]int64{{0, 0, 0}, {5, 0, 5}, {0, 5, 5}, {5, 9, 5}, {9, 5, 5}} {
		if got := (&Model{ModelSpec: ModelSpec{TokenBudget: c[0]}}).Budget(c[1]); got != c[2] {
			t.Errorf("model %d, run %d: got %d, want %d", c[0], c[1], got, c[2])
		}
	}
}

func TestReportedTextIsBoundedAndSanitized(t *testing.T) {
	f := FailureReport{Failure: Failure{Code: "\x1b[2J", Message: "a\x1b[2Jb\n" + strings.Repeat("é", maxText)}}.failure()
	if f.Code != fault.RunFailed.Name || !strings.HasPrefix(f.Message, "a [2Jb\né") || len(f.Message) > maxText || f.Remedy != fault.RunFailed.Remedy {
		t.Errorf("got %.100q", *f)
	}
}
