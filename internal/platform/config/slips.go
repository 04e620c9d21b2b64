package config

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

var (
	invisible = lazyregexp.New(`[\p{Cf}\x{a0}]`)
	// joinedVariable matches the line of an environment file that follows a missing line break.
	joinedVariable = lazyregexp.New(`(PADDOCK|CUBE|CLOUD|AWS)_[A-Z0-9_]+=|\s[A-Z][A-Z0-9_]+=`)
	// joinedSetting is joinedVariable for group rules, whose names may have parts such as " OU=".
	joinedSetting   = lazyregexp.New(`(PADDOCK|CUBE|CLOUD|AWS)_[A-Z0-9_]+=`)
	trailingComment = lazyregexp.New(`\s#(\s|\w|$)`)
	joinedItems     = lazyregexp.New(`[\s,;]`)
	joinedPaths     = lazyregexp.New(`[\s,;]/|[\r\n]`) // a path may have spaces
)

const anotherVariable = "the value seems to include another variable; put each on a line of its own"

// slips describes what in a setting's value was probably not meant as a part of it. It quotes no secret.
func (f field) slips(fromEnvironment bool) (slips []string) {
	add := func(slip string) {
		if slip != "" {
			slips = append(slips, slip)
		}
	}
	switch {
	case strings.HasSuffix(f.key, "encryption_key"): // correcting it would make the stored data unreadable
	case f.list():
		for _, item := range f.value.Interface().([]string) {
			if fromEnvironment && (joinedSetting.MatchString(item) || f.key != groupsKey && joinedVariable.MatchString(item)) {
				return append(slips, anotherVariable) // this item and the later ones may be its secret
			}
			add(itemSlip(f.key, item))
		}
	case f.value.Kind() == reflect.String:
		add(valueSlip(f.value.String(), fromEnvironment))
	}
	return slips
}

func itemSlip(key, item string) string {
	joined := joinedItems
	if strings.HasPrefix(item, "/") {
		joined = joinedPaths
	}
	switch {
	case key == groupsKey:
		return groupRuleSlip(item)
	case joined.MatchString(item):
		return fmt.Sprintf("%q is one item; separate items with commas in a variable, and write each as a list item of its own in a file", redacted(item))
	}
	return valueSlip(item, false)
}

func valueSlip(value string, fromEnvironment bool) string {
	switch {
	case textfile.Quoted(value):
		return "the quotes are a part of the value"
	case strings.ContainsAny(value, "\r\n"):
		return "a line break is a part of the value"
	case invisible.MatchString(value):
		return "an invisible character, such as a byte order mark, is a part of the value"
	case fromEnvironment && joinedVariable.MatchString(value):
		return anotherVariable
	case fromEnvironment && trailingComment.MatchString(value):
		return "the value seems to include a comment; put that on a line of its own"
	}
	return ""
}
