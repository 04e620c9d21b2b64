package devcontainer

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/buildcontext"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/jsonc"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
	"github.com/paddock-dev/paddock/internal/templates/buildplan"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// lastLines end every Dockerfile. A dev container does not start its image's command.
const lastLines = "\nENV " + nodelink.DevcontainerVariable + "=1\nENTRYPOINT []\nCMD []\nHEALTHCHECK NONE\n"

var imageName = regexp.MustCompile(`^[\w][\w.:/@+\[\]-]*$`)

// Build is the build of a dev container's template.
type Build struct {
	Spec    client.BuildSpec // without its context
	Context *buildcontext.Context
}

// aliasOf returns a template alias that depends on the inputs of a build, and on the features of the
// guest that a run expects.
func aliasOf(inputs ...any) string {
	sum := sha256.Sum256(encode([]any{nodelink.Revision, inputs}))
	return fmt.Sprintf("devcontainer-%x", sum[:12])
}

// alias reads the context, and returns the build's alias.
func (b *Build) alias(ctx context.Context) (string, error) {
	sum := sha256.New()
	for _, archive := range b.Context.Archives() {
		if _, err := archive.Write(ctx, sum); err != nil {
			return "", err
		}
	}
	return aliasOf(b.Spec.Dockerfile, b.Spec.Args, sum.Sum(nil)), nil
}

// recipe is an image, or the properties of a build, or neither.
type recipe struct {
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

func (r *reader) readRecipe() (s recipe) {
	build, image := r.root.Get("build"), r.root.Get("image")
	for _, v := range build.Members() {
		if !slices.Contains([]string{"dockerfile", "dockerFile", "context", "args", "target"}, v.Key) {
			r.ignore(v)
		}
	}
	dockerfile := firstSet(build.Get("dockerfile"), build.Get("dockerFile"), r.root.Get("dockerFile"), r.root.Get("dockerfile"))
	if !dockerfile.IsSet() {
		if s.image = r.expand(image.Text()); image.IsSet() && !imageName.MatchString(s.image) {
			image.Failf("%.200q is not the name of an image", s.image)
		}
		if !image.IsSet() && build.IsSet() && !build.IsEmpty() {
			build.Failf(`"dockerfile" is missing`)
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

func (r *reader) newBuild(ctx context.Context, s recipe) (*Build, error) {
	b := &Build{Spec: s.spec, Context: &buildcontext.Context{}}
	if s.image != "" {
		b.Spec.Dockerfile = "FROM " + client.FromImagePrefix + s.image + lastLines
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
	b.Spec.Dockerfile += lastLines
	if r.tree, err = r.files.Tree(ctx, s.context.name); err != nil {
		return nil, s.context.error(err)
	}
	if len(needs) > 0 {
		b.Context, err = r.selectContext(ctx, s, needs)
	}
	return b, err
}

func (r *reader) readText(ctx context.Context, name string) ([]byte, error) {
	data, err := r.files.ReadFile(ctx, name, buildplan.MaxDockerfile)
	if err != nil {
		return nil, err
	}
	return textfile.ReadAll(bytes.NewReader(data), buildplan.MaxDockerfile)
}

// selectContext selects the build's context among the commit's files. It reads nothing that is ignored.
func (r *reader) selectContext(ctx context.Context, s recipe, needs []buildplan.Need) (*buildcontext.Context, error) {
	patterns, err := r.readText(ctx, s.dockerfile.name+".dockerignore")
	if errors.Is(err, fs.ErrNotExist) {
		patterns, err = r.readText(ctx, path.Join(s.context.name, ".dockerignore"))
	}
	var ignore []string
	if err == nil {
		ignore, err = buildcontext.ParseIgnore(patterns)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fault.Wrap(fault.DevcontainerInvalid, err, "read the .dockerignore of %s", s.dockerfile.name)
	}
	files, err := buildcontext.SelectFrom(ctx, r.tree, ignore, needs)
	if problem, ok := errors.AsType[*fault.Error](err); ok && problem.Code == fault.InvalidInput {
		return nil, fault.New(fault.DevcontainerInvalid, "%s, with the committed files of the context %q: %s", s.dockerfile.name, s.context.name, problem.Message)
	}
	return files, err
}
