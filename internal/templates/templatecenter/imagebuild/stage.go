package imagebuild

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/templates/buildplan"
)

// stage is a stage of the plan, or an image that one refers to.
type stage struct {
	plan   buildplan.Stage
	parent *stage // nil for an image
	steps  []step
	config buildplan.Config // after the last step
	user   userLine         // likewise

	key     string // identifies the files after the steps so far
	force   bool   // the cache is ignored from here on
	pending []func(context.Context) error

	// The files after the steps that are no longer pending.
	tree   *tree
	layers []*layer

	sandbox Sandbox // from the first RUN that is not cached
	sent    int     // how many of the layers it has
	offline bool    // its network is off
}

// step is an evaluated step.
type step struct {
	buildplan.Step
	buildplan.Op
	user    userLine
	from    *stage  // of a COPY --from
	sources []match // of any other COPY
	binds   []bind  // of a RUN
}

// layer is an archive, or the files of one that has not been needed yet.
type layer struct {
	Layer
	files   []file
	entries int64 // of an archive without files
	base    *Base // the image or template that it is from, if any
}

func (b *builder) runStage(ctx context.Context, s *stage) (err error) {
	defer s.closeSandbox(ctx)
	b.logStep(s.plan.Where, s.plan.Text)
	s.key, s.force = s.parent.key, s.parent.force || b.Spec.NoCache
	for _, st := range s.steps {
		if err := ctx.Err(); err != nil {
			return err
		}
		b.logStep(st.Where, st.Text)
		s.force = s.force || st.Force
		switch {
		case st.Run != nil:
			err = b.run(ctx, s, st)
		case st.from != nil:
			err = b.copyFromStage(ctx, s, st)
		case st.Copy != nil && len(st.Copy.Remotes) > 0:
			err = b.addRemotes(ctx, s, st)
		case len(st.sources) > 0:
			err = b.copyFromContext(ctx, s, st)
		case st.Mkdir != nil:
			s.key = keyOf(s.key, "mkdir", st.Mkdir)
			s.deferChange(st, func(context.Context) error {
				return s.edit(func() error { return s.tree.mkdir(st.Mkdir.Path, st.user) })
			})
		}
		if err != nil {
			return at(st.Where, err)
		}
	}
	return nil
}

func (b *builder) logStep(where, text string) {
	b.Progress(b.done, b.total)
	b.done++
	b.Log(fmt.Sprintf("STEP %d/%d (%s) %s", b.done, b.total, where, Printable(text)))
}

// deferChange defers a step's change to the files until they are needed.
func (s *stage) deferChange(st step, change func(context.Context) error) {
	s.pending = append(s.pending, func(ctx context.Context) error { return at(st.Where, change(ctx)) })
}

// load brings a stage's files up to date.
func (b *builder) load(ctx context.Context, s *stage) (err error) {
	switch {
	case s.tree != nil:
	case s.parent == nil:
		s.tree = newTree(b.budget)
	default:
		if err := b.load(ctx, s.parent); err != nil {
			return at(s.plan.Where, err)
		}
		s.tree, s.layers = s.parent.tree, slices.Clone(s.parent.layers)
		if b.users(s.parent) > 1 {
			if s.tree, err = s.tree.clone(); err != nil {
				return err
			}
		}
	}
	for ; len(s.pending) > 0; s.pending = s.pending[1:] {
		if err := s.pending[0](ctx); err != nil {
			return err
		}
	}
	return nil
}

// users counts the stages and steps that read the files of source.
func (b *builder) users(source *stage) (n int) {
	for _, s := range b.stages {
		if s.parent == source {
			n++
		}
		for _, st := range s.steps {
			if st.from == source || slices.ContainsFunc(st.binds, func(m bind) bool { return m.from == source }) {
				n++
			}
		}
	}
	return n
}

// record returns the files that change puts into the tree.
func (s *stage) record(change func() error) (added []file, err error) {
	s.tree.added = func(f file) { added = append(added, f) }
	err = change()
	s.tree.added = nil
	return added, err
}

// edit creates a layer from the files that change adds to the tree.
func (s *stage) edit(change func() error) error {
	added, err := s.record(change)
	if len(added) > 0 {
		s.layers = append(s.layers, &layer{files: added})
	}
	return err
}

// addLayer adds an archive to a stage. base is nil unless the archive is from one.
func (b *builder) addLayer(ctx context.Context, s *stage, r io.Reader, base *Base) (Layer, error) {
	before := b.budget.entries
	l, err := b.ingest(ctx, s.tree, r, layerArchive)
	s.layers = append(s.layers, &layer{Layer: l, entries: b.budget.entries - before, base: base})
	return l, err
}

// storeAll returns the archives of an image's layers. An image has at least one.
func (b *builder) storeAll(ctx context.Context, layers []*layer) (all []Layer, _ error) {
	if len(layers) == 0 {
		layers = []*layer{{}}
	}
	for _, l := range layers {
		if err := b.store(ctx, l); err != nil {
			return nil, err
		}
		all = append(all, l.Layer)
	}
	return all, nil
}

// store writes a layer's archive unless it has one.
func (b *builder) store(ctx context.Context, l *layer) error {
	if l.Path != "" {
		return nil
	}
	out, err := b.spool.create(ctx)
	if err != nil {
		return err
	}
	if err := writeArchive(out, l.files); err != nil {
		return out.explain(fault.Wrap(fault.ImageUnfit, err, "write a layer"))
	}
	l.Layer, err = out.finish()
	return err
}

// copyKey returns the key of parts and the options of a COPY. The rarer options count only if they
// are used, so that the keys of stored layers stay valid.
func copyKey(op *buildplan.Copy, parts ...any) string {
	parts = append(parts, op.Dest, op.Chown, op.Chmod, op.Unpack)
	if op.SymbolicMode != "" || op.Parents || len(op.Exclude) > 0 {
		parts = append(parts, op.SymbolicMode, op.Parents, op.Exclude)
	}
	return keyOf(parts...)
}

// copyFromContext needs no cache: its layer is as quick to write as a cached one is to read.
func (b *builder) copyFromContext(ctx context.Context, s *stage, st step) error {
	sum, err := hashSources(ctx, st.sources)
	s.key = copyKey(st.Copy, s.key, "copy", sum)
	s.deferChange(st, func(ctx context.Context) error {
		return s.edit(func() error { return b.copyFiles(ctx, s.tree, st.Copy, st.sources) })
	})
	return err
}

// copyFromStage runs COPY --from, which names an image or another stage of a multi-stage build.
func (b *builder) copyFromStage(ctx context.Context, s *stage, st step) error {
	op := st.Copy
	return b.copyCached(ctx, s, st, copyKey(op, s.key, "copy from", st.from.key, op.Sources, op.Inline), func() ([]match, error) {
		if err := b.load(ctx, st.from); err != nil {
			return nil, err
		}
		sources, err := selectSources(ctx, st.from.tree, op, "the stage or image of --from")
		if err != nil {
			return nil, err
		}
		inline, err := b.inlineSources(ctx, op.Inline)
		return append(sources, inline...), err
	})
}

// copyCached runs a COPY whose sources are expensive to get, unless the cache has its layer.
func (b *builder) copyCached(ctx context.Context, s *stage, st step, key string, get func() ([]match, error)) error {
	if cached, err := b.reuse(ctx, s, st, key); err != nil || cached {
		return err
	}
	sources, err := get()
	if err != nil {
		return err
	}
	if len(sources) == 0 {
		b.warnings = append(b.warnings, st.Where+": "+nothingToCopy)
	}
	if err := b.load(ctx, s); err != nil {
		return err
	}
	l := &layer{}
	if l.files, err = s.record(func() error { return b.copyFiles(ctx, s.tree, st.Copy, sources) }); err != nil {
		return err
	}
	if err := b.store(ctx, l); err != nil {
		return err
	}
	s.layers = append(s.layers, l)
	b.cacheStep(ctx, s, key, l.Layer)
	return nil
}
