package templates

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/master/spec"
	"github.com/paddock-dev/paddock/internal/platform/auth"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// hiddenValue replaces what a read-only key must not see.
const hiddenValue = "[hidden]"

// visibleRequest returns a stored request. For a read-only key it hides the values of variables,
// build arguments and probe headers, and the Dockerfile, which can set variables in many ways.
func visibleRequest(ctx context.Context, stored []byte) (json.RawMessage, error) {
	if auth.PrincipalOf(ctx).CanWrite() {
		return stored, nil
	}
	k, err := spec.DecodeTemplate(stored)
	if err != nil {
		return nil, err
	}
	k.Submitted = "" // a digest would confirm a guess
	if o := k.Overrides; o != nil {
		for i := range o.Envs {
			o.Envs[i].Value = hiddenValue
		}
		if o.Probe != nil && o.Probe.Handler.HTTPGet != nil {
			for i := range o.Probe.Handler.HTTPGet.Headers {
				o.Probe.Handler.HTTPGet.Headers[i].Value = hiddenValue
			}
		}
	}
	if k.Commit != nil {
		k.Commit.Config = hiddenValue
	}
	if k.Build != nil {
		hideBuildValues(k.Build)
	}
	return json.Marshal(k)
}

func hideBuildValues(b *client.BuildSpec) {
	if b.Dockerfile != "" {
		b.Dockerfile = hiddenValue
	}
	for name := range b.Args {
		b.Args[name] = hiddenValue
	}
	for _, step := range b.Steps {
		if strings.EqualFold(step.Type, "ENV") || strings.EqualFold(step.Type, "ARG") {
			for i := 1; i < len(step.Args); i += 2 { // names and values alternate
				step.Args[i] = hiddenValue
			}
		}
	}
}

// variableStep matches the start of the log line that quotes an instruction which sets variables.
var variableStep = lazyregexp.New(`(?i)^STEP \d+/\d+ \(.*?\) (?:ONBUILD\s+)?(?:ENV|ARG)\b`)

// visibleLine returns a line of a job's log. For a read-only key it hides the operands of ENV and ARG.
func visibleLine(ctx context.Context, line string) string {
	if !auth.PrincipalOf(ctx).CanWrite() {
		if m := variableStep.FindStringSubmatch(line); m != nil {
			return m[0] + " " + hiddenValue
		}
	}
	return line
}
