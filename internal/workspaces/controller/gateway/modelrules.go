package gateway

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
	"github.com/paddock-dev/paddock/internal/workspaces/workspace"
)

// This file applies a model's rules, with which its owner drops or passes the elements of a request that
// the allow list lacks; see [workspace.ModelRules].

const (
	maxUnknown   = 8   // elements that one refusal names
	maxFieldName = 200 // bytes, in a passed element
)

var (
	// link matches a URL at the start of a string, as a lenient client reads it.
	link      = lazyregexp.New(`(?i)^[\s\x00-\x1f]*([a-z][a-z0-9+.\t\n\r-]*:[\t\n\r]*[/\\]|[/\\]{2}|(https?|wss?|ftp|file):)`)
	plainName = lazyregexp.New(`^\w[\w.-]*$`)

	errTooManyUnknown = errors.New("too many fields are unknown")
)

// scan is the state of checking one request against the allow list.
type scan struct {
	*jsontext.Decoder
	*findings
	path []string // the names of the fields around the decoder's position
}

// findings is what a scan of a request and the scans of its values share.
type findings struct {
	pass    []string // the model's rules
	tools   rule     // for tools inside a passed element
	passed  []string
	unknown []unknown
}

// unknown is an element that neither the allow list nor a rule accepts.
type unknown struct {
	element string
	unsafe  error // why it cannot be passed
}

func (s *scan) of(value jsontext.Value) *scan {
	return &scan{newDecoder(value), s.findings, slices.Clone(s.path)}
}

// element returns the name of the current field. It is invalid if the name could stand for another field.
func (s *scan) element() string {
	if slices.ContainsFunc(s.path, func(name string) bool { return strings.ContainsAny(name, ".=") }) {
		return fault.Clip(strings.Join(s.path, " > "), 200) + " "
	}
	return strings.Join(s.path, ".")
}

// settle passes an element that is not on the allow list, or notes it for the refusal.
func (s *scan) settle(u unknown) error {
	if u.unsafe == nil && !workspace.MayPass(u.element) {
		u.unsafe = errors.New("it may use the provider's tools or network")
	}
	switch {
	case u.unsafe == nil && slices.Contains(s.pass, u.element):
		if !slices.Contains(s.passed, u.element) {
			s.passed = append(s.passed, u.element)
		}
	case len(s.unknown) == maxUnknown:
		return errTooManyUnknown
	default:
		if i := slices.IndexFunc(s.unknown, func(v unknown) bool { return v.element == u.element }); i < 0 {
			s.unknown = append(s.unknown, u)
		} else if u.unsafe != nil {
			s.unknown[i] = u
		}
	}
	return nil
}

// inert allows a value of unknown meaning that has no URL, no network feature and no tool of the provider.
func inert(s *scan) error {
	if s.StackDepth()+len(s.path) > 2*maxNesting {
		return errors.New("it is nested too deeply")
	}
	token, err := s.ReadToken()
	switch kind := token.Kind(); {
	case err != nil:
		return err
	case kind == '"' && link.MatchString(strings.TrimSpace(token.String())) && !isDataURL(token.String()):
		return errors.New("it contains a URL")
	case kind == '"' && len(s.path) > 0 && workspace.FoldName(s.path[len(s.path)-1]) == "type" && workspace.UsesNetwork(token.String()):
		return fmt.Errorf("it contains the type %.64q", token.String())
	case kind == '[':
		for err == nil && s.PeekKind() != ']' {
			err = inert(s)
		}
	case kind == '{':
		for err == nil && s.PeekKind() != '}' {
			if token, err = s.ReadToken(); err == nil {
				s.path = append(s.path, token.String())
				err = inertField(s)
				s.path = s.path[:len(s.path)-1]
			}
		}
	default:
		return nil
	}
	if err == nil {
		_, err = s.ReadToken()
	}
	return err
}

// inertField is [inert] for the value of the current field.
func inertField(s *scan) error {
	name := s.path[len(s.path)-1]
	if len(name) > maxFieldName { // each value below it costs as much as its name
		return errors.New("a field's name is too long")
	}
	switch folded, kind := workspace.FoldName(name), s.PeekKind(); {
	case workspace.UsesNetwork(name):
		if unused(s) != nil {
			return fmt.Errorf("%.64q may use the provider's tools or network", name)
		}
		return nil
	case (strings.HasSuffix(folded, "tools") || folded == "tool") && (kind == '[' || kind == '{'):
		return s.tools(s)
	}
	return inert(s)
}

// refusal names the unknown elements, and the commands that accept them.
func (f *findings) refusal(model string) error {
	if !plainName.MatchString(model) {
		model = "NAME"
	}
	var names []string
	var drop, pass string
	for _, u := range f.unknown {
		name := fmt.Sprintf("%.200q", u.element)
		if u.unsafe != nil {
			name += fmt.Sprintf(" (%.200s)", u.unsafe.Error())
		}
		if names = append(names, name); !workspace.ValidElement(u.element) {
			continue
		}
		if drop += " --drop " + u.element; u.unsafe == nil {
			pass += " --pass " + u.element
		}
	}
	message := "the run has no internet access, and the gateway does not accept " + strings.Join(names, ", ") + " in its model request"
	if drop != "" {
		message += "; the model's owner can run `paddock model rule " + model + drop + "`"
	}
	if pass != "" {
		message += " or `paddock model rule " + model + pass + "`"
	}
	return fault.New(fault.ModelRequestForbidden, "%s", message)
}

// auditPassed records the elements that the session passes for the first time. The request waits for that.
func (g *Gateway) auditPassed(ctx context.Context, e *execution, elements []string) error {
	elements = slices.DeleteFunc(elements, func(element string) bool {
		_, audited := e.passed.Load(element)
		return audited
	})
	if len(elements) == 0 {
		return nil
	}
	request := &supportpb.RecordPassedRequest{SubmissionId: id.New("pass-"), Epoch: e.Epoch, ExecutionId: e.id, Elements: elements}
	if _, err := call(ctx, g.support.RecordPassed, request); err != nil {
		return err
	}
	for _, element := range elements {
		e.passed.Store(element, true)
	}
	return nil
}

// dropElements returns a request without the given elements. It returns a malformed one as it is.
func dropElements(body []byte, elements []string) []byte {
	if len(elements) == 0 || !jsontext.Value(body).IsValid(jsontext.AllowInvalidUTF8(true), jsontext.AllowDuplicateNames(true)) {
		return body
	}
	out, _ := appendWithout(make([]byte, 0, len(body)), newDecoder(body), "", elements)
	return out
}

// appendWithout copies a valid value whose fields' names begin with prefix. If it has a dropped type, the
// caller must discard it.
func appendWithout(out []byte, dec *jsontext.Decoder, prefix string, elements []string) (_ []byte, dropped bool) {
	kind := dec.PeekKind()
	if kind != '{' && kind != '[' || dec.StackDepth() > maxNesting || !slices.ContainsFunc(elements, func(e string) bool { return strings.HasPrefix(e, prefix) }) {
		value, _ := dec.ReadValue()
		return append(out, value...), false
	}
	_, _ = dec.ReadToken()
	out = append(out, byte(kind))
	for dec.PeekKind() != '}' && dec.PeekKind() != ']' {
		start, inner, name := len(out), prefix, []byte(nil)
		if kind == '{' {
			quoted, _ := dec.ReadValue()
			name, _ = jsontext.AppendUnquote(nil, quoted)
			out, inner = append(append(out, quoted...), ':'), prefix+string(name)+"."
		}
		var discard bool
		at := len(out)
		if out, discard = appendWithout(out, dec, inner, elements); string(name) == "type" && out[at] == '"' {
			typeName, _ := jsontext.AppendUnquote(nil, out[at:])
			dropped = dropped || slices.Contains(elements, prefix+"type="+string(typeName))
		}
		if out = append(out, ','); discard || kind == '{' && slices.Contains(elements, prefix+string(name)) {
			out = out[:start]
		}
	}
	end, _ := dec.ReadToken()
	return append(bytes.TrimSuffix(out, []byte(",")), byte(end.Kind())), dropped
}
