package source

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/textfile/textfiletest"
	"github.com/paddock-dev/paddock/internal/workspaces/agentpkg"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/test/testkit"
)

var must = testkit.Must

func wantError(t *testing.T, err error, code *fault.Code, text string) {
	t.Helper()
	if fault.Of(err) != code || !strings.Contains(err.Error(), text) {
		t.Errorf("error %v, want %s with %q", err, code, text)
	}
}

func unpack(t *testing.T, p *Package) (dir string, m *agentpkg.Manifest) {
	t.Helper()
	data, err := io.ReadAll(p)
	if must(t, err, p.Close()); int64(len(data)) != p.Size || fmt.Sprintf("%x", sha256.Sum256(data)) != p.SHA256 {
		t.Errorf("%+v does not describe its %d bytes", p, len(data))
	}
	dir = t.TempDir()
	m, err = agentpkg.Unpack(bytes.NewReader(data), dir)
	must(t, err)
	return dir, m
}

// useNPMRC gives the test its own cache and npm settings.
func useNPMRC(t *testing.T, text string) (cache string) {
	t.Helper()
	cache = t.TempDir()
	must(t, os.WriteFile(cache+"/npmrc", []byte(text), 0o600))
	t.Setenv("XDG_CACHE_HOME", cache)
	t.Setenv("npm_config_userconfig", cache+"/npmrc")
	t.Setenv("npm_config_registry", "")
	t.Setenv("NPM_CONFIG_REGISTRY", "")
	return cache
}

func TestNPMRCInEveryEncoding(t *testing.T) {
	for name, text := range textfiletest.Forms("registry=http://localhost/npm\n") {
		useNPMRC(t, text)
		if got, _, err := readNPMConfig().registry("a"); err != nil || got.Path != "/npm" {
			t.Errorf("%s: got %v, %v", name, got, err)
		}
	}
}

func TestRegistryChoice(t *testing.T) {
	check := func(pkg, wantURL, wantToken string) {
		t.Helper()
		if got, token, err := readNPMConfig().registry(pkg); err != nil || got.String() != wantURL || token != wantToken {
			t.Errorf("%s: %v, %q, %v; want %s, %q", pkg, got, token, err, wantURL, wantToken)
		}
	}
	useNPMRC(t, "; registry=http://localhost:9\n")
	check("a", defaultRegistry, "")
	useNPMRC(t, "registry=\"http://localhost:1\"\r\n@s:registry=http://localhost:2\n//localhost:1/:_authToken=one\n")
	check("a", "http://localhost:1", "one")
	t.Setenv("npm_config_registry", "http://localhost:3")
	check("a", "http://localhost:3", "")
	check("@s/a", "http://localhost:2", "")
}

func TestKnownAgents(t *testing.T) {
	useNPMRC(t, "registry=none")
	_, err := Known(t.Context(), "vim", Options{})
	wantError(t, err, fault.InvalidInput, "claude or codex or gemini or opencode")
	_, err = Known(t.Context(), "codex", Options{Arch: "mips"})
	wantError(t, err, fault.InvalidInput, "mips")
	_, err = Known(t.Context(), "codex", Options{Arch: "amd64"})
	wantError(t, err, fault.AgentDownloadFailed, "not an http or https URL")

	m := known["opencode"].manifest
	m.Command = os.Args[0]
	for _, protocol := range m.Protocols {
		launch, err := m.Launch(agentpkg.Params{ModelURL: "http://localhost", Model: nodelink.Model{Protocol: protocol, ID: `a/"b"`}})
		must(t, err)
		var config struct{ Model string }
		for _, variable := range launch.Env {
			if text, ok := strings.CutPrefix(variable, "OPENCODE_CONFIG_CONTENT="); ok {
				must(t, json.Unmarshal([]byte(text), &config))
			}
		}
		if config.Model != `paddock/a/"b"` {
			t.Errorf("%s: OpenCode's model is %q", protocol, config.Model)
		}
	}
}

func TestCustom(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(dir+"/text", nil, 0o600))
	for want, agent := range map[string]CustomAgent{
		"no such file":    {Dir: dir + "/none", Command: []string{"sh"}},
		"not a directory": {Dir: dir + "/text", Command: []string{"sh"}},
		"has no command":  {Dir: dir},
		"chmod +x":        {Dir: dir, Command: []string{"text"}},
		"not a file in":   {Dir: dir, Command: []string{"./none"}},
		"NAME=VALUE":      {Dir: dir, Command: []string{"sh"}, Env: []string{"A"}},
	} {
		_, err := Custom(agent)
		wantError(t, err, fault.InvalidInput, want)
	}

	must(t, os.WriteFile(filepath.Join(dir, agentpkg.ManifestName), []byte("\ufeff"+`{"format":1,"command":"other","env":{"A":"1","B":"1"}}`), 0o600))
	p, err := Custom(CustomAgent{Dir: dir, Command: []string{"sh"}, Env: []string{"B=x={{model_url}}"}, Protocols: []string{"anthropic"}})
	must(t, err)
	if _, m := unpack(t, p); m.Command != "sh" || len(p.Protocols) != 1 || !maps.Equal(m.Env, map[string]string{"A": "1", "B": "x={{model_url}}"}) {
		t.Errorf("package %+v with manifest %+v", p, m)
	}
}
