package workspace

import (
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

// An element is a part of a model request that a rule can name. A field is the names on the way to it, joined
// by dots and without list indexes: messages.output_config. A type follows the field that holds it:
// input.type=additional_tools. Elements are safe in a shell command without quotes.

// MaxModelRules is how many elements a model's rules may name.
const MaxModelRules = 64

const maxElement = 200

var (
	elementPattern = lazyregexp.New(`^\w[\w-]*(\.[\w-]+)*(\.type=[\w.:-]+)?$`)
	// networkName matches a name in lowercase and without separators, which is how the most lenient server reads it.
	networkName = lazyregexp.New(`search|fetch|brows|crawl|download|mcp|retriev|grounding|plugin|connector|container|interpreter|codeexecution|` +
		`datasource|webhook|callback|urlcontext|googlemaps|fileid|filedata|vectorstore|cachedcontent|imagegeneration|internet|online|remote|endpoint|` +
		`servertool|fallback|apibase|^web|^ur[li]|ur[li]s?$|^(preset|prompt|conversation|skills)$`)
)

// ValidElement reports whether a rule can name the element.
func ValidElement(element string) bool {
	return len(element) <= maxElement && elementPattern.MatchString(element)
}

// FoldName returns the name of a field or type in lowercase, with only its letters and digits.
func FoldName(name string) string {
	return strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' {
			return r
		}
		return -1
	}, strings.ToLower(strings.ToUpper(name)))
}

// UsesNetwork reports whether a field or type has the name of a feature that makes a provider run a tool or
// reach the network.
func UsesNetwork(name string) bool { return networkName.MatchString(FoldName(name)) }

// ModelRules says what the gateway does with elements of a model's requests. Both lists are sorted.
type ModelRules struct {
	Drop []string `json:",omitempty"` // removed from every request
	Pass []string `json:",omitempty"` // accepted from runs without internet access
}

// Change returns the rules with those for the given elements set or removed.
func (r ModelRules) Change(drop, pass, remove []string) (ModelRules, error) {
	named := slices.Concat(drop, pass, remove)
	if len(named) == 0 || len(named) > 2*MaxModelRules {
		return r, fault.New(fault.InvalidInput, "name 1 to %d fields or types to drop, to pass, or whose rule to remove", 2*MaxModelRules)
	}
	for i, element := range named {
		switch last := element[strings.LastIndexAny(element, ".=")+1:]; {
		case !ValidElement(element):
			return r, fault.New(fault.InvalidInput, "%.100q is neither a field, such as messages.output_config, nor a type, such as input.type=note", element)
		case slices.Contains(named[:i], element):
			return r, fault.New(fault.InvalidInput, "%s is named twice", element)
		case slices.Contains(remove, element):
			if !slices.Contains(r.Drop, element) && !slices.Contains(r.Pass, element) {
				return r, fault.New(fault.InvalidInput, "the model has no rule for %s", element)
			}
		case last == "type" && !strings.Contains(element, "="):
			return r, fault.New(fault.InvalidInput, "%s needs the type's name, as in %[1]s=NAME", element)
		case slices.Contains(pass, element) && !MayPass(element):
			return r, &fault.Error{
				Code: fault.InvalidInput, Message: element + " may make the provider run a tool or use the network, so it cannot be passed",
				Remedy: "drop it, run with --allow-internet-access, or add the model with --allow-provider-tools",
			}
		}
	}
	change := func(old, added []string) []string {
		kept := slices.DeleteFunc(slices.Clone(old), func(element string) bool { return slices.Contains(named, element) })
		return slices.Sorted(slices.Values(append(kept, added...)))
	}
	next := ModelRules{Drop: change(r.Drop, drop), Pass: change(r.Pass, pass)}
	if len(next.Drop)+len(next.Pass) > MaxModelRules {
		return r, fault.New(fault.LimitReached, "a model has at most %d rules", MaxModelRules)
	}
	return next, nil
}

// MayPass reports whether a rule may pass the element.
func MayPass(element string) bool {
	path, kind, isType := strings.Cut(element, ".type=")
	if !isType {
		kind = path[strings.LastIndex(path, ".")+1:]
	}
	return ValidElement(element) && !UsesNetwork(kind)
}
