package devcontainer

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
)

// installOrder sorts features in rounds, as the specification does. A round has the features whose
// dependencies are installed, or those of them that come first in override. In a cycle, it gives
// one feature an error and stops.
func installOrder(features []*feature, override []string) (order []*feature) {
	position := func(f *feature) int {
		if at := slices.IndexFunc(override, f.isNamed); at >= 0 {
			return at
		}
		return len(override)
	}
	waiting := slices.DeleteFunc(slices.Clone(features), (*feature).failed)
	for len(waiting) > 0 {
		round := slices.DeleteFunc(slices.Clone(waiting), func(f *feature) bool { return slices.ContainsFunc(waiting, f.follows) })
		if len(round) == 0 {
			inCycle(waiting).err = errors.New("it is part of a cycle of dependsOn or installsAfter")
			break
		}
		first := position(slices.MinFunc(round, func(a, b *feature) int { return cmp.Compare(position(a), position(b)) }))
		round = slices.DeleteFunc(round, func(f *feature) bool { return position(f) != first })
		slices.SortFunc(round, compareFeatures)
		order, waiting = append(order, round...), slices.DeleteFunc(waiting, func(f *feature) bool { return slices.Contains(round, f) })
	}
	return order
}

// inCycle returns a member of a cycle, given features that each follow one of them.
func inCycle(features []*feature) *feature {
	f := features[0]
	for range features {
		f = features[slices.IndexFunc(features, f.follows)]
	}
	return f
}

func (f *feature) failed() bool { return f.err != nil }

func (f *feature) isNamed(name string) bool { return slices.Contains(f.names, name) }

// follows reports whether f must be installed after other.
func (f *feature) follows(other *feature) bool {
	return slices.Contains(f.needs, other) || f.resource != other.resource && slices.ContainsFunc(f.installsAfter, other.isNamed)
}

func compareFeatures(a, b *feature) int {
	keys := slices.Sorted(maps.Keys(a.Options))
	return cmp.Or(
		strings.Compare(a.resource, b.resource), compareTags(a.version, b.version),
		cmp.Compare(len(b.Options), len(a.Options)), slices.Compare(keys, slices.Sorted(maps.Keys(b.Options))),
		slices.CompareFunc(keys, keys, func(key, _ string) int { return strings.Compare(a.Options[key], b.Options[key]) }),
		strings.Compare(a.digest, b.digest),
	)
}

// compareTags sorts from the oldest to "latest".
func compareTags(a, b string) int {
	switch {
	case a == b:
		return 0
	case a == "latest":
		return 1
	case b == "latest":
		return -1
	}
	return slices.CompareFunc(strings.Split(a, "."), strings.Split(b, "."), func(a, b string) int {
		return cmp.Or(cmp.Compare(len(a), len(b)), strings.Compare(a, b))
	})
}
