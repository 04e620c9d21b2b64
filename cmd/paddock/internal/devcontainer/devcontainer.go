// Package devcontainer turns a repository's devcontainer.json (https://containers.dev) into a
// template, a setup command and a start command. It reads only the files of one commit, the features
// that those name, and the local variables that the user passes.
package devcontainer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/gitrepo"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/jsonc"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/templates/template"
	"github.com/paddock-dev/paddock/internal/workspaces/gitsource"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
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
	Network      *client.NetworkConfig // of builds
}

// Templates finds and builds templates. All results have their Image, if the server knows that.
type Templates interface {
	Get(ctx context.Context, alias string) (client.Template, error)
	// Reuse returns the template of an earlier build, unless it has to be built.
	Reuse(ctx context.Context, alias string) (_ client.Template, found bool, _ error)
	Build(ctx context.Context, alias string, b *Build) (client.Template, error)
}

// Config is a checked devcontainer.json. The caller closes it.
type Config struct {
	*reader
	build *Build // nil with KeepTemplate, or if the file names no image
	alias string
}

// Environment is what a run takes from a dev container.
type Environment struct {
	Template string // empty: the run's own, or the default
	Setup    string // a shell script, or empty
	Start    string // likewise; its failure is only a warning
}

// reader is the state of a Config.
type reader struct {
	Options
	files  gitrepo.Files
	tree   *gitrepo.Tree // the build's context, if there is a Dockerfile
	root   jsonc.Value
	subdir string // of the checkout, in which commands run

	features        []request
	order           []string // see installOrder
	ownSetup        string   // the setup command without what the image adds
	repositorySetup *string  // the text of setupScript, if it would run without the file

	expanded int             // bytes that references have added
	ignored  []string        // properties
	unset    map[string]bool // local variables
	warnings []string
	reported int // of the warnings
}

// maxWarnings bounds what a hostile file, image or feature can print.
const maxWarnings = 100

// used are the properties that have an effect, or that nobody expects to have one.
var used = []string{
	"$schema", "name", "image", "build", "dockerFile", "dockerfile", "context", "containerEnv", "remoteEnv", "remoteUser", "containerUser",
	"workspaceFolder", "onCreateCommand", "updateContentCommand", "postCreateCommand", "postStartCommand", "features", "overrideFeatureInstallOrder",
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
	r := &reader{Options: o, files: files, root: f.Root, unset: map[string]bool{}}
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
	r.readCommands(ctx)
	var s recipe
	if !o.KeepTemplate {
		s = r.readRecipe()
	}
	if r.expanded > maxExpanded {
		r.root.Failf("its references expand to more than %d MiB", maxExpanded>>20)
	}
	if err := f.Err(); err != nil {
		return nil, err
	}
	c := &Config{reader: r}
	if s.image != "" || s.dockerfile.IsSet() {
		if err := c.readBuild(ctx, s); err != nil {
			c.Close()
			return nil, err
		}
	}
	r.readFeatures()
	r.summarize()
	return c, nil
}

// readCommands checks the variables and commands, before anything is built.
func (r *reader) readCommands(ctx context.Context) {
	if !r.NoSetup && r.Setup == "" { // it decides how the creation commands run
		r.root.Get("remoteUser").Text()
		r.root.Get("containerUser").Text()
	}
	user := r.account(image{})
	if r.ownSetup = r.script(user, nil, ""); len(r.ownSetup) > maxScript && r.ownSetup != r.Setup {
		r.root.Failf("the variables and commands exceed %d KiB; move the commands to a script", maxScript>>10)
	}
	r.start(user, nil, false)
	if text, err := r.files.ReadFile(ctx, setupScript, jsonc.MaxSize); err == nil && r.Setup == "" {
		if r.repositorySetup = new(string(text)); r.ownSetup != "" {
			r.warn(r.Path + " replaces " + setupScript + "; to run that instead of its commands, pass --setup 'bash -e " + setupScript + "'")
		}
	}
}

func (c *Config) readBuild(ctx context.Context, s recipe) (err error) {
	if c.build, err = c.newBuild(ctx, s); err != nil {
		return err
	}
	if c.alias, err = c.build.alias(ctx); err != nil {
		return err
	}
	for _, warning := range c.build.Context.Warnings {
		c.warn(warning)
	}
	if c.tree != nil && len(c.tree.Incomplete()) > 0 {
		c.warn("the build context lacks the content of submodules and LFS files: " + gitsource.ListPaths(c.tree.Incomplete()))
	}
	return nil
}

func (r *reader) readFeatures() {
	r.optional(r.root.Get("features"), func(v jsonc.Value) { r.features = r.requests(v) })
	r.optional(r.root.Get("overrideFeatureInstallOrder"), func(v jsonc.Value) { r.order = r.resources(v) })
	if r.KeepTemplate {
		r.skipFeatures("--template replaces the image")
	}
}

// skipFeatures names the features, because their tools will be missing.
func (r *reader) skipFeatures(cause string) {
	var names []string
	for _, f := range r.features {
		names = append(names, path.Base(f.ID))
	}
	if r.features = nil; len(names) > 0 {
		r.warnf("the features are not installed, because %s: %s", cause, strings.Join(names, ", "))
	}
}

// Close releases the build's context.
func (c *Config) Close() {
	if c.tree != nil {
		c.tree.Close()
	}
}

// Prepare builds or finds the template, and returns the run's settings.
func (c *Config) Prepare(ctx context.Context, templates Templates) (env Environment, _ error) {
	base, err := c.base(ctx, templates)
	if err != nil {
		return env, err
	}
	if c.build != nil && base.Image == nil {
		c.warnf("an earlier release built the template, so the user and the commands of the image and its features are ignored; after the upgrade, pass --devcontainer-rebuild")
	}
	t := base
	if base.TemplateID != "" {
		if t, err = c.extend(ctx, templates, base, c.imageOf(base)); err != nil {
			return env, err
		}
	}
	im := c.imageOf(t)
	c.warnOfImage(im)
	env.Setup, env.Start = c.scripts(im)
	if c.build != nil || t.TemplateID != base.TemplateID {
		env.Template = t.Alias
	}
	return env, nil
}

// base returns the template of the file's image, or none if the run needs no build.
func (c *Config) base(ctx context.Context, templates Templates) (t client.Template, err error) {
	if c.build != nil {
		var found bool
		if t, found, err = templates.Reuse(ctx, c.alias); found || err != nil {
			return t, err
		}
		return templates.Build(ctx, c.alias, c.build)
	}
	if len(c.features) == 0 {
		return t, nil
	}
	if t, err = templates.Get(ctx, template.StarterBase); errors.Is(err, fault.TemplateNotFound) {
		return t, fault.New(fault.TemplateNotFound, "%s has features but no image, and the template %s is missing (see `paddock tpl starter`)", c.Path, template.StarterBase)
	}
	return t, err
}

// imageOf describes a template. The default image has the agent's user, not root.
func (c *Config) imageOf(t client.Template) image {
	im := readImage(t)
	if c.build == nil && !c.KeepTemplate {
		im.defaultUser = strconv.Itoa(nodelink.AgentUID)
	}
	return im
}

// Warnings returns the warnings since its last call.
func (c *Config) Warnings() []string {
	list := c.warnings[c.reported:]
	c.reported = len(c.warnings)
	return list
}

func (r *reader) warn(text string) {
	if text = fault.Clip(text, 2200); len(r.warnings) < maxWarnings && !slices.Contains(r.warnings, text) {
		r.warnings = append(r.warnings, text)
	}
}

func (r *reader) warnf(format string, args ...any) {
	r.warn(r.Path + ": " + strings.TrimPrefix(fmt.Sprintf(format, args...), r.Path+": "))
}

// summarize warns of the ignored properties and the unset variables so far.
func (r *reader) summarize() {
	if len(r.ignored) > 0 {
		r.warnf("ignored: %s", strings.Join(r.ignored, ", "))
	}
	if len(r.unset) > 0 {
		r.warnf("these local variables count as unset: %s; pass one that is no secret with --devcontainer-env NAME",
			fault.Clip(strings.Join(slices.Sorted(maps.Keys(r.unset)), ", "), 2000))
	}
}

// ignore adds a property to the summary.
func (r *reader) ignore(v jsonc.Value) {
	if !v.IsEmpty() && len(r.ignored) < maxWarnings {
		r.ignored = append(r.ignored, v.Path())
	}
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
	found, err := findInFolders(ctx, files)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", nil, fault.Wrap(fault.DevcontainerInvalid, err, "read .devcontainer")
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

// findInFolders returns the paths that match .devcontainer/*/devcontainer.json.
func findInFolders(ctx context.Context, files gitrepo.Files) (found []string, _ error) {
	tree, err := files.Tree(ctx, ".devcontainer")
	if err != nil {
		return nil, err
	}
	defer tree.Close()
	folders, err := tree.List(".")
	for _, folder := range folders {
		if mode, _, _, err := tree.Stat(folder+"/devcontainer.json", false); err == nil && !mode.IsDir() {
			found = append(found, ".devcontainer/"+folder+"/devcontainer.json")
		}
	}
	return found, err
}
