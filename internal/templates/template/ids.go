// Package template defines templates, artifacts, replicas and jobs, and their state machines.
//
// A job turns an image into an artifact. A placement is a host's copy of an artifact, and a replica is a
// template prepared on one host. The package does no I/O, reads no clock, and does not depend on the wire
// format.
package template

import (
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// IDs have distinct types so that they cannot be mixed up.
type (
	// ID names a template: tpl- and 24 hex digits.
	ID string
	// ArtifactID names an artifact: rfs- and the first 24 hex digits of its
	// content key.
	ArtifactID string
	// JobID names a job: job- and 24 hex digits.
	JobID string
)

// ID prefixes.
const (
	IDPrefix       = "tpl-"
	ArtifactPrefix = "rfs-"
	JobPrefix      = "job-"
)

var (
	aliasPattern = lazyregexp.New(`^[a-z0-9][a-z0-9-]{0,63}$`)
	tagPattern   = lazyregexp.New(`^[\w.-]{1,128}$`)
	// namePattern matches an alias, and the name of an image, which may begin with a registry.
	namePattern = lazyregexp.New(`^([a-zA-Z0-9][a-zA-Z0-9.-]*(:\d+)?/)?[a-z0-9][a-z0-9_./-]*$`)
	idPattern   = lazyregexp.New(`^[a-z]{2,8}-[a-z0-9-]{1,64}$`)
)

// CheckAlias validates an alias. It rejects prefixes that would make the alias look like an ID.
func CheckAlias(alias string) error {
	if !aliasPattern.MatchString(alias) || strings.HasPrefix(alias, IDPrefix) || strings.HasPrefix(alias, "snap-") {
		return fault.New(fault.AliasInvalid, "alias %.128q", alias)
	}
	return nil
}

// CheckTags rejects a name or a tag that cannot be part of NAME:TAG.
func CheckTags(name string, tags []string) error {
	for _, tag := range tags {
		if !tagPattern.MatchString(tag) {
			return fault.New(fault.InvalidInput, "tag %.128q: must be 1 to 128 letters, digits, hyphens, underscores and dots", tag)
		}
	}
	if len(name) > 255 || !namePattern.MatchString(name) || strings.HasPrefix(name, IDPrefix) || strings.HasPrefix(name, "snap-") {
		return fault.New(fault.AliasInvalid, "name %.128q", name)
	}
	return nil
}

// CheckID validates the form of an ID. Call it on every ID from a request, because IDs become parts of
// paths.
func CheckID(id string) error {
	if !idPattern.MatchString(id) {
		return fault.New(fault.InvalidInput, "id %.128q", id)
	}
	return nil
}
