package spec

import (
	"maps"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
)

// LabelCaller is the label that tells who asked for a sandbox.
const LabelCaller = "X-Caller"

// Bounds of a create: what is larger is kept with every sandbox, and shown.
const (
	maxLabelKey    = 128
	maxLabelValue  = 256
	maxCreateScope = 1000
	maxScopeName   = 128
)

// CheckMetadata refuses labels, annotations and a scope that cannot be kept or
// shown as they are.
func CheckMetadata(r *cubeapi.SandboxCreateRequest) error {
	if len(r.Labels) > MaxAnnotations {
		return fault.New(fault.InvalidInput, "%d labels, at most %d", len(r.Labels), MaxAnnotations)
	}
	for k, v := range r.Labels {
		if k == "" || len(k) > maxLabelKey || len(v) > maxLabelValue || !IsName(k) || !IsName(v) {
			return fault.New(fault.InvalidInput, "label %.64q: a key of 1 to %d and a value of at most %d bytes of text without control characters", k, maxLabelKey, maxLabelValue)
		}
	}
	if err := checkAnnotations(r.Annotations); err != nil {
		return err
	}
	if len(r.Scope) > maxCreateScope {
		return fault.New(fault.InvalidInput, "distribution_scope has %d entries, at most %d", len(r.Scope), maxCreateScope)
	}
	for _, name := range r.Scope {
		if len(name) > maxScopeName || !IsName(name) {
			return fault.New(fault.InvalidInput, "distribution_scope %.64q: at most %d bytes of text", name, maxScopeName)
		}
	}
	return nil
}

func checkAnnotations(all map[string]string) error {
	if len(all) > MaxAnnotations {
		return fault.New(fault.InvalidInput, "%d annotations, at most %d", len(all), MaxAnnotations)
	}
	for k, v := range all {
		if k == "" || len(k)+len(v) > MaxAnnotationBytes || !IsName(k) || !IsText(v) {
			return fault.New(fault.InvalidInput, "annotation %.64q: name and value are text, of at most %d bytes", k, MaxAnnotationBytes)
		}
	}
	return nil
}

// MergeAnnotations are those of the request under those of the template, which
// count. A network id is the request's alone.
func MergeAnnotations(r, t map[string]string) map[string]string {
	all := maps.Clone(r)
	for k, v := range t {
		if k == cubeapi.AnnotationNetID {
			continue
		}
		if all == nil {
			all = map[string]string{}
		}
		all[k] = v
	}
	return all
}
