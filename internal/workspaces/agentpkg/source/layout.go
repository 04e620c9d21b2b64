package source

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/agentpkg"
)

// maxParts bounds the dependencies of an agent.
const maxParts = 300

// Paths in an agent package.
const (
	bunPath     = "runtime/bun"
	ripgrepPath = "bin/rg"
	shellPath   = "shell/bash"
	adapterDir  = "agent"
)

// knownAgent says how to build an agent's package from any of its versions.
type knownAgent struct {
	npm      string // the package whose version is the agent's; ARCH stands for the architecture
	add      func(l *layout, root release)
	manifest agentpkg.Manifest
	shell    string // the script at shellPath, if the agent needs one
}

var known = map[string]knownAgent{
	"claude":   {"@agentclientprotocol/claude-agent-acp", addClaude, claudeManifest(), commandShell("", claudeVariables())},
	"codex":    {"@agentclientprotocol/codex-acp", addCodex, codexManifest(), ""},
	"gemini":   {"@google/gemini-cli", addGemini, geminiManifest(), geminiShell()},
	"opencode": {"opencode-linux-ARCH", addOpenCode, openCodeManifest(), openCodeShell()},
}

// part is an npm package's share of an agent package.
type part struct {
	Tarball
	place func(file string) string // a file's path in the agent package, or "" to leave it out
}

// layout collects the contents of an agent package. It keeps its first error.
type layout struct {
	catalog  catalog
	arch     string // as npm names it
	parts    []part
	links    map[string]string // targets by path
	programs []string          // must exist, and are executable
	required []string          // must exist
	err      error
}

func (l *layout) find(in catalog, name, want string) (r release) {
	if l.err == nil {
		r, l.err = in(strings.Replace(name, "ARCH", l.arch, 1), want)
	}
	return r
}

// addProgram adds one executable, and the license files that come with it.
func (l *layout) addProgram(r release, from, to string) {
	l.programs = append(l.programs, to)
	l.parts = append(l.parts, part{r.Tarball, func(file string) string {
		switch {
		case file == from:
			return to
		case strings.HasPrefix(file, "LICENSE"):
			return path.Join("licenses", path.Base(to), file)
		}
		return ""
	}})
}

// addModule adds a JavaScript package without its type declarations and source maps.
func (l *layout) addModule(r release, dir string) {
	l.parts = append(l.parts, part{r.Tarball, func(file string) string {
		if slices.ContainsFunc([]string{".d.ts", ".d.cts", ".d.mts", ".map"}, func(end string) bool { return strings.HasSuffix(file, end) }) {
			return ""
		}
		return path.Join(dir, file)
	}})
}

// addDependencies adds what r depends on below dir. visible has the versions in the node_modules above dir.
// It returns the versions that r sees.
func (l *layout) addDependencies(r release, dir string, visible map[string]string) map[string]string {
	visible = maps.Clone(visible)
	var added []release
	for _, name := range slices.Sorted(maps.Keys(r.dependencies)) {
		if d := l.find(l.catalog, name, r.dependencies[name]); l.err == nil && visible[name] != d.Version {
			visible[name], added = d.Version, append(added, d)
		}
	}
	for _, d := range added {
		if len(l.parts) >= maxParts && l.err == nil {
			l.err = fault.New(fault.AgentPackageInvalid, "the agent depends on more than %d packages", maxParts)
		}
		l.addModule(d, path.Join(dir, "node_modules", d.Name))
		l.addDependencies(d, path.Join(dir, "node_modules", d.Name), visible)
	}
	return visible
}

// addScript adds a JavaScript agent with a runtime, so that it does not depend on the template's Node.js.
func (l *layout) addScript(root release, entry string) {
	bun := map[string]string{"x64": "@oven/bun-linux-x64-baseline", "arm64": "@oven/bun-linux-aarch64"}[l.arch]
	l.addProgram(l.find(pinned, bun, Latest), "bin/bun", bunPath)
	l.addModule(root, adapterDir)
	l.required = append(l.required, path.Join(adapterDir, entry))
}

// needs returns the version or range of a package that the agent cannot lack.
func (l *layout) needs(versions map[string]string, name string) string {
	if versions[name] == "" && l.err == nil {
		l.err = unknownLayout("it does not depend on " + name)
	}
	return versions[name]
}

func unknownLayout(why string) error {
	return &fault.Error{
		Code: fault.AgentPackageInvalid, Message: "this version of the agent is packaged in an unknown way: " + why,
		Remedy: "choose another --version, or install it yourself and add it with --dir",
	}
}

func addOpenCode(l *layout, root release) { l.addProgram(root, "bin/opencode", "bin/opencode") }

func addClaude(l *layout, root release) {
	const sdk = "@anthropic-ai/claude-agent-sdk"
	l.addScript(root, adapterEntry)
	native := l.find(l.catalog, sdk+"-linux-ARCH", l.needs(l.addDependencies(root, adapterDir, map[string]string{}), sdk))
	dir := path.Join(adapterDir, "node_modules", native.Name)
	l.addModule(native, dir)
	l.programs = append(l.programs, dir+"/claude")
}

// addCodex adds the adapter, which is one bundle, and the newest Codex that it accepts.
func addCodex(l *layout, root release) {
	const cli = "@openai/codex"
	l.addScript(root, adapterEntry)
	version := l.find(l.catalog, cli, l.needs(root.dependencies, cli)).Version
	l.programs = append(l.programs, codexPath)
	l.parts = append(l.parts, part{l.find(l.catalog, cli, version+"-linux-"+l.arch).Tarball, func(file string) string {
		if names := strings.SplitN(file, "/", 3); len(names) == 3 && names[0] == "vendor" && !strings.HasPrefix(names[2], "codex-resources/voice/") {
			return path.Join("codex", names[2])
		}
		return ""
	}})
}

func addGemini(l *layout, root release) {
	l.addScript(root, geminiEntry)
	l.addDependencies(root, adapterDir, map[string]string{})
	l.links = map[string]string{adapterDir + "/bundle/rg-linux-" + l.arch: "../../" + ripgrepPath} // it distrusts one on PATH
}
