package spec

import (
	"maps"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

// LabelCaller is the label that names who requested a sandbox.
const LabelCaller = "X-Caller"

// Limits on values that are stored and shown with every sandbox.
const (
	maxLabelKey    = 128
	maxLabelValue  = 256
	maxCreateScope = 1000
	maxScopeName   = 128
)

// CheckMetadata validates a request's labels, annotations and scope.
func CheckMetadata(r *client.SandboxCreateRequest) error {
	if len(r.Labels) > MaxAnnotations {
		return fault.New(fault.InvalidInput, "%d labels; the limit is %d", len(r.Labels), MaxAnnotations)
	}
	for k, v := range r.Labels {
		if k == "" || len(k) > maxLabelKey || len(v) > maxLabelValue || !IsName(k) || !IsName(v) {
			return fault.New(fault.InvalidInput,
				"label %.64q: the key must have 1 to %d bytes and the value at most %d, without control characters",
				k, maxLabelKey, maxLabelValue)
		}
	}
	if err := checkAnnotations(r.Annotations); err != nil {
		return err
	}
	if len(r.Scope) > maxCreateScope {
		return fault.New(fault.InvalidInput, "distribution_scope has %d entries; the limit is %d", len(r.Scope), maxCreateScope)
	}
	for _, name := range r.Scope {
		if len(name) > maxScopeName || !IsName(name) {
			return fault.New(fault.InvalidInput, "distribution_scope %.64q: must be text of at most %d bytes", name, maxScopeName)
		}
	}
	return nil
}

func checkAnnotations(all map[string]string) error {
	if len(all) > MaxAnnotations {
		return fault.New(fault.InvalidInput, "%d annotations; the limit is %d", len(all), MaxAnnotations)
	}
	for k, v := range all {
		if k == "" || len(k)+len(v) > MaxAnnotationBytes || !IsName(k) || !IsText(v) {
			return fault.New(fault.InvalidInput, "annotation %.64q: name and value must be text of at most %d bytes in total",
				k, MaxAnnotationBytes)
		}
	}
	return nil
}

// MergeAnnotations overlays a template's annotations on a request's, except for the network ID.
func MergeAnnotations(r, t map[string]string) map[string]string {
	all := maps.Clone(r)
	for k, v := range t {
		if k == roleapi.AnnotationNetID {
			continue
		}
		if all == nil {
			all = map[string]string{}
		}
		all[k] = v
	}
	return all
}
