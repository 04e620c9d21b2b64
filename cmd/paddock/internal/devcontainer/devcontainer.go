// Package devcontainer turns a repository's devcontainer.json (https://containers.dev) into a
// template build and a setup command. It reads only the files of one commit, and only those local
// variables that the user passes.
package devcontainer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/gitrepo"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/jsonc"
	"github.com/paddock-dev/paddock/internal/fault"
)

// Options say how to read a configuration.
type Options struct {
	Path     string            // of the file or its directory; empty: the standard locations
	Name     string            // of the repository
	LocalEnv map[string]string // the values of ${localEnv:NAME}
	// KeepTemplate means that the run has its own template, and Setup that it has its own command,
	// which replaces the creation commands. NoSetup also drops the variables.
	KeepTemplate bool
	Setup        string
	NoSetup      bool
}

// Config is what a run takes from a devcontainer.json.
type Config struct {
	Path     string
	Setup    string // a shell script, or empty
	Build    *Build // nil with KeepTemplate; the caller closes it
	Warnings []string
}

// reader is the state of Read.
type reader struct {
	Options
	files   gitrepo.Files
	root    jsonc.Value
	subdir  string   // of the checkout, in which commands run
	ignored []string // properties
	unset   []string // local variables
}

// used are the properties that have an effect, or that nobody expects to have one.
var used = []string{
	"$schema", "name", "image", "build", "dockerFile", "dockerfile", "context", "containerEnv", "remoteEnv", "remoteUser", "containerUser",
	"workspaceFolder", "onCreateCommand", "updateContentCommand", "postCreateCommand",
}

// Read finds and checks the configuration of a commit.
func Read(ctx context.Context, files gitrepo.Files, o Options) (*Config, error) {
	name, text, err := find(ctx, files, o.Path)
	if err != nil {
		return nil, err
	}
	f, err := jsonc.Parse(name, bytes.NewReader(text), fault.DevcontainerInvalid)
	if err != nil {
		return nil, err
	}
	o.Path, o.Name = name, cmp.Or(o.Name, "repo")
	r, c := &reader{Options: o, files: files, root: f.Root}, &Config{Path: name}
	if compose := r.root.Get("dockerComposeFile"); compose.IsSet() && !o.KeepTemplate {
		err := compose.Errorf("Docker Compose is not supported")
		err.Code = fault.DevcontainerUnsupported
		return nil, err
	}
	for _, v := range r.root.Members() {
		if !slices.Contains(used, v.Key) {
			r.ignore(v)
		}
	}
	r.readFolder()
	if c.Setup = r.script(); c.Setup != "" && o.Setup == "" {
		if _, err := files.ReadFile(ctx, ".paddock/setup.sh", jsonc.MaxSize); err == nil {
			c.Warnings = append(c.Warnings, name+" replaces .paddock/setup.sh; to run that instead of its commands, pass --setup 'bash -e .paddock/setup.sh'")
		}
	}
	if err := f.Err(); err != nil {
		return nil, err
	}
	if !o.KeepTemplate {
		source := r.readSource()
		if err := f.Err(); err != nil {
			return nil, err
		}
		if c.Build, err = r.build(ctx, source); err != nil {
			return nil, err
		}
		c.Warnings = append(c.Warnings, c.Build.Context.Warnings...)
	}
	c.Warnings = append(r.warnings(), c.Warnings...)
	return c, nil
}

func (r *reader) warnings() (warnings []string) {
	if len(r.ignored) > 0 {
		warnings = append(warnings, fmt.Sprintf("%s: ignored: %s", r.Path, fault.Clip(strings.Join(r.ignored, ", "), 2000)))
	}
	if slices.Sort(r.unset); len(r.unset) > 0 {
		warnings = append(warnings, fmt.Sprintf("%s: these local variables count as unset: %s; pass one that is no secret with --devcontainer-env NAME",
			r.Path, fault.Clip(strings.Join(slices.Compact(r.unset), ", "), 2000)))
	}
	return warnings
}

// ignore adds a property to the warning. Features are named, because their tools will be missing.
func (r *reader) ignore(v jsonc.Value) {
	if v.IsEmpty() {
		return
	}
	name := v.Path()
	if name == "features" && v.IsObject() {
		var features []string
		for _, feature := range v.Members() {
			features = append(features, path.Base(feature.Key))
		}
		name += " (" + strings.Join(features, ", ") + ")"
	}
	r.ignored = append(r.ignored, name)
}

// find returns the configuration that the user names, or else the first in the specification's order.
func find(ctx context.Context, files gitrepo.Files, given string) (name string, text []byte, err error) {
	names := []string{".devcontainer/devcontainer.json", ".devcontainer.json"}
	if given != "" {
		given = path.Clean(filepath.ToSlash(given))
		names = []string{given, path.Join(given, "devcontainer.json"), path.Join(given, names[0]), path.Join(given, names[1])}
	}
	for _, name = range names {
		if text, err = files.ReadFile(ctx, name, jsonc.MaxSize); err == nil {
			return name, text, nil
		} else if !errors.Is(err, fs.ErrNotExist) {
			return "", nil, fault.Wrap(fault.DevcontainerInvalid, err, "read %s", name)
		}
	}
	if given != "" {
		return "", nil, fault.New(fault.DevcontainerNotFound, "the run's commit has no configuration at %s", given)
	}
	entries, err := files.List(ctx, ".devcontainer")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", nil, fault.Wrap(fault.DevcontainerInvalid, err, "read .devcontainer")
	}
	var found []string
	for _, e := range entries {
		if ok, _ := path.Match("*/devcontainer.json", e.Name); ok { // the pattern is valid
			found = append(found, ".devcontainer/"+e.Name)
		}
	}
	switch len(found) {
	case 0:
		return "", nil, fault.New(fault.DevcontainerNotFound, "the run's commit has no %s, %s or .devcontainer/*/devcontainer.json", names[0], names[1])
	case 1:
		return find(ctx, files, found[0])
	}
	return "", nil, &fault.Error{
		Code: fault.InvalidInput, Message: "the repository has several dev containers: " + fault.Clip(strings.Join(found, ", "), 2000),
		Remedy: "choose one with --devcontainer=PATH",
	}
}
