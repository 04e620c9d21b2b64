package events

import (
	"maps"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const maxTypes = 64

// types lists what can follow each kind in the type of an event.
var types = map[string][]string{
	"sandbox":  append(names(sandbox.Machine.States()), "updated", "snapshotted", "incident"),
	"template": names(template.Definitions.States()),
	"job":      names(template.Jobs.States()),
	"host":     {"registered", "ready", "not_ready", "unknown", "cordoned", "uncordoned", "draining", "removed"},
	"run":      {"queued", "dispatched", "running", "completed", "failed", "cancelled", "updated", "deleted"},
}

func names[S ~string](states []S) (list []string) {
	for _, s := range states {
		list = append(list, string(s))
	}
	return list
}

// CheckTypes rejects a filter with a type or kind that no event has.
func CheckTypes(list []string) error {
	if len(list) > maxTypes {
		return fault.New(fault.InvalidInput, "a filter has at most %d event types", maxTypes)
	}
	for _, name := range list {
		switch kind, what, exact := strings.Cut(name, "."); {
		case types[kind] == nil:
			return fault.New(fault.InvalidInput, "event type %.64q: must start with one of %s", name, strings.Join(slices.Sorted(maps.Keys(types)), ", "))
		case exact && !slices.Contains(types[kind], what) && !roleapi.IsE2BEventType(name):
			return fault.New(fault.InvalidInput, "event type %.64q: must end with one of %s", name, strings.Join(types[kind], ", "))
		}
	}
	return nil
}
