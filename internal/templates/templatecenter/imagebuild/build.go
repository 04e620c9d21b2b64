// Package imagebuild executes a build plan and returns the layers of its image.
//
// Only RUN and Git need a sandbox. Every other step edits an index of the stage's files, whose contents
// stay in archives on disk. A stage reads its base and its cached layers only when a step or the
// result needs its files, so a stage whose outputs are cached is not even pulled.
package imagebuild

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/templates/buildplan"
	"github.com/paddock-dev/paddock/internal/templates/rootfs"
)

// cacheFormat changes whenever the same steps would give other layers.
const cacheFormat = "1"

const defaultPath = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Base is an image or a template that a stage starts from.
type Base struct {
	Key      string // identifies its files
	Artifact string // of a template
	Config   buildplan.Config
	Layers   []BaseLayer
}

// BaseLayer is a layer of a base.
type BaseLayer struct {
	Key string // identifies its contents
	// Pull calls read with the uncompressed layer. read returns the layer's digest.
	Pull func(ctx context.Context, read func(io.Reader) (digest string, err error)) error
}

// Inputs provide what a build refers to.
type Inputs interface {
	Base(ctx context.Context, s buildplan.Source) (*Base, error)
	// TemplateAliases returns names to suggest for a base that was not found.
	TemplateAliases(ctx context.Context) ([]string, error)
	OpenUpload(ctx context.Context, ref string) (io.ReadCloser, error)
}

// Cache holds the layers of the same tenant's earlier steps and bases.
type Cache interface {
	// Find returns the digest of the layer with that key, or "".
	Find(ctx context.Context, key string) (digest string, err error)
	Open(ctx context.Context, key string) (*CachedLayer, error)
	Keep(ctx context.Context, key string, l Layer) error
}

// CachedLayer reads a layer of the cache. The last Read fails with fault.UploadNotFound unless the
// data has the digest.
type CachedLayer struct {
	io.ReadCloser
	Digest   string
	Path     string // of a file with the same data, if this machine has one
	Verified bool   // that file is known to have the digest, so it need not be read
}

// ErrCacheChanged means that a cached layer was replaced, evicted or damaged after the build had
// found it. The build can be repeated.
var ErrCacheChanged = errors.New("a cached layer changed during the build")

// Job is one build.
type Job struct {
	Spec       client.BuildSpec
	Secrets    map[string][]byte
	Limits     rootfs.Limits
	Dir        string                      // an empty directory, which the caller removes
	CheckSpace func(context.Context) error // fails if Dir is short of space

	Inputs     Inputs
	Cache      Cache
	HTTP       *http.Client // for ADD; it decides which addresses a build may reach
	NewSandbox func(context.Context, Root) (Sandbox, error)
	Log        func(line string)
	Progress   func(done, total int)
}

// Image is the result of a build.
type Image struct {
	Config   buildplan.Config
	Layers   []Layer
	Warnings []string
	Users    map[string]uint32 // uids by name
}

type builder struct {
	Job
	budget   *budget
	spool    *spool
	output   *output
	stages   []*stage
	bases    map[buildplan.Source]*stage // images and templates
	contexts map[string]*tree            // by their uploads
	git      *stage                      // gitImage, once it is needed
	warnings []string

	stageNames  []string
	remotes     int // URLs of ADD
	done, total int // steps, including FROM
}

// Build runs a job. An error of a step starts with its position.
func Build(ctx context.Context, j Job) (_ *Image, err error) {
	plan, err := buildplan.Parse(j.Spec)
	if err != nil {
		return nil, err
	}
	j.Limits = j.Limits.WithDefaults()
	b := &builder{Job: j, bases: map[buildplan.Source]*stage{}, contexts: map[string]*tree{}, output: newOutput(j.Log, j.Secrets)}
	b.warnings, b.stageNames = slices.Clone(plan.Warnings), plan.StageNames
	b.budget = &budget{maxEntries: j.Limits.Entries, maxBytes: j.Limits.FileBytes}
	b.spool = &spool{dir: j.Dir, checkSpace: j.CheckSpace, budget: b.budget}
	defer func() { err = errors.Join(err, b.spool.close()) }()
	for _, s := range plan.Stages {
		if err := b.evaluate(ctx, plan, s); err != nil {
			return nil, err
		}
	}
	for _, s := range b.stages {
		if err := b.runStage(ctx, s); err != nil {
			return nil, err
		}
	}
	return b.result(ctx, b.stages[len(b.stages)-1])
}

// evaluate resolves a stage's base and evaluates its steps. It finds the mistakes that need no step
// to run, such as a missing source or secret.
func (b *builder) evaluate(ctx context.Context, plan *buildplan.Plan, p buildplan.Stage) error {
	parent, err := b.source(ctx, p.From)
	if err != nil {
		return at(p.Where, err)
	}
	base := parent.config
	if !slices.ContainsFunc(base.Env, func(kv string) bool { return strings.HasPrefix(kv, "PATH=") }) {
		base.Env = append([]string{defaultPath}, base.Env...)
	}
	s, state := &stage{plan: p, parent: parent, user: userLine{base.User, cmp.Or(parent.user.where, p.Where)}}, plan.NewState(base)
	triggers, err := plan.Triggers(len(b.stages), base.OnBuild)
	if err != nil {
		return err
	}
	for _, planned := range slices.Concat(triggers, p.Steps) {
		st := step{Step: planned}
		if st.Op, err = planned.Eval(state); err == nil {
			err = b.check(ctx, &st)
		}
		if err != nil {
			return at(planned.Where, err)
		}
		for _, w := range st.Warnings {
			b.warnings = append(b.warnings, planned.Where+": "+w)
		}
		if state.Config.User != s.user.name {
			s.user = userLine{state.Config.User, planned.Where}
		}
		st.user = s.user
		s.steps = append(s.steps, st)
	}
	s.config = state.Config
	b.stages, b.total = append(b.stages, s), b.total+1+len(s.steps)
	return nil
}

func (b *builder) check(ctx context.Context, st *step) (err error) {
	switch {
	case st.Run != nil:
		if _, err = b.command(st.Run); err == nil {
			st.binds, err = b.findBinds(ctx, st.Run.Binds)
		}
	case st.Copy != nil && st.Copy.From != nil:
		st.from, err = b.source(ctx, *st.Copy.From)
	case st.Copy != nil:
		if b.remotes += len(st.Copy.Remotes); b.remotes > maxRemotes {
			return fault.New(fault.BuildStepFailed, "the build has more than %d URLs: download them in a RUN step", maxRemotes)
		}
		st.sources, err = b.contextSources(ctx, st.Copy)
		if len(st.sources)+len(st.Copy.Remotes) == 0 {
			st.Warnings = append(st.Warnings, nothingToCopy)
		}
	}
	return err
}

// source returns the stage that a FROM or a --from names.
func (b *builder) source(ctx context.Context, from buildplan.Source) (*stage, error) {
	if from.Kind == buildplan.FromStage {
		return b.stages[from.Stage], nil
	}
	if s := b.bases[from]; s != nil {
		return s, nil
	}
	base := &Base{}
	if from.Kind != buildplan.FromScratch {
		var err error
		if base, err = b.Inputs.Base(ctx, from); err != nil {
			return nil, b.explainSource(ctx, from, err)
		}
	}
	b.bases[from] = b.baseStage(base)
	return b.bases[from], nil
}

func (b *builder) baseStage(base *Base) *stage {
	s := &stage{config: base.Config, key: keyOf(cacheFormat, runtime.GOARCH, base.Key)}
	for _, layer := range base.Layers {
		s.pending = append(s.pending, func(ctx context.Context) error { return b.addBaseLayer(ctx, s, base, layer) })
	}
	return s
}

// contextSources returns the sources of a COPY from the build context.
func (b *builder) contextSources(ctx context.Context, op *buildplan.Copy) ([]match, error) {
	inline, err := b.inlineSources(ctx, op.Inline)
	if err != nil || len(op.Sources) == 0 {
		return inline, err
	}
	uploads := b.Spec.Context
	if op.Upload != "" {
		uploads = []string{op.Upload}
	}
	t, err := b.contextTree(ctx, uploads)
	if err != nil {
		return nil, err
	}
	found, err := selectSources(ctx, t, op, "the build context")
	return append(found, inline...), err
}

func (b *builder) contextTree(ctx context.Context, uploads []string) (*tree, error) {
	id := keyOf(uploads)
	if b.contexts[id] == nil {
		b.contexts[id] = newTree(b.budget)
		for _, ref := range uploads {
			if err := b.readUpload(ctx, b.contexts[id], ref); err != nil {
				return nil, fmt.Errorf("build context %.80s: %w", ref, err)
			}
		}
	}
	return b.contexts[id], nil
}

func (b *builder) readUpload(ctx context.Context, t *tree, ref string) error {
	raw, err := b.Inputs.OpenUpload(ctx, ref)
	if err != nil {
		return err
	}
	defer raw.Close()
	plain, err := b.decompress(raw)
	if err != nil {
		return err
	}
	defer plain.Close()
	_, err = b.ingest(ctx, t, plain, plainArchive)
	return err
}

func (b *builder) result(ctx context.Context, s *stage) (*Image, error) {
	if err := b.load(ctx, s); err != nil {
		return nil, err
	}
	if err := s.user.check(s.tree); err != nil {
		return nil, err
	}
	layers, err := b.storeAll(ctx, s.layers)
	if err != nil {
		return nil, err
	}
	return &Image{Config: withCommands(s.config, b.Spec, s.tree), Layers: layers, Warnings: b.warnings, Users: s.tree.accounts().Users(maxUsers)}, nil
}

// keyOf returns a digest of values that JSON can encode.
func keyOf(parts ...any) string {
	sum := sha256.New()
	_ = json.NewEncoder(sum).Encode(parts) // they are plain data
	return hex.EncodeToString(sum.Sum(nil))
}

// stepError is an error with the position of its step.
type stepError struct{ error }

func (e stepError) Unwrap() error { return e.error }

// at gives err a position, unless it has one: loading a stage can fail in an earlier step.
func at(where string, err error) error {
	if _, placed := errors.AsType[stepError](err); placed || err == nil {
		return err
	}
	return stepError{fmt.Errorf("%s: %w", where, err)}
}
