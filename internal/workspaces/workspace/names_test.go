package workspace

import (
	"encoding/json"
	"errors"
	"net/url"
	"os/exec"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/test/tier"
)

var (
	goodRepositories = []string{"https://h.example/a/b.git", "https://h:8443/a", "ssh://git@h/a.git", "ssh://[::1]:22/a", "https://h/a%20b"}
	badRepositories  = []string{
		"", "http://h/a", "file:///a", "git@h:a.git", "ext::sh", "https:h/a", "https:///a", "https://h", "https://h//", "https://h/a?",
		"https://h/a#b", `https://h/a\b`, "https://h/a b", "https://h/a\n", "https://h/\u00a0", "https://h/\xff", "https://secret@h/a",
		"https://@h/a", "ssh://git:secret@h/a", "ssh://git:@h/a", "ssh://-oProxyCommand=x/a", "ssh://-l@h/a", "ssh://%2Dl@h/a",
		"HTTPS://h/a", "ssh://a%0Ab@h/a", "https://h/a%0Ahost=other", "https://h/" + strings.Repeat("a", 4096),
	}
	goodBranches = []string{"main", "feature/x-1", "v1.2", "功能", "a@b", "head", strings.Repeat("a", 200)}
	badBranches  = []string{
		"", "HEAD", "@", "refs/heads/a", "/a", "a/", "a//b", ".a", "a/.b", "a.lock", "a.lock/b", "a.", "a..b", "a@{1}", "-a", "a b", "a\x00",
		"a\x7f", "a~", "a^", "a:b", "a?", "a*", "a[", `a\b`, "\xff", strings.Repeat("a", 201),
	}
)

func checkValidator(t *testing.T, check func(string) error, good, bad []string) {
	t.Helper()
	for _, s := range good {
		if err := check(s); err != nil {
			t.Errorf("%q: %v", s, err)
		}
	}
	for _, s := range bad {
		if err := check(s); !errors.Is(err, fault.InvalidInput) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %v", s, err)
		}
	}
}

func TestCheckRepository(t *testing.T) {
	checkValidator(t, CheckRepository, goodRepositories, badRepositories)
}

func validateBranch(name string) error { return checkBranch("it", name) }

func TestCheckBranch(t *testing.T) { checkValidator(t, validateBranch, goodBranches, badBranches) }

func seed(f *testing.F, lists ...[]string) {
	for _, list := range lists {
		for _, s := range list {
			f.Add(s)
		}
	}
}

// An accepted URL must be safe when parsed as Git parses it: decoded first, then split.
func FuzzCheckRepository(f *testing.F) {
	seed(f, goodRepositories, badRepositories)
	f.Fuzz(func(t *testing.T, address string) {
		if CheckRepository(address) != nil {
			return
		}
		plain, err := url.PathUnescape(address)
		scheme, rest, _ := strings.Cut(plain, "://")
		if err != nil || scheme != "https" && scheme != "ssh" || strings.HasPrefix(rest, "-") || strings.ContainsAny(rest, "\x00\r\n") {
			t.Errorf("%q is accepted", address)
		}
	})
}

func FuzzCheckBranch(f *testing.F) {
	tier.Integration(f)
	seed(f, goodBranches, badBranches)
	f.Fuzz(func(t *testing.T, name string) {
		if validateBranch(name) != nil {
			return
		}
		if err := exec.CommandContext(t.Context(), "git", "check-ref-format", "refs/heads/"+name).Run(); err != nil {
			t.Errorf("%q is accepted, but not by Git: %v", name, err)
		}
	})
}

var classified = map[string]string{
	`{"type":"meta"}`:             "meta",
	`{"type":"gap","n":1e999}`:    "gap",
	` {"type":"turnEnded"} `:      "turnEnded",
	`{"type":"agentSwitched"}`:    "agentSwitched",
	`{"type":"handoffDelivered"}`: "handoffDelivered",
	`{"type":"update","update":{"sessionUpdate":"agent_message_chunk"}}`: "update",
	`{"type":"update","update":{"sessionUpdate":"user_message_chunk"}}`:  "update echo",
	`{"type":"meta","update":{"sessionUpdate":"user_message_chunk"}}`:    "meta",
	`{"type":"message"}`: "opaque",
	`{"type":"meta"}{}`:  "opaque",
	`{"type":"update"`:   "opaque",
	`null`:               "opaque",
}

func TestClassify(t *testing.T) {
	for record, want := range classified {
		got, echo := classify([]byte(record))
		if echo {
			got += " echo"
		}
		if got != want {
			t.Errorf("%s is %s, want %s", record, got, want)
		}
	}
}

// Readers embed non-opaque records as JSON, and a Node must not be able to impersonate a user.
func FuzzClassify(f *testing.F) {
	for record := range classified {
		f.Add([]byte(record))
	}
	f.Fuzz(func(t *testing.T, record []byte) {
		if kind, echo := classify(record); kind == KindMessage || echo && kind != "update" || kind != KindOpaque && !json.Valid(record) {
			t.Errorf("%q is %s, echo %t", record, kind, echo)
		}
	})
}

func TestPluginCheck(t *testing.T) {
	targeted := func(p *Plugin, target string) {
		p.Universal, p.Targets = nil, []Download{{Target: target, URL: p.Universal.URL, SHA256: p.Universal.SHA256}}
	}
	for name, change := range map[string]func(*Plugin){
		"good universal": func(*Plugin) {},
		"good targets":   func(p *Plugin) { targeted(p, "x86_64-unknown-linux-gnu") },
		"unnamed target": func(p *Plugin) { targeted(p, "") },
		"path as id":     func(p *Plugin) { p.ID = "../b" },
		"no version":     func(p *Plugin) { p.Version = "" },
		"no download":    func(p *Plugin) { p.Universal = nil },
		"both downloads": func(p *Plugin) { p.Targets = []Download{*p.Universal} },
		"no checksum":    func(p *Plugin) { p.Universal.SHA256 = "" },
		"credentials":    func(p *Plugin) { p.Universal.URL = "https://u:p@h/p" },
		"local file":     func(p *Plugin) { p.Universal.URL = "file://h/p" },
		"half an agent":  func(p *Plugin) { p.Agent = &AgentConfiguration{AgentID: "a"} },
	} {
		p := Plugin{ID: "a/b", Version: "1", Universal: &Download{URL: "https://h/p", SHA256: strings.Repeat("0", 64)}}
		if change(&p); (p.Check() == nil) != strings.HasPrefix(name, "good") {
			t.Errorf("%s: %v", name, p.Check())
		}
	}
}

func TestOnlyAWholeWordMakesAKeyPlain(t *testing.T) {
	for name, want := range map[string]bool{"JIRA_PROJECT_KEY": false, "BOARD_KEY": false, "DASHBOARD_KEY": true, "LOG_WORKSPACE_KEY": true} {
		if IsCredentialName(name) != want {
			t.Errorf("%s is a credential: want %v", name, want)
		}
	}
}
