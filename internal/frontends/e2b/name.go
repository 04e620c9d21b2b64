package e2b

import (
	"cmp"
	"strings"
	"uuid"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

const defaultTag = "default"

var (
	nameForm = lazyregexp.New(`^([a-z0-9_-]{1,64}/)?([a-z0-9_-]{1,64})(?::([a-z0-9_.-]{1,63}))?$`)
	// registryPrefix matches a host with a dot or a port, and the slash after it.
	registryPrefix = lazyregexp.New(`^(?i:[a-z0-9-]+(\.[a-z0-9-]+)+(:\d+)?|[a-z0-9-]+:\d+|\[[0-9a-f:]+\](:\d+)?)/`)
	// buildIDSuffix matches a build ID with its options in the place of a tag.
	buildIDSuffix = lazyregexp.New(`:[0-9a-f-]{36}(\.eyJ[\w-]+)$`)
)

// name is E2B's reference to a template or a snapshot: [NAMESPACE/]BASE[:TAG]. The namespace is
// part of a snapshot's name. Templates have none, so a lookup of one ignores it.
type name struct {
	namespace string // with its slash; empty if none was given
	base      string
	tag       string // empty if none was given
}

func parseName(given string) (name, error) {
	if m := buildIDSuffix.FindStringSubmatch(given); m != nil {
		given = strings.TrimSuffix(given, m[1])
	}
	m := nameForm.FindStringSubmatch(strings.ToLower(given))
	if m == nil {
		return name{}, fault.New(fault.InvalidInput, "name %.200q: must be NAME or NAME:TAG, of letters, digits, - and _", given)
	}
	return name{m[1], m[2], m[3]}, nil
}

// namesImage reports whether text starts with a registry's host, which has a dot or a port. [parseName] rejects such
// text, so a mistyped template's name never reaches a registry.
func namesImage(text string) bool { return registryPrefix.MatchString(text) }

// String returns the form in which a snapshot's name is stored.
func (n name) String() string { return n.prefix() + cmp.Or(n.tag, defaultTag) }

// prefix returns what the stored names of all tags start with.
func (n name) prefix() string { return n.namespace + n.base + ":" }

func (n name) isSnapshotID() bool { return sandbox.IsSnapshotID(n.base) }

func (n name) canBeTemplate() bool { return !strings.HasPrefix(n.base, sandbox.SnapshotPrefix) }

func (n name) mayNameBuild() bool {
	_, err := uuid.Parse(n.tag)
	return err == nil
}

// alias returns the base in the form of an alias, which has no underscores.
func (n name) alias() string { return strings.ReplaceAll(n.base, "_", "-") }

// template returns the master's name of the template.
func (n name) template() string {
	if n.tag == "" || n.tag == defaultTag {
		return n.alias()
	}
	return n.alias() + ":" + n.tag
}
