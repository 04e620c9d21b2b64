package devcontainer

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/buildcontext"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/jsonc"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/templates/buildplan"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// fetchTimeout bounds the downloads of all features.
const fetchTimeout = 5 * time.Minute

// complete is a part of each alias. The templates that 0.6.0 built may lack features, and must not be reused.
const complete = "complete"

var (
	//go:embed install.sh
	installScript string
	//go:embed adoptuser.sh
	adoptScript string
)

// inheritable are the properties of a feature that its template's metadata keeps.
var inheritable = slices.Concat(creationCommands, []string{"postStartCommand", "entrypoint"}, privileges)

var (
	errorLine     = regexp.MustCompile(`(?s)\bline (\d+): (?:RUN .*? (exited with status))?`)
	notInName     = regexp.MustCompile(`\W`)
	leadingDigits = regexp.MustCompile(`^[\d_]+`)
)

// extension is the second build of a dev container, on top of its image's template. It installs the
// features, and gives the remote user the agent's uid.
type extension struct {
	*reader
	base     client.Template
	image    image
	user     account
	features []*feature // in their order
	adopt    bool

	root *os.Root // of the build context
}

// extend returns the template with the features and the user.
func (r *reader) extend(ctx context.Context, templates Templates, base client.Template, im image) (client.Template, error) {
	e := &extension{reader: r, base: base, image: im, user: r.account(im)}
	uid, known := e.user.uid(im)
	otherUID := known && !e.user.root && uid != nodelink.AgentUID && im.Users != nil
	if len(r.features) == 0 && !otherUID {
		return base, nil
	}
	e.adopt = userSpec.MatchString(e.user.remote) && (otherUID || !known && !e.user.root) // a feature may add the user

	// As for an image, the alias depends on names and not on what they stand for, so a later run needs no registry.
	locked, inputs := r.readLock(ctx), []any{complete, base.TemplateID, base.ArtifactID, installScript, adoptScript, e.user.remote, e.user.container, r.order, r.Network}
	for _, f := range r.resolve(ctx, r.features, locked, "") {
		if f.failed() {
			return base, r.notInstalled(f.ID, describe(f.err))
		}
		inputs = append(inputs, f.request, f.String(), f.digest, f.env)
	}
	if t, found, err := templates.Reuse(ctx, aliasOf(inputs)); found || err != nil {
		return t, err
	}

	dir, err := os.MkdirTemp("", "paddock-")
	if err != nil {
		return base, err
	}
	defer os.RemoveAll(dir)
	fetching, cancel := context.WithTimeoutCause(ctx, fetchTimeout, fmt.Errorf("the downloads took longer than %s", fetchTimeout))
	defer cancel()
	features := r.resolve(fetching, r.features, locked, dir)
	if e.features = installOrder(features, r.order); ctx.Err() != nil {
		return base, ctx.Err()
	}
	if at := slices.IndexFunc(features, (*feature).failed); at >= 0 {
		return base, r.notInstalled(features[at].ID, describe(features[at].err))
	}
	if e.root, err = os.OpenRoot(dir); err != nil {
		return base, err
	}
	defer e.root.Close()
	return e.build(ctx, templates, aliasOf(inputs))
}

func (r *reader) notInstalled(feature, cause string) error {
	return &fault.Error{
		Code: fault.InvalidInput, Message: fmt.Sprintf("%s: the feature %.200s cannot be installed: %s", r.Path, feature, strings.TrimPrefix(cause, r.Path+": ")),
		Remedy: "correct or remove the feature; if its server was unavailable, try again",
	}
}

// build builds the template.
func (e *extension) build(ctx context.Context, templates Templates, alias string) (t client.Template, _ error) {
	b, lines, err := e.plan(ctx)
	if err == nil {
		t, err = templates.Build(ctx, alias, b)
	}
	if err == nil || ctx.Err() != nil {
		return t, err
	}
	switch at, cause := blame(lines, err); {
	case at.feature != nil:
		err = e.notInstalled(at.feature.ID, cause)
	case at.adopts:
		err = fault.New(fault.BuildStepFailed, "%s: the uid of %s cannot be changed to %d: %s", e.Path, e.user.remote, nodelink.AgentUID, cause)
	}
	return t, err
}

// line is a line of the Dockerfile, and what it serves.
type line struct {
	text    string
	feature *feature
	adopts  bool
}

// blame returns the line whose own fault an error is, unlike a lack of hosts or of time.
func blame(lines []line, err error) (_ line, cause string) {
	message := describe(err)
	match := errorLine.FindStringSubmatch(message)
	if match == nil {
		return line{}, ""
	}
	n, _ := strconv.Atoi(match[1]) // too large a number is no line
	if n < 1 || n > len(lines) || strings.HasPrefix(lines[n-1].text, "RUN ") && !errors.Is(err, fault.BuildStepFailed) && !errors.Is(err, fault.InvalidInput) {
		return line{}, ""
	}
	if _, cause, _ = strings.Cut(message, match[0]); match[2] != "" {
		cause = "its script " + match[2] + cause
	}
	return lines[n-1], fault.Clip(cause, 600)
}

// plan writes the remaining files of the context, and returns the build.
func (e *extension) plan(ctx context.Context) (b *Build, lines []line, err error) {
	var steps []line
	entries := []json.RawMessage{}
	for _, entry := range e.image.entries {
		entries = append(entries, entry.JSON())
	}
	for i, f := range e.features {
		stage := fmt.Sprint("feature-", i)
		script := fmt.Sprintf("remote=%s container=%s\n%s", quote(e.user.remote), quote(e.user.container), installScript)
		if err := errors.Join(e.root.WriteFile(stage+".sh", []byte(script), 0o644), e.root.WriteFile(stage+".env", f.variables(), 0o644)); err != nil {
			return nil, nil, err
		}
		for _, text := range []string{
			"FROM scratch AS " + stage, "ADD " + f.dir + "/*.tar /files/", "COPY --chmod=644 " + stage + ".env /files/devcontainer-features.env", "COPY --chmod=644 " + stage + ".sh /run.sh",
		} {
			lines = append(lines, line{text: text, feature: f})
		}
		const mount = "/dev-container-feature" // features often empty /tmp
		for _, text := range append(slices.Clip(f.env), "RUN --mount=from="+stage+",target="+mount+" "+execForm("/bin/sh", mount+"/run.sh", fault.Clip(f.ID, 200))) {
			steps = append(steps, line{text: text, feature: f})
		}
		entries = append(entries, f.entry())
	}
	lines = slices.Concat(lines, []line{{text: "FROM " + client.FromTemplatePrefix + e.base.TemplateID}, {text: "USER root"}}, steps)
	restore := e.image.User
	if e.adopt {
		lines = append(lines, line{text: "RUN " + execForm("/bin/sh", "-c", adoptScript, "sh", e.user.remote, strconv.Itoa(nodelink.AgentUID)), adopts: true})
		if name, _, _ := strings.Cut(restore, ":"); name == e.user.remote {
			restore = strconv.Itoa(nodelink.AgentUID)
		}
	}
	if userSpec.MatchString(restore) {
		lines = append(lines, line{text: "USER " + restore})
	}
	var dockerfile strings.Builder
	for _, l := range lines {
		dockerfile.WriteString(l.text + "\n")
	}
	dockerfile.WriteString("ARG METADATA\nLABEL devcontainer.metadata=$METADATA" + lastLines)
	b = &Build{Spec: client.BuildSpec{Dockerfile: dockerfile.String(), Args: map[string]string{"METADATA": string(encode(entries))}}}
	if len(b.Spec.Args["METADATA"]) > jsonc.MaxSize {
		return nil, nil, fmt.Errorf("their metadata exceeds %d KiB", jsonc.MaxSize>>10)
	}
	needs, err := buildplan.Needs(b.Spec)
	if err == nil {
		b.Context, err = buildcontext.Select(ctx, e.root, nil, needs)
	}
	return b, lines, err
}

// variables returns the feature's options as a shell script.
func (f *feature) variables() (script []byte) {
	for _, options := range []map[string]string{f.defaults, f.Options} {
		for _, key := range slices.Sorted(maps.Keys(options)) {
			if name := leadingDigits.ReplaceAllString(notInName.ReplaceAllString(key, "_"), "_"); name != "" {
				script = fmt.Appendf(script, "%s=%s\n", strings.ToUpper(name), quote(options[key]))
			}
		}
	}
	return script
}

// entry returns the feature's part of the template's metadata.
func (f *feature) entry() json.RawMessage {
	entry := map[string]any{"id": fault.Clip(f.ID, 200)}
	for _, property := range inheritable {
		if v := f.metadata.Get(property); v.IsSet() {
			entry[property] = json.RawMessage(v.JSON())
		}
	}
	return encode(entry)
}

func execForm(args ...string) string { return string(encode(args)) }

func encode(v any) []byte {
	text, _ := json.Marshal(v) // all values are plain data
	return text
}
