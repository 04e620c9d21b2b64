package agentpkg_test

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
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

func manifest() *agentpkg.Manifest {
	return &agentpkg.Manifest{Format: agentpkg.Format, Command: "run"}
}

func TestRoundTrip(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	must(t,
		os.MkdirAll(from+"/lib/empty", 0o700), os.MkdirAll(from+"/.git", 0o700),
		os.WriteFile(from+"/lib/main", []byte("code"), 0o700), os.WriteFile(from+"/data", nil, 0o600), os.Symlink("lib/main", from+"/run"),
	)
	var first, second bytes.Buffer
	must(t, agentpkg.Pack(&first, from, manifest()), os.Chtimes(from+"/data", time.Time{}, time.Unix(1, 0)), agentpkg.Pack(&second, from, manifest()))
	if !bytes.Equal(first.Bytes(), second.Bytes()) {
		t.Error("a file's time changed the package")
	}

	defer syscall.Umask(syscall.Umask(0o077))
	got, err := agentpkg.Unpack(&first, to)
	if must(t, err); !reflect.DeepEqual(got, manifest()) {
		t.Errorf("manifest %+v", got)
	}
	for name, want := range map[string]os.FileMode{".": 0o755, "lib/empty": 0o755, "run": 0o755, "data": 0o644} {
		if info, err := os.Stat(filepath.Join(to, name)); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: %v, %v; want mode %v", name, info, err, want)
		}
	}
	if text, _ := os.ReadFile(to + "/run"); string(text) != "code" {
		t.Errorf("run contains %q", text)
	}
	if _, err := os.Stat(to + "/.git"); err == nil {
		t.Error(".git was packed")
	}
	_, err = agentpkg.Unpack(io.LimitReader(&second, int64(second.Len()/2)), t.TempDir())
	wantError(t, err, fault.AgentPackageInvalid, "unexpected EOF")
}

func TestPackRejectsWhatUnpackWould(t *testing.T) {
	for want, create := range map[string]func(path string) error{
		"outside the package": func(path string) error { return os.Symlink("../x", path) },
		"does not resolve":    func(path string) error { return os.Symlink("x", path) },
		"not a regular file":  func(path string) error { return syscall.Mkfifo(path, 0o600) },
	} {
		dir := t.TempDir()
		must(t, create(dir+"/x"))
		wantError(t, agentpkg.Pack(io.Discard, dir, manifest()), fault.AgentPackageInvalid, want)
	}
}

func TestUnpackRejectsBadEntries(t *testing.T) {
	file := func(name string) tar.Header { return tar.Header{Typeflag: tar.TypeReg, Name: name} }
	link := func(name, to string) tar.Header {
		return tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: to}
	}
	outer := t.TempDir()
	for _, c := range []struct {
		want    string
		entries []tar.Header
	}{
		{"not a path inside", []tar.Header{file("../x")}},
		{"not a path inside", []tar.Header{file(outer + "/x")}},
		{"outside the package", []tar.Header{link("a", outer)}},
		{"outside the package", []tar.Header{link("a/b", "../..")}},
		{"does not resolve", []tar.Header{link("a", "."), link("b", "a/..")}},
		{"file exists", []tar.Header{link("a", "."), link("a/b", "..")}},
		{"file exists", []tar.Header{link("a", "b"), file("a/x")}},
		{"file exists", []tar.Header{file("a"), file("./a")}},
		{"not a regular file", []tar.Header{{Typeflag: tar.TypeLink, Name: "a", Linkname: "../x"}}},
		{"exceed 2048 MiB", []tar.Header{{Typeflag: tar.TypeReg, Name: "a", Size: 3 << 30}}},
		{"more than 1024 bytes", []tar.Header{file(strings.Repeat("a/", 600) + "a")}},
		{"has no paddock-agent.json", []tar.Header{file("a")}},
		{"read paddock-agent.json", []tar.Header{file(agentpkg.ManifestName)}},
	} {
		var archive bytes.Buffer
		w := tar.NewWriter(&archive)
		for _, h := range c.entries {
			must(t, w.WriteHeader(&h))
		}
		dir := outer + "/package"
		must(t, os.Mkdir(dir, 0o700))
		_, err := agentpkg.Unpack(&archive, dir)
		wantError(t, err, fault.AgentPackageInvalid, c.want)
		must(t, os.RemoveAll(dir))
		if left, _ := os.ReadDir(outer); len(left) > 0 {
			t.Fatalf("%+v wrote %v outside the package", c.entries, left)
		}
	}
}

func TestValidate(t *testing.T) {
	for want, text := range map[string]string{
		"format 2":             `{"format":2}`,
		"command":              `{"command":""}`,
		`protocol "x"`:         `{"protocols":["x"]}`,
		`protocol "y"`:         `{"byProtocol":{"y":{}}}`,
		"environment variable": `{"env":{"A=B":""}}`,
		"home directory":       `{"byProtocol":{"openai":{"files":{"../x":""}}}}`,
		"unknown placeholder":  `{"args":["{{model_uri}}"]}`,
		"NUL":                  `{"env":{"A":"\u0000"}}`,
	} {
		m := manifest()
		must(t, json.Unmarshal([]byte(text), m))
		wantError(t, m.Validate(), fault.AgentPackageInvalid, want)
	}
}

func TestLaunch(t *testing.T) {
	dir, system := t.TempDir(), t.TempDir()
	must(t, os.WriteFile(dir+"/run", nil, 0o700), os.WriteFile(system+"/run", nil, 0o700), os.WriteFile(system+"/node", nil, 0o700))
	const model = "a\"b\\c\n\x7fé{env:X}{{model_url}}"
	params := agentpkg.Params{Dir: dir, Home: "/home/a", Path: system, ModelURL: "http://127.0.0.1:1", Model: nodelink.Model{Protocol: "openai", ID: model}}
	m := manifest()
	m.Args, m.Protocols = []string{"{{agent_dir}}/x.js", "{{.Other}} $HOME"}, []string{"openai"}
	m.Env = map[string]string{"A": "common", "ID": "{{model_id}}"}
	m.ByProtocol = map[string]agentpkg.Settings{
		"openai":    {Env: map[string]string{"A": "{{model_url}}/v1"}, Files: map[string]string{"c.json": `"{{model_id|escape}}"`}},
		"anthropic": {Env: map[string]string{"A": "other"}},
	}
	launch, err := m.Launch(params)
	must(t, m.Validate(), err)
	if want := []string{dir + "/run", dir + "/x.js", "{{.Other}} $HOME"}; !slices.Equal(launch.Args, want) {
		t.Errorf("arguments %q, want %q", launch.Args, want)
	}
	for _, want := range []string{"A=http://127.0.0.1:1/v1", "ID=" + model, "HOME=/home/a", "PADDOCK_AGENT_DIR=" + dir, "PADDOCK_MODEL_URL=http://127.0.0.1:1"} {
		if !slices.Contains(launch.Env, want) {
			t.Errorf("%q lacks %q", launch.Env, want)
		}
	}
	var decoded string
	if text := launch.Files["c.json"]; json.Unmarshal([]byte(text), &decoded) != nil || decoded != model || strings.ContainsAny(text, "{\x7f") {
		t.Errorf("the escaped model is %s", text)
	}

	m.Command = "node"
	if launch, err = m.Launch(params); err != nil || launch.Path != system+"/node" {
		t.Errorf("a command on PATH: %+v, %v", launch, err)
	}
	m.Command = "./node"
	_, err = m.Launch(params)
	wantError(t, err, fault.AgentStartFailed, "not an executable file")
	params.Model.Protocol = "anthropic"
	_, err = m.Launch(params)
	wantError(t, err, fault.AgentStartFailed, `has protocol "anthropic"`)
	_, err = m.Launch(agentpkg.Params{Dir: dir})
	wantError(t, err, fault.AgentStartFailed, "has no model")
}
