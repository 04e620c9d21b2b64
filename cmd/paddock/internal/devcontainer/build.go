package devcontainer

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/buildcontext"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/gitrepo"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/jsonc"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/input"
	"github.com/paddock-dev/paddock/internal/templates/buildplan"
	"github.com/paddock-dev/paddock/internal/workspaces/gitsource"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// noCommand ends every Dockerfile, because a dev container does not start its image's command.
const noCommand = "\nENTRYPOINT []\nCMD []\nHEALTHCHECK NONE\n"

var imageName = regexp.MustCompile(`^[\w][\w.:/@+\[\]-]*$`)

// Build is the build of a dev container's template.
type Build struct {
	Spec    client.BuildSpec // without its context
	Context *buildcontext.Context

	root *os.Root // of the context's temporary directory, if it has one
}

// Close removes the build's temporary files.
func (b *Build) Close() error {
	if b == nil || b.root == nil {
		return nil
	}
	return errors.Join(b.root.Close(), os.RemoveAll(b.root.Name()))
}

// Alias returns a template alias that depends on all inputs of the build, and on the features
// of the guest that a run expects.
func (b *Build) Alias(ctx context.Context) (string, error) {
	sum := sha256.New()
	if err := json.NewEncoder(sum).Encode([]any{nodelink.Revision, b.Spec.Dockerfile, b.Spec.Args}); err != nil {
		return "", err
	}
	for _, archive := range b.Context.Archives() {
		if _, err := archive.Write(ctx, sum); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("devcontainer-%x", sum.Sum(nil)[:12]), nil
}

// source is an image, or the properties of a build.
type source struct {
	image               string
	dockerfile, context place
	spec                client.BuildSpec
}

// place is a path in the repository, and the property that names it.
type place struct {
	jsonc.Value
	name string
}

func (p place) error(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return p.Errorf("the run's commit has no %s", p.name)
	}
	return p.Errorf("%s: %v", p.name, err)
}

func (r *reader) readSource() (s source) {
	build, image := r.root.Get("build"), r.root.Get("image")
	for _, v := range build.Members() {
		if !slices.Contains([]string{"dockerfile", "dockerFile", "context", "args", "target"}, v.Key) {
			r.ignore(v)
		}
	}
	dockerfile := firstSet(build.Get("dockerfile"), build.Get("dockerFile"), r.root.Get("dockerFile"), r.root.Get("dockerfile"))
	if !dockerfile.IsSet() {
		if s.image = r.expand(image.Text()); !image.IsSet() {
			r.root.Failf(`the file has neither "image" nor "build.dockerfile"`)
		} else if !imageName.MatchString(s.image) {
			image.Failf("%.200q is not the name of an image", s.image)
		}
		return s
	}
	r.ignore(image)
	s.dockerfile, s.context = r.locate(dockerfile), r.locate(firstSet(build.Get("context"), r.root.Get("context")))
	s.spec = client.BuildSpec{Target: r.expand(build.Get("target").Text()), Args: map[string]string{}}
	for _, arg := range build.Get("args").Members() {
		if arg.IsSet() {
			s.spec.Args[arg.Key] = r.expand(arg.Scalar())
		}
	}
	return s
}

func firstSet(values ...jsonc.Value) jsonc.Value {
	return values[max(0, slices.IndexFunc(values, jsonc.Value.IsSet))]
}

// locate resolves a path, which is relative to the configuration's directory.
func (r *reader) locate(v jsonc.Value) place {
	name := strings.ReplaceAll(r.expand(v.Text()), `\`, "/")
	if rest, ok := strings.CutPrefix(name+"/", nodelink.CheckoutDir+"/"); ok {
		name = path.Clean("./" + rest)
	} else if !path.IsAbs(name) {
		name = path.Join(path.Dir(r.Path), name)
	}
	return place{v, name}
}

func (r *reader) build(ctx context.Context, s source) (*Build, error) {
	b := &Build{Spec: s.spec, Context: &buildcontext.Context{}}
	if s.image != "" {
		b.Spec.Dockerfile = "FROM " + client.FromImagePrefix + s.image + noCommand
		if _, err := buildplan.Needs(b.Spec); err != nil {
			return nil, r.root.Get("image").Errorf("%v", err)
		}
		return b, nil
	}
	text, err := r.readText(ctx, s.dockerfile.name)
	if err != nil {
		return nil, s.dockerfile.error(err)
	}
	b.Spec.Dockerfile = string(text)
	needs, err := buildplan.Needs(b.Spec)
	if err != nil {
		if problem, ok := errors.AsType[*fault.Error](err); ok {
			problem.Message = s.dockerfile.name + ": " + problem.Message
		}
		return nil, err
	}
	if b.Spec.Dockerfile += "\n"; b.Spec.Target != "" {
		b.Spec.Dockerfile, b.Spec.Target = b.Spec.Dockerfile+"FROM "+b.Spec.Target, ""
	}
	b.Spec.Dockerfile += noCommand
	entries, err := r.files.List(ctx, s.context.name)
	if err != nil {
		return nil, s.context.error(err)
	}
	if len(needs) > 0 {
		if err := r.selectContext(ctx, b, s, needed(entries, needs), needs); err != nil {
			return nil, errors.Join(err, b.Close())
		}
	}
	return b, nil
}

func (r *reader) readText(ctx context.Context, name string) ([]byte, error) {
	data, err := r.files.ReadFile(ctx, name, buildplan.MaxDockerfile)
	if err != nil {
		return nil, err
	}
	return input.ReadAll(bytes.NewReader(data), buildplan.MaxDockerfile)
}

// selectContext copies entries to a temporary directory, and selects the build's context there.
func (r *reader) selectContext(ctx context.Context, b *Build, s source, entries []gitrepo.Entry, needs []buildplan.Need) error {
	patterns, err := r.readText(ctx, s.dockerfile.name+".dockerignore")
	if errors.Is(err, fs.ErrNotExist) {
		patterns, err = r.readText(ctx, path.Join(s.context.name, ".dockerignore"))
	}
	var ignore []string
	if err == nil {
		ignore, err = buildcontext.ParseIgnore(patterns)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fault.Wrap(fault.DevcontainerInvalid, err, "read the .dockerignore of %s", s.dockerfile.name)
	}
	dir, err := os.MkdirTemp("", "paddock-")
	if err != nil {
		return err
	}
	if b.root, err = os.OpenRoot(dir); err != nil {
		return errors.Join(err, os.Remove(dir))
	}
	incomplete, err := r.files.Extract(ctx, entries, b.root)
	if err != nil {
		return cmp.Or[error](ctx.Err(), fault.Wrap(fault.InvalidInput, err, "copy the build context %s to %s", s.context.name, dir))
	}
	if b.Context, err = buildcontext.Select(ctx, b.root, ignore, needs); errors.Is(err, fault.InvalidInput) {
		problem, _ := errors.AsType[*fault.Error](err)
		return fault.New(fault.DevcontainerInvalid, "%s, with the committed files of the context %q: %s", s.dockerfile.name, s.context.name, problem.Message)
	} else if err != nil {
		return err
	}
	if len(incomplete) > 0 {
		b.Context.Warnings = append(b.Context.Warnings, "the build context lacks the content of submodules and LFS files: "+gitsource.ListPaths(incomplete))
	}
	return nil
}

// needed returns the entries that lie on or below the build's sources. If one is a link, which may
// lead anywhere, it returns all.
func needed(entries []gitrepo.Entry, needs []buildplan.Need) []gitrepo.Entry {
	var sources [][]string
	for _, need := range needs {
		sources = append(sources, strings.FieldsFunc(path.Clean("/"+need.Path), func(r rune) bool { return r == '/' }))
	}
	var some []gitrepo.Entry
	for _, e := range entries {
		parts := strings.Split(e.Name, "/")
		if slices.ContainsFunc(sources, func(source []string) bool {
			n := min(len(source), len(parts))
			ok, _ := path.Match(strings.Join(source[:n], "/"), strings.Join(parts[:n], "/")) // the plan has checked the pattern
			return ok
		}) {
			if some = append(some, e); e.IsLink() {
				return entries
			}
		}
	}
	return some
}
