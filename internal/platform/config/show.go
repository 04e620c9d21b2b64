package config

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/goccy/go-yaml"
)

// YAML renders the configuration as a loadable file, with each value's source in a comment. Secrets are
// redacted and commented out, so the placeholder is never loaded as a value. A setting with two keys
// appears under the preferred one.
func (l *Loaded) YAML() ([]byte, error) {
	var out bytes.Buffer
	var open []string // the sections that enclose the previous line
	for _, f := range fieldsOf(&l.Config) {
		path := strings.Split(f.key, ".")
		sections, name := path[:len(path)-1], path[len(path)-1]
		for i, s := range sections {
			if i >= len(open) || open[i] != s {
				fmt.Fprintf(&out, "%s%s:\n", indent(i), s)
				open = append(open[:i:i], s)
			}
		}
		open = open[:len(sections)]
		value, err := f.yaml()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", f.key, err)
		}
		mark := ""
		if f.secret() {
			mark = "# "
		}
		fmt.Fprintf(&out, "%s%s%s: %s # %s\n", indent(len(sections)), mark, name, value, l.from.of(f))
	}
	return out.Bytes(), nil
}

// Setting is an effective value and its source.
type Setting struct {
	Key string `json:"key"`
	// Value is a string, number, boolean or list of strings. A duration is a string with its unit, and a
	// secret is redacted.
	Value  any    `json:"value"`
	Source string `json:"source"`   // see sources.of
	Env    string `json:"variable"` // the environment variable that sets it
}

// Settings returns every setting, in the order of the file. A setting with two
// keys is listed under both.
func (l *Loaded) Settings() []Setting {
	var all []Setting
	for _, f := range withAliases(fieldsOf(&l.Config)) {
		all = append(all, Setting{f.key, f.plain(), l.from.of(f), f.env})
	}
	return all
}

// plain returns the value as a basic JSON type.
func (f field) plain() any {
	switch v := f.value.Interface().(type) {
	case bool, int, float64, []string:
		return v
	}
	return f.text()
}

func indent(depth int) string { return strings.Repeat("  ", depth) }

// yaml returns the value on one line.
func (f field) yaml() (string, error) {
	var v any = f.text()
	switch {
	case f.list():
		v = f.value.Interface()
	case f.value.CanInt() && f.value.Type().Name() == "int", f.value.CanFloat():
		return f.text(), nil
	case f.text() == "true" || f.text() == "false":
		return f.text(), nil
	}
	b, err := yaml.MarshalWithOptions(v, yaml.Flow(true), yaml.JSON())
	return strings.TrimSpace(string(b)), err
}
