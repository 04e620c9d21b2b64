package kubenodes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
)

// protected reports whether one of a node's guards runs. The API server evicts a pending pod whatever its budget says.
func protected(guards []pod) bool { return slices.ContainsFunc(guards, pod.running) }

// evictableGuard tries an eviction as a dry run, and returns the guard's name if the API server would allow it. All guards share
// one budget, so one try is enough.
func evictableGuard(ctx context.Context, a *api, guards map[string][]pod) (string, error) {
	running := slices.DeleteFunc(slices.Concat(slices.Collect(maps.Values(guards))...), func(p pod) bool { return !p.running() })
	if len(running) == 0 {
		return "", nil
	}
	name := running[0].Metadata.Name
	body := fmt.Appendf(nil, `{"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":%q}}`, name)
	switch err := a.call(ctx, http.MethodPost, a.namespaced+"pods/"+name+"/eviction?dryRun=All", body, nil); {
	case errors.Is(err, errNotNow), errors.Is(err, errNotFound):
		return "", nil
	case err != nil:
		return "", err
	}
	return name, nil
}

// renewGuards looks after the nodes that are needed and already have a guard.
func (s *state) renewGuards(ctx context.Context, a *api, needed map[*node]bool) error {
	var names []string
	for n, keep := range needed {
		if n != nil && keep {
			names = append(names, n.Metadata.Name)
		}
	}
	want := 1
	if len(names) == 1 { // AKS upgrades no cluster with a budget that requires all of its pods, and ours requires one
		want = 2
	}
	var errs []error
	for _, name := range names {
		if len(s.guards[name]) == 0 {
			continue
		}
		missing, surplus := sortGuards(s.guards[name], s.templates[guard].digest(), want)
		s.obsolete = append(s.obsolete, surplus...)
		if missing {
			errs = append(errs, a.createPod(ctx, s.templates[guard], name))
		}
	}
	return errors.Join(errs...)
}

// sortGuards reports whether a node has fewer guards of the current template than it wants, and which to delete. A guard of an
// earlier template stays until it has a successor, which must run if it does. Pods are listed by name, so all masters keep the same.
func sortGuards(guards []pod, template string, want int) (missing bool, surplus []string) {
	var running, pending, outdated []pod
	for _, p := range guards {
		switch {
		case p.Metadata.Annotations[templateAnnotation] != template:
			outdated = append(outdated, p)
		case p.running():
			running = append(running, p)
		default:
			pending = append(pending, p)
		}
	}
	current := slices.Concat(running, pending)
	for _, p := range current[min(want, len(current)):] {
		surplus = append(surplus, p.Metadata.Name)
	}
	for _, p := range outdated {
		if len(running) > 0 || len(pending) > 0 && !p.running() {
			surplus = append(surplus, p.Metadata.Name)
		}
	}
	return len(current) < want, surplus
}
