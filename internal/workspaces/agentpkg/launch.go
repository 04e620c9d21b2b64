package agentpkg

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// PlaceholderKey is the model key that agents get. The controller replaces it outside the sandbox.
const PlaceholderKey = "paddock-placeholder-key"

const defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Params describes one session of an agent.
//
// Templates may use {{agent_dir}}, {{model_url}}, {{model_id}}, {{model_key}}, {{model_context_size}},
// {{model_output_limit}} and {{model_inputs}}, which is a JSON list. With the suffix
// "|escape", as in {{model_id|escape}}, the value is escaped for a double-quoted string of JSON
// or TOML. All other text is literal.
type Params struct {
	Dir  string // the unpacked package
	Home string
	Path string // the sandbox's PATH

	ModelURL string // without /v1; empty if the session has no model
	Model    nodelink.Model
}

// Launch holds the command, environment and files with which an agent starts.
type Launch struct {
	Path  string
	Args  []string          // with the program's name first
	Env   []string          // NAME=VALUE, sorted
	Files map[string]string // to write first, by their path in the home directory
}

// Launch resolves the agent's command and fills in its templates.
func (m *Manifest) Launch(p Params) (*Launch, error) {
	if p.Model.AlsoGemini && slices.Contains(m.Protocols, Gemini) && !slices.Contains(m.Protocols, p.Model.Protocol) {
		p.Model.Protocol, p.Model.API = Gemini, "gemini"
	}
	if speaks := strings.Join(m.Protocols, " or "); speaks != "" && p.ModelURL == "" {
		return nil, fault.New(fault.AgentStartFailed, "the agent needs a model of protocol %s, but the run has no model", speaks)
	} else if speaks != "" && !slices.Contains(m.Protocols, p.Model.Protocol) {
		return nil, fault.New(fault.AgentStartFailed, "the agent needs a model of protocol %s, but the run's model has protocol %q", speaks, p.Model.Protocol)
	}
	env := map[string]string{
		"HOME": p.Home,
		// The package comes last, so that it cannot hide the tools that a repository expects.
		"PATH":              cmp.Or(p.Path, defaultPath) + ":" + filepath.Join(p.Dir, "bin"),
		"PADDOCK_AGENT_DIR": p.Dir,
	}
	if p.ModelURL != "" {
		env["PADDOCK_MODEL_URL"], env["PADDOCK_MODEL_ID"] = p.ModelURL, p.Model.ID
		env["PADDOCK_MODEL_PROTOCOL"], env["PADDOCK_MODEL_KEY"] = p.Model.Protocol, PlaceholderKey
		if p.Model.API != "" {
			env["PADDOCK_MODEL_API"] = p.Model.API
		}
	}
	fill := p.replacer()
	launch := &Launch{Files: map[string]string{}}
	for _, settings := range []Settings{m.Settings, m.ByProtocol[p.Model.Protocol], m.ByAPI[p.Model.API], m.ByAPI[p.Model.API+"/"+p.Model.Provider]} {
		for name, value := range settings.Env {
			env[name] = fill.Replace(value)
		}
		for name, content := range settings.Files {
			launch.Files[name] = fill.Replace(content)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(env)) {
		launch.Env = append(launch.Env, name+"="+env[name])
	}
	var err error
	if launch.Path, err = findCommand(fill.Replace(m.Command), p.Dir, env["PATH"]); err != nil {
		return nil, err
	}
	launch.Args = []string{launch.Path}
	for _, arg := range m.Args {
		launch.Args = append(launch.Args, fill.Replace(arg))
	}
	return launch, nil
}

func findCommand(command, dir, path string) (string, error) {
	dirs := []string{dir}
	if filepath.IsAbs(command) {
		dirs = []string{"/"}
	} else if !strings.Contains(command, "/") {
		dirs = append(dirs, filepath.SplitList(path)...)
	}
	for _, dir := range dirs {
		file := filepath.Join(dir, command)
		if info, err := os.Stat(file); err == nil && filepath.IsAbs(file) && info.Mode().IsRegular() && info.Mode()&0o111 != 0 {
			return file, nil
		}
	}
	return "", fault.New(fault.AgentStartFailed, "the agent's command %q is not an executable file in its package or in the template", command)
}

func (p Params) replacer() *strings.Replacer {
	contextSize, inputs := cmp.Or(p.Model.ContextSize, nodelink.AssumedContextSize), `["text"]`
	outputLimit := cmp.Or(p.Model.OutputLimit, min(nodelink.AssumedOutputLimit, contextSize/4))
	if p.Model.ImageInput {
		inputs = `["text", "image"]`
	}
	var pairs []string
	for name, value := range map[string]string{
		"agent_dir": p.Dir, "model_url": p.ModelURL, "model_id": p.Model.ID, "model_key": PlaceholderKey,
		"model_context_size": strconv.FormatInt(contextSize, 10), "model_output_limit": strconv.FormatInt(outputLimit, 10), "model_inputs": inputs,
	} {
		pairs = append(pairs, "{{"+name+"}}", value, "{{"+name+"|escape}}", escape(value))
	}
	return strings.NewReplacer(pairs...)
}

// escape uses only the escapes that JSON and TOML share. It also escapes "{", which
// some agents expand in their configuration.
func escape(text string) string {
	var b strings.Builder
	for _, r := range text {
		if r < ' ' || r == 0x7f || r == '"' || r == '\\' || r == '{' {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// checkTemplate rejects a misspelled placeholder, which would otherwise reach the agent as text.
func checkTemplate(what, text string) error {
	if strings.ContainsRune(text, 0) {
		return invalid("%s contains a NUL byte", what)
	}
	rest := Params{}.replacer().Replace(text)
	for _, prefix := range []string{"{{model", "{{agent"} {
		if at := strings.Index(rest, prefix); at >= 0 {
			return invalid("%s has an unknown placeholder at %.30q; use {{agent_dir}}, {{model_url}}, {{model_id}}, {{model_key}}, {{model_context_size}}, {{model_output_limit}} or {{model_inputs}}", what, rest[at:])
		}
	}
	return nil
}
