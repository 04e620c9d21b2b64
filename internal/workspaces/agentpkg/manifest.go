// Package agentpkg reads and writes agent packages.
//
// A package is a tar archive, plain or compressed with Zstandard, of an agent's files and a
// manifest that says how to start the agent. Installing a package runs none of its code.
package agentpkg

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

// ManifestName is the manifest's path in a package.
const ManifestName = "paddock-agent.json"

// Format is the version of the package format.
const Format = 1

// Limits of a package.
const (
	MaxSize     = 512 << 20 // bytes as stored
	maxUnpacked = 2 << 30   // bytes of all files
	maxEntries  = 200_000
	maxManifest = 1 << 20
	maxPath     = 1024
)

// The protocols of models.
const (
	OpenAI    = "openai"
	Anthropic = "anthropic"
	Gemini    = "gemini"
)

// Manifest says how to start an agent. Its arguments, variables and files are templates; see [Params].
type Manifest struct {
	Format int `json:"format"`
	// Command is a file in the package, or else a program on the sandbox's PATH.
	Command string   `json:"command"`
	Args    []string `json:"args,omitempty"`
	// Protocols lists the model protocols that the agent speaks. An agent that lists none
	// runs with any model, or without one.
	Protocols []string `json:"protocols,omitempty"`
	Settings
	// ByProtocol adds to Settings for a model of that protocol.
	ByProtocol map[string]Settings `json:"byProtocol,omitempty"`
	// ByAPI adds to both for a model of that API, and then for one that matches API/PROVIDER.
	ByAPI map[string]Settings `json:"byApi,omitempty"`
	// EscapeSlash keeps the agent from taking a prompt that begins with a slash for a command.
	EscapeSlash bool `json:"escapeSlash,omitempty"`
}

// Settings configures an agent.
type Settings struct {
	Env   map[string]string `json:"env,omitempty"`
	Files map[string]string `json:"files,omitempty"` // by their path in the agent's home directory
}

func invalid(format string, args ...any) error {
	return fault.New(fault.AgentPackageInvalid, format, args...)
}

// Validate returns the first error in m.
func (m *Manifest) Validate() error {
	if m.Format != Format {
		return invalid("the package has format %d, but this version reads format %d", m.Format, Format)
	}
	if m.Command == "" || strings.ContainsRune(m.Command, 0) {
		return invalid("the agent's command %q is invalid", m.Command)
	}
	for _, arg := range m.Args {
		if err := checkTemplate("an argument", arg); err != nil {
			return err
		}
	}
	protocols := slices.Clone(m.Protocols)
	for protocol, settings := range m.ByProtocol {
		protocols = append(protocols, protocol)
		if err := settings.validate(); err != nil {
			return err
		}
	}
	for _, protocol := range protocols {
		if protocol != OpenAI && protocol != Anthropic && protocol != Gemini {
			return invalid("model protocol %q is not %s, %s or %s", protocol, OpenAI, Anthropic, Gemini)
		}
	}
	for key, settings := range m.ByAPI {
		if api, _, _ := strings.Cut(key, "/"); api != "chat" && api != "responses" && api != "messages" && api != "gemini" {
			return invalid("model API %q is not chat, responses, messages or gemini", api)
		}
		if err := settings.validate(); err != nil {
			return err
		}
	}
	return m.validate()
}

func (s Settings) validate() error {
	for name, value := range s.Env {
		if name == "" || strings.ContainsAny(name, "=\x00") {
			return invalid("%q is not the name of an environment variable", name)
		}
		if err := checkTemplate("variable "+name, value); err != nil {
			return err
		}
	}
	for name, content := range s.Files {
		if !fs.ValidPath(name) || name == "." {
			return invalid("file %q is not a relative path inside the home directory", name)
		}
		if err := checkTemplate("file "+name, content); err != nil {
			return err
		}
	}
	return nil
}

// Load reads the manifest of the package that is unpacked in dir.
func Load(dir string) (*Manifest, error) {
	f, err := os.Open(filepath.Join(dir, ManifestName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, invalid("the package has no %s", ManifestName)
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	var m Manifest
	if err := json.NewDecoder(io.LimitReader(textfile.NewReader(f), maxManifest)).Decode(&m); err != nil {
		return nil, fault.Wrap(fault.AgentPackageInvalid, err, "read %s", ManifestName)
	}
	if err := m.Validate(); err != nil {
		return nil, err
	}
	return &m, nil
}
