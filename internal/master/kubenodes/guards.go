package kubenodes

import (
	"context"
	"errors"
	"slices"
)

// protected reports whether one of a node's guards runs. The API server evicts a pending pod whatever its budget says.
func protected(guards []pod) bool { return slices.ContainsFunc(guards, pod.running) }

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
		if s.obsolete = append(s.obsolete, surplus...); missing {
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
