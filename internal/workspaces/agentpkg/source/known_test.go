package source

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha512"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/agentpkg"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

type object = map[string]any

// npmRegistry is a private registry that requires a token.
type npmRegistry struct {
	t         *testing.T
	cache     string
	listings  map[string]object
	tarballs  map[string][]byte
	downloads atomic.Int32
}

// newRegistry also pins its own ripgrep and Bun.
func newRegistry(t *testing.T) *npmRegistry {
	r := &npmRegistry{t: t, listings: map[string]object{}, tarballs: map[string][]byte{}}
	server := httptest.NewServer(http.StripPrefix("/npm/", r))
	t.Cleanup(server.Close)
	t.Setenv("TOKEN", "secret")
	r.cache = useNPMRC(t, fmt.Sprintf("registry = %s/npm/\n%s/:_authToken=${TOKEN}\n", server.URL, strings.TrimPrefix(server.URL, "http:")))
	original := pins
	t.Cleanup(func() { pins = original })
	pins = append(slices.Clone(pins),
		r.publish("@vscode/ripgrep-linux-arm64", "99.0.0", nil, "bin/rg", "LICENSE"), r.publish("@oven/bun-linux-aarch64", "99.0.0", nil, "bin/bun"))
	return r
}

func (r *npmRegistry) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	switch name := req.URL.Path; {
	case req.Header.Get("Authorization") != "Bearer secret":
		w.WriteHeader(http.StatusUnauthorized)
	case r.listings[name] != nil:
		_ = json.NewEncoder(w).Encode(r.listings[name])
	case r.tarballs[name] != nil:
		r.downloads.Add(1)
		_, _ = w.Write(r.tarballs[name])
	default:
		http.NotFound(w, req)
	}
}

// publish adds a release whose files contain its version, and tags it as the latest.
func (r *npmRegistry) publish(name, version string, dependencies map[string]string, files ...string) release {
	var tgz bytes.Buffer
	z := gzip.NewWriter(&tgz)
	w := tar.NewWriter(z)
	for _, file := range files {
		err := w.WriteHeader(&tar.Header{Name: "package/" + file, Mode: 0o644, Size: int64(len(version))})
		_, writeErr := w.Write([]byte(version))
		must(r.t, err, writeErr)
	}
	must(r.t, w.Close(), z.Close())
	sum := sha512.Sum512(tgz.Bytes())
	integrity := "sha512-" + base64.StdEncoding.EncodeToString(sum[:])
	r.tarballs[name+"/-/"+path.Base(name)+"-"+version+".tgz"] = tgz.Bytes()
	if r.listings[name] == nil {
		r.listings[name] = object{"versions": object{}}
	}
	r.listings[name]["dist-tags"] = object{"latest": version}
	r.listings[name]["versions"].(object)[version] = object{"dependencies": dependencies, "dist": object{"integrity": integrity}}
	return release{Tarball{name, version, integrity}, dependencies}
}

func (r *npmRegistry) build(name, version string) (*Package, error) {
	return Known(r.t.Context(), name, Options{Version: version, Arch: "arm64"})
}

// wantFiles builds an agent and compares the content of files. An empty one must be missing.
func (r *npmRegistry) wantFiles(name, version string, files map[string]string) {
	r.t.Helper()
	p, err := r.build(name, version)
	must(r.t, err)
	dir, _ := unpack(r.t, p)
	for file, want := range files {
		if got, _ := os.ReadFile(filepath.Join(dir, file)); string(got) != want {
			r.t.Errorf("%s %s: %s contains %q, want %q", name, version, file, got, want)
		}
	}
}

func TestDownloadIsVerifiedAndCached(t *testing.T) {
	r := newRegistry(t)
	cached := func() []string {
		files, _ := filepath.Glob(r.cache + "/paddock/npm/*")
		return files
	}
	_, err := r.build("opencode", "")
	wantError(t, err, fault.AgentDownloadFailed, "status 404")
	pin := r.publish("opencode-linux-arm64", "99.0.0", nil, "bin/opencode")
	pins = append(pins, pin)
	r.publish(pin.Name, pin.Version, nil, "bin/opencode", "added")
	for _, version := range []string{"", pin.Version} { // the registry's checksum does not replace the pin
		_, err = r.build("opencode", version)
		wantError(t, err, fault.AgentDownloadFailed, "is expected")
	}
	if len(cached()) > 0 {
		t.Errorf("failed downloads left %v", cached())
	}

	r.publish(pin.Name, pin.Version, nil, "bin/opencode")
	for round, want := range []int32{4, 4, 5} {
		if round == 2 {
			must(t, os.WriteFile(cached()[0], []byte("damaged"), 0o600))
		}
		r.wantFiles("opencode", "", map[string]string{"bin/opencode": "99.0.0", "licenses/rg/LICENSE": "99.0.0"})
		if r.downloads.Load() != want {
			t.Errorf("round %d: %d downloads, want %d", round, r.downloads.Load(), want)
		}
	}
}

func TestOtherVersions(t *testing.T) {
	r := newRegistry(t)
	const adapter, native = "@agentclientprotocol/codex-acp", "vendor/aarch64-unknown-linux-musl/"
	r.publish(adapter, "9.0.0", nil, adapterEntry)
	r.publish(adapter, "4.0.0", map[string]string{"@openai/codex": "0.1.0"}, "main.js")
	r.publish(adapter, "3.0.0", map[string]string{"@openai/codex": "0.1.0"}, adapterEntry)
	r.publish(adapter, "3.1.0", map[string]string{"@openai/codex": "^0.2.0"}, adapterEntry, "dist/index.js.map", "../bin/rg")
	for _, version := range []string{"0.1.0", "0.2.9", "0.2.10", "0.2.11-alpha", "0.3.0"} {
		r.publish("@openai/codex", version, nil)
		r.publish("@openai/codex", version+"-linux-arm64", nil, native+"bin/codex", native+"codex-resources/voice/x")
	}
	r.wantFiles("codex", "v3.0.0", map[string]string{"agent/dist/index.js": "3.0.0", codexPath: "0.1.0-linux-arm64"})
	r.wantFiles("codex", Latest, map[string]string{
		"agent/dist/index.js": "3.1.0", codexPath: "0.2.10-linux-arm64", bunPath: "99.0.0", ripgrepPath: "99.0.0",
		"agent/dist/index.js.map": "", "codex/codex-resources/voice/x": "",
	})
	for version, want := range map[string]*fault.Code{
		"9.0.0": fault.AgentPackageInvalid, "4.0.0": fault.AgentPackageInvalid, "5.0.0": fault.NotFound,
		"3": fault.InvalidInput, "^3.0.0": fault.InvalidInput, "../3.0.0": fault.InvalidInput, "v": fault.InvalidInput,
	} {
		_, err := r.build("codex", version)
		wantError(t, err, want, "version")
	}
}

func TestDependenciesAreInstalled(t *testing.T) {
	r := newRegistry(t)
	const adapter, sdk, modules = "@agentclientprotocol/claude-agent-acp", "@anthropic-ai/claude-agent-sdk", "agent/node_modules/"
	r.publish(adapter, "1.0.0", map[string]string{sdk: "^1.0.0", "a": "1.0.0", "b": "1.0.0"}, adapterEntry)
	r.publish(sdk, "1.2.0", map[string]string{"a": "^2.0.0", "b": "*"}, "x")
	r.publish(sdk+"-linux-arm64", "1.2.0", nil, "claude")
	r.publish("a", "1.0.0", map[string]string{"b": "1.0.0"}, "x")
	r.publish("a", "2.0.0", nil, "x")
	r.publish("b", "1.0.0", map[string]string{"a": "1.0.0"}, "x")
	r.wantFiles("claude", Latest, map[string]string{
		modules + "a/x": "1.0.0", modules + sdk + "/node_modules/a/x": "2.0.0", modules + sdk + "/node_modules/b/x": "", modules + sdk + "-linux-arm64/claude": "1.2.0",
	})
	r.publish(adapter, "2.0.0", map[string]string{"../a": "1.0.0"}, adapterEntry)
	_, err := r.build("claude", Latest)
	wantError(t, err, fault.AgentDownloadFailed, "not the name of an npm package")
}

func TestEveryPinIsUsed(t *testing.T) {
	useNPMRC(t, "registry=none")
	used := map[Tarball]bool{}
	for _, name := range Names() {
		for _, arch := range []string{"amd64", "arm64"} {
			tarballs, err := Tarballs(t.Context(), name, Options{Arch: arch})
			must(t, err)
			for _, tarball := range tarballs {
				used[tarball] = true
			}
		}
	}
	for _, pin := range pins { // Codex's main package only supplies the version of its builds
		if !sha512Sum.MatchString(pin.Integrity) || !used[pin.Tarball] && pin.Name != "@openai/codex" {
			t.Errorf("the pin of %s %s is unused or invalid", pin.Name, pin.Version)
		}
	}
}

func TestGeminiUsesItsOwnAPI(t *testing.T) {
	m := known["gemini"].manifest
	params := agentpkg.Params{ModelURL: "http://localhost", Model: nodelink.Model{Protocol: agentpkg.OpenAI, API: "chat"}}
	_, err := m.Launch(params)
	wantError(t, err, fault.AgentStartFailed, "protocol gemini")
	params.Model.AlsoGemini = true
	launch, err := m.Launch(params)
	if must(t, err); !slices.Contains(launch.Env, "PADDOCK_MODEL_API=gemini") {
		t.Errorf("environment %q", launch.Env)
	}
}
