// Package buildplan turns a Dockerfile or a list of steps into stages and steps, and evaluates
// each step against the configuration of its stage. It does no I/O.
package buildplan

import (
	"maps"
	"slices"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/templates/buildlink"
)

// Plan is a parsed build.
type Plan struct {
	// Stages holds only the stages that the target needs, each after those that it depends on.
	// The last is the target.
	Stages []Stage
	// StageNames has the names of all stages, in lower case, whether the target needs them or not.
	StageNames []string
	// Warnings concern the build as a whole, such as a build argument that nothing uses.
	Warnings []string
	// WholeContext means that the client has sent every file of the context, and not only some sources.
	WholeContext bool

	file *dockerfile // nil for a list of steps
}

// Base returns what the target stage is built on, through any earlier stages.
func (p *Plan) Base() Source {
	from := p.Stages[len(p.Stages)-1].From
	for from.Kind == FromStage {
		from = p.Stages[from.Stage].From
	}
	return from
}

// Stage is a FROM and the steps that follow it.
type Stage struct {
	Name  string // after AS; may be empty
	Where string // the position for messages: "line 3", or "step base" in a list of steps
	Text  string // the instruction, on one line
	From  Source
	Steps []Step
}

// SourceKind is the type of a [Source].
type SourceKind int

// The kinds of a [Source].
const (
	FromScratch  SourceKind = iota
	FromStage               // Source.Stage
	FromName                // a template if Source.Ref is the alias or ID of one, otherwise an image
	FromTemplate            // written with client.FromTemplatePrefix
	FromImage               // written with client.FromImagePrefix
)

// Source is the base of a stage, or the argument of --from.
type Source struct {
	Kind  SourceKind
	Stage int    // index in Plan.Stages
	Ref   string // expanded, without a prefix
}

// Step is one instruction.
type Step struct {
	Where string // the position for messages: "line 12", or "step 3" in a list of steps
	Text  string // the instruction before expansion, on one line
	Force bool   // ignore the cache for this step and those that depend on it
	// Eval applies the step to s and returns what it does to the files.
	Eval func(s *State) (Op, error)
}

// Config is the configuration of an image.
type Config struct {
	Entrypoint, Cmd, Env, Shell []string
	WorkingDir, User            string
	ExposedPorts                []string // such as "80/tcp"
	Healthcheck                 *Healthcheck
	OnBuild                     []string          // the triggers of an image; see [Plan.Triggers]
	Devcontainer                string            // the label devcontainer.metadata
	Labels                      map[string]string // only a build with AsImage keeps them
	StopSignal                  string            // likewise

	// args holds the ARG values as NAME=VALUE. They hide Env, and a stage that starts from
	// this configuration inherits them.
	args []string
}

// Healthcheck is a HEALTHCHECK other than NONE. Zero fields were not given.
type Healthcheck struct {
	Probe                                         *client.Probe // inherited from a template, in place of the other fields
	Command                                       []string      // with the shell, if it needs one
	Interval, Timeout, StartPeriod, StartInterval time.Duration
	Retries                                       int
}

// State is a stage between two steps.
type State struct {
	Config Config

	cmdSet   bool // by this stage, so that ENTRYPOINT keeps it
	expanded int  // bytes that expansion has produced
	trial    *trial
}

// NewState starts a stage from the configuration of its base, which it does not modify.
func (p *Plan) NewState(base Config) *State {
	base.Env, base.args, base.ExposedPorts = slices.Clone(base.Env), slices.Clone(base.args), slices.Clone(base.ExposedPorts)
	base.OnBuild, base.Labels = nil, maps.Clone(base.Labels)
	return &State{Config: base}
}

// Op is the effect of a step on the files. At most one of Run, Copy and Mkdir is set.
type Op struct {
	Run      *Run
	Copy     *Copy
	Mkdir    *Mkdir
	Warnings []string // for the job's log and warnings
}

// Run executes a command. Its JSON encoding is part of the step's cache key.
type Run struct {
	Command []string // with the shell, if it needs one
	Env     []string // NAME=VALUE, from ENV and ARG
	Dir     string   // absolute; empty means the user's home
	User    string   // as after USER; empty means root
	// Script, if not empty, is written to an executable file outside the image, whose path is
	// appended to Command. It serves a heredoc that starts with #!.
	Script  string
	Secrets []Secret
	// Caches are the absolute targets of cache and tmpfs mounts. What the command writes there is
	// left out of the layer.
	Caches       []string
	CacheOptions map[string]buildlink.CacheOptions `json:",omitempty"` // by target
	Binds        []Bind                            `json:"-"`          // the key has their contents instead
	Offline      bool                              `json:",omitempty"` // --network=none
}

// Bind is a --mount=type=bind.
type Bind struct {
	From   *Source // nil means the build context
	Source string  // without wildcards
	Target string  // absolute
}

// Secret is a --mount=type=secret. At least one of Path and Env is set.
type Secret struct {
	ID             string
	Path           string // absolute
	Env            string
	Required       bool
	Mode, UID, GID uint32
}

// Copy is a COPY or an ADD.
type Copy struct {
	From    *Source  // nil means the build context
	Upload  string   // if not empty, the archive that replaces the build context
	Sources []string // expanded; may have the wildcards of path.Match
	Inline  []File   // heredocs
	Dest    string   // absolute; ends in a slash if it was written as a directory
	Chown   string   // user[:group], as names or numbers
	Chmod   *uint32
	Unpack  bool // extract sources that are tar archives

	SymbolicMode string   // a --chmod that is not octal; see [Copy.ModeFunc]
	Parents      bool     // keep the sources' directories
	Exclude      []string // patterns as in .dockerignore, relative to each source
	Remotes      []Remote
}

// File is the expanded content of a heredoc.
type File struct{ Name, Data string }

// Mkdir creates a directory and its missing parents.
type Mkdir struct {
	Path string // absolute
	User string // owns the new directories; empty means root
}
