package dockerapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/platform/decode"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

const maxBody = 2 << 20 // bytes

// readBody decodes a request's JSON into the struct at v, and refuses the options that the struct lacks.
func readBody(r request, v any) error {
	unknown, err := readOptions(r, v)
	return cmp.Or(err, r.s.refuseOptions(unknown))
}

// readOptions decodes a request's JSON into the struct at v, and returns the options that the struct lacks. Clients send most
// of Docker's options with empty values, which ask for nothing.
func readOptions(r request, v any) (unknown []unsupported, _ error) {
	body, err := decode.ReadBody(r.Body, maxBody)
	if err != nil || len(bytes.TrimSpace(body)) == 0 {
		return nil, err
	}
	_, err = decode.JSONExcept(body, v, func(path, value []byte) bool {
		field := hostPrefix().ReplaceAllString(string(path), "")
		liftsDefault := (field == "MaskedPaths" || field == "ReadonlyPaths") && string(value) != "null"
		if (liftsDefault || !emptyValue.MatchString(string(value))) && len(unknown) < maxRefusedOptions {
			unknown = append(unknown, unknownOption(field))
		}
		return true
	})
	return unknown, err
}

var hostPrefix = lazyregexp.New(`(?i)^HostConfig\.`)

// emptyValue matches JSON that has only zero values. A name that begins with / is a member of a set of paths.
var emptyValue = lazyregexp.New(`^([\s\[\]{},]|null|false|0|""|"[^"/]*"\s*:)*$`)

// words is a command, which a client may also send as one string.
type words []string

func (w *words) UnmarshalJSON(data []byte) error {
	if !bytes.HasPrefix(data, []byte(`"`)) {
		if json.Unmarshal(data, (*[]string)(w)) != nil {
			return errors.New("a command, such as Cmd, must be a string or a list of strings")
		}
		return nil
	}
	*w = words{""}
	return json.Unmarshal(data, &(*w)[0])
}

// filters are the values of a list's filters, by name.
type filters map[string][]string

// readFilters reads the parameter "filters", and refuses those that are not among the supported names.
func readFilters(r request, supported ...string) (filters, error) {
	text, f := []byte(cmp.Or(r.param("filters"), "{}")), filters{}
	var sets map[string]map[string]bool
	if json.Unmarshal(text, &sets) == nil {
		for name, set := range sets {
			f[name] = slices.Collect(maps.Keys(set))
		}
	} else if err := json.Unmarshal(text, &f); err != nil {
		return nil, invalid("invalid filter: %v", err)
	}
	for name := range f {
		if !slices.Contains(supported, name) {
			return nil, refuse("the filter "+name, "use one of "+strings.Join(supported, ", "))
		}
	}
	return f, nil
}

// passes reports whether a filter is absent, or one of its values matches.
func (f filters) passes(name string, matches func(value string) bool) bool {
	return len(f[name]) == 0 || slices.ContainsFunc(f[name], matches)
}

// passesLabels reports whether an object has all labels that the filter of that name lists.
func (f filters) passesLabels(labels map[string]string) bool {
	return !slices.ContainsFunc(f["label"], func(label string) bool {
		key, value, exact := strings.Cut(label, "=")
		own, has := labels[key]
		return !has || exact && own != value
	})
}

// matchesAny returns a test of whether a regular expression matches any of some names.
func matchesAny(names ...string) func(pattern string) bool {
	return func(pattern string) bool {
		re, err := regexp.Compile(pattern)
		return err == nil && slices.ContainsFunc(names, re.MatchString)
	}
}
