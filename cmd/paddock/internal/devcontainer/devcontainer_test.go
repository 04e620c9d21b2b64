package devcontainer

import (
	"bytes"
	"cmp"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/gitrepo"
	"github.com/paddock-dev/paddock/internal/fault"
)

const standard = ".devcontainer/devcontainer.json"

// files are contents by name. One that begins with "-> " is a link.
type files map[string]string

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// read commits files and reads their configuration.
func read(t *testing.T, all files, o Options) (*Config, error) {
	t.Helper()
	return readRepo(t, commit(t, all), o)
}

func shell(t *testing.T, dir, script string) {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null",
		"GIT_AUTHOR_NAME=a", "GIT_AUTHOR_EMAIL=a@example.test", "GIT_COMMITTER_NAME=a", "GIT_COMMITTER_EMAIL=a@example.test")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

func commit(t *testing.T, all files) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for name, text := range all {
		name = filepath.Join(dir, name)
		check(t, os.MkdirAll(filepath.Dir(name), 0o755))
		if target, ok := strings.CutPrefix(text, "-> "); ok {
			check(t, os.Symlink(target, name))
		} else {
			check(t, os.WriteFile(name, []byte(text), 0o644))
		}
	}
	shell(t, dir, "git init -q; git add -A; git commit -qm a")
	return dir
}

func readRepo(t *testing.T, dir string, o Options) (*Config, error) {
	t.Helper()
	repo, err := gitrepo.Open(t.Context(), dir)
	check(t, err)
	source, err := repo.Source(t.Context(), "")
	check(t, err)
	c, err := Read(t.Context(), source.Files(), o)
	if err == nil {
		t.Cleanup(c.Close)
	}
	return c, err
}

func TestLocations(t *testing.T) {
	const image = `{"image": "debian"}`
	for _, c := range []struct {
		files       files
		given, want string
	}{
		{files{standard: image, ".devcontainer.json": "x", ".devcontainer/a/devcontainer.json": "x"}, "", standard},
		{files{".devcontainer.json": image, ".devcontainer/a/devcontainer.json": "x"}, "", ".devcontainer.json"},
		{files{".devcontainer/a b/devcontainer.json": image}, "", ".devcontainer/a b/devcontainer.json"},
		{files{standard: "x", ".devcontainer/a/devcontainer.json": image}, "./.devcontainer/a/", ".devcontainer/a/devcontainer.json"},
		{files{".devcontainer": "-> tools", "tools/devcontainer.json": image}, "", standard},
		{files{standard: "\xff\xfe" + strings.Join(strings.Split(image+"\r\n//", ""), "\x00") + "\x00"}, "", standard},
	} {
		got, err := read(t, c.files, Options{Path: c.given})
		if err != nil || got.Path != c.want || !strings.HasPrefix(got.build.Spec.Dockerfile, "FROM docker://debian\n") || got.ownSetup != "" || len(got.Warnings()) > 0 {
			t.Errorf("%q: got %+v, %v", c.files, got, err)
		}
	}
}

func TestErrors(t *testing.T) {
	outside := t.TempDir()
	check(t, os.WriteFile(filepath.Join(outside, "file"), []byte("FROM debian\n"), 0o644))
	build := func(properties string, more ...string) files {
		all := files{standard: `{"build": {` + properties + `}}`, ".devcontainer/Dockerfile": "FROM debian\nCOPY data/file /\n"}
		for i := 0; i < len(more); i += 2 {
			all[".devcontainer/"+more[i]] = more[i+1]
		}
		return all
	}
	const plain = `"dockerfile": "Dockerfile"`
	for _, c := range []struct {
		files files
		want  string
		code  *fault.Code
	}{
		{files{"a": ""}, "has no .devcontainer/devcontainer.json", fault.DevcontainerNotFound},
		{files{".devcontainer/a/devcontainer.json": "", ".devcontainer/b/devcontainer.json": ""}, "several dev containers", fault.InvalidInput},
		{files{standard: `{"dockerComposeFile": "c.yml"}`}, "line 1, column 23", fault.DevcontainerUnsupported},
		{files{standard: ""}, "is empty", nil},
		{files{standard: "[]"}, "one JSON object", nil},
		{files{standard: strings.Repeat("[", 200<<10)}, "column 10001: values are nested", nil},
		{files{standard: `{"image": "a", "workspaceFolder": "/workspaces/` + strings.Repeat("a", 1<<17) + `", "build": {"dockerfile": "` + strings.Repeat("${devcontainerId}", 7000) + `"}}`}, "expand to more than", nil},
		{files{standard: "{\n\"image\": \"a\"\n\"name\": 1}"}, "line 3, column 1", nil},
		{files{standard: `{"name": "é", "image": 1}`}, "line 1, column 24: image: must be a string", nil},
		{files{standard: `{"image": "a", "remoteUser": ["a"]}`}, "remoteUser: must be a string", nil},
		{files{standard: `{"image": "a\nRUN b"}`}, "not the name of an image", nil},
		{files{standard: `{"build": {"context": "."}}`}, `"dockerfile" is missing`, nil},
		{files{standard: `{"image": "a", "postCreateCommand": {"a": {}}}`}, "postCreateCommand.a: must be a string", nil},
		{files{standard: `{"image": "a", "postCreateCommand": "` + strings.Repeat("a", maxScript) + `"}`}, "exceed 16 KiB", nil},
		{files{standard: "-> " + outside + "/file"}, "out of the repository", nil},
		{build(`"dockerfile": "Other"`), "build.dockerfile: the run's commit has no .devcontainer/Other", nil},
		{build(`"dockerfile": "` + outside + `/file"`), "out of the repository", nil},
		{build(`"dockerfile": "link"`, "link", "-> "+outside+"/file"), "out of the repository", nil},
		{build(plain + `, "context": "../.."`), "build.context: ..: it leads out", nil},
		{build(plain+`, "context": "link"`, "link", "-> "+outside), "out of the repository", nil},
		{build(plain, "data", "-> "+outside), "leads out of the build context", nil},
		{build(plain, "data/file", "a", ".dockerignore", "data\n"), "excluded by .dockerignore", nil},
		{build(plain), `"data/file" is not in the build context`, nil},
		{build(plain + `, "target": "other"`), "other", fault.InvalidInput},
		{build(plain, "Dockerfile", "FROM a\nCOPPY b c"), ".devcontainer/Dockerfile: line 2: unknown instruction", fault.InvalidInput},
	} {
		if _, err := read(t, c.files, Options{}); !errors.Is(err, cmp.Or(c.code, fault.DevcontainerInvalid)) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.100q: got %v, want %q", c.files, err, c.want)
		}
	}
}

func TestAliasDependsOnInputsOfBuild(t *testing.T) {
	alias := func(name, text string) string {
		all := files{
			standard:                   `{"dockerFile": "Dockerfile", "context": "${localWorkspaceFolder}", "build": {"args": {"A": 1}}}`,
			".devcontainer/Dockerfile": "FROM debian\nCOPY *.lock link /\n", "a.lock": "locked", "link": "-> sub/target", "sub/target": "linked", "code": "unused",
		}
		all[name] = text
		c, err := read(t, all, Options{})
		check(t, err)
		var archive bytes.Buffer
		for _, a := range c.build.Context.Archives() {
			_, err := a.Write(t.Context(), &archive)
			check(t, err)
		}
		if strings.Contains(archive.String(), "unused") {
			t.Error("the context has a file that the build does not read")
		}
		return c.alias
	}
	base := alias("code", "unused")
	for name, text := range map[string]string{
		"code": "changed", "a.lock": "changed", "b.lock": "", "sub/target": "changed", ".devcontainer/Dockerfile": "FROM ubuntu\nCOPY *.lock link /\n",
		standard: `{"dockerFile": "Dockerfile", "context": "..", "build": {"args": {"A": 2}}}`,
	} {
		if same := alias(name, text) == base; same != (name == "code") {
			t.Errorf("after a change of %s, the alias is the same: %t", name, same)
		}
	}
}

// The objects of the ignored file and directory are missing, so reading either would fail the test.
func TestIgnoredFilesAreNotRead(t *testing.T) {
	dir := commit(t, files{
		standard: `{"build": {"dockerfile": "Dockerfile", "context": ".."}}`, ".devcontainer/Dockerfile": "FROM a\nCOPY . /\n", ".dockerignore": "data\n*.bin\n",
		"big.bin": "ignored", "data/file": "ignored too", "lfs": "version https://git-lfs.github.com/spec/v1\noid sha256:" + strings.Repeat("a", 64) + "\nsize 1\n",
	})
	shell(t, dir, `mkdir module; git update-index --add --cacheinfo 160000,$(git rev-parse HEAD),module; git commit -qm b
		for id in $(git rev-parse HEAD:big.bin HEAD:data); do rm -f .git/objects/$(echo $id | sed 's,..,&/,'); done`)
	t.Setenv("TMPDIR", filepath.Join(dir, "missing"))
	c, err := readRepo(t, dir, Options{})
	check(t, err)
	if got := strings.Join(c.Warnings(), "\n"); c.build.Context.Bytes > 1000 || !strings.Contains(got, "lfs") || !strings.Contains(got, "module") {
		t.Errorf("got %d bytes, and the warnings %q", c.build.Context.Bytes, got)
	}
}

// runScript runs a setup command. It returns its output and the agent's variables.
func runScript(t *testing.T, script string) (output string, err error) {
	t.Helper()
	dir := t.TempDir()
	check(t, os.WriteFile(filepath.Join(dir, "env"), nil, 0o644))
	check(t, os.WriteFile(filepath.Join(dir, "sudo"), []byte("#!/bin/sh\n"), 0o755)) // the link to the checkout needs root
	cmd := exec.Command("sh", "-e", "-c", script+"\ncat \"$PADDOCK_ENV\"")
	cmd.Dir, cmd.Env = dir, []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "PADDOCK_ENV=" + dir + "/env", "IMAGE=a  b", "HOME=" + dir}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestScript(t *testing.T) {
	t.Setenv("PRIVATE", "hunter2")
	all := files{standard: `{
		"image": "debian", "remoteUser": "vscode", "postAttachCommand": "sleep 100", "mounts": [], "build": {"cacheFrom": "a"},
		"containerEnv": {"A": "'$(id)' \"\\", "UID": 5, "a.b": "c", "N": 1},
		"remoteEnv": {"N": "2", "B": "${containerEnv:N}|${containerEnv:IMAGE}|${containerEnv:NONE:$x'\"y}|${localEnv:PRIVATE}|${env:GIVEN}", "C": null},
		"postCreateCommand": {"z": "echo ${N} ${localWorkspaceFolderBasename}; exit", "a": ["printf", "[%s]\n", "$N; b", ""]},
		"updateContentCommand": "", "onCreateCommand": "echo first # comment"
	}`}
	o := Options{Name: "site", LocalEnv: map[string]string{"GIVEN": "it's"}}
	c, err := read(t, all, o)
	check(t, err)
	const variables = "A='$(id)' \"\\\nN=1\nN=2\nB=1|a  b|$x'\"y||it's\n"
	const commands = "Running onCreateCommand\nfirst\nRunning postCreateCommand.z\n2 site\nRunning postCreateCommand.a\n[$N; b]\n[]\n"
	if out, err := runScript(t, c.ownSetup); err != nil || out != commands+variables {
		t.Errorf("got %q, %v from:\n%s", out, err, c.ownSetup)
	}
	if got := strings.Join(c.Warnings(), "\n"); !strings.Contains(got, "ignored: postAttachCommand, containerEnv.UID, containerEnv.a.b, build.cacheFrom\n") || !strings.Contains(got, "unset: PRIVATE;") {
		t.Errorf("warnings: %s", got)
	}

	o.Setup, o.KeepTemplate = "echo own", true
	c, err = read(t, all, o)
	check(t, err)
	if out, err := runScript(t, c.ownSetup); err != nil || out != "own\n"+variables || c.build != nil {
		t.Errorf("with flags: got %q, %v, %+v", out, err, c.build)
	}

	c, err = read(t, files{standard: `{"image": "a", "remoteUser": "a", "onCreateCommand": "false && true", "postCreateCommand": "echo later"}`}, Options{})
	check(t, err)
	if out, err := runScript(t, c.ownSetup); err == nil || strings.Contains(out, "later") {
		t.Errorf("a failed command did not end the setup: %q", out)
	}
}
