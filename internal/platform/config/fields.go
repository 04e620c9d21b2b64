package config

import (
	"cmp"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/input"
)

// field is one setting: a leaf of Config, described by its struct tags.
type field struct {
	key   string // dotted path in the file, such as master.listen
	env   string
	doc   string
	value reflect.Value // settable when the Config was given by address
	// aliasKey and aliasEnv are the setting's other names, if it has two. In the
	// result of fieldsOf, key and env are preferred and these are the originals.
	aliasKey, aliasEnv string
}

// alias returns the same setting under its other names.
func (f field) alias() field {
	f.key, f.env, f.aliasKey, f.aliasEnv = f.aliasKey, f.aliasEnv, f.key, f.env
	return f
}

// withAliases returns each setting once for each of its keys.
func withAliases(fields []field) []field {
	var all []field
	for _, f := range fields {
		all = append(all, f)
		if f.aliasKey != "" {
			all = append(all, f.alias())
		}
	}
	return all
}

// fieldsOf returns every setting of c in the order of the file.
func fieldsOf(c *Config) []field { return walk("", reflect.ValueOf(c).Elem()) }

func walk(prefix string, v reflect.Value) []field {
	var all []field
	for i := range v.NumField() {
		tag := v.Type().Field(i).Tag
		key := prefix + tag.Get("yaml")
		if v.Field(i).Kind() == reflect.Struct {
			all = append(all, walk(key+".", v.Field(i))...)
			continue
		}
		f := field{key: key, env: tag.Get("env"), doc: tag.Get("doc"), value: v.Field(i)}
		if name, env, ok := strings.Cut(tag.Get("preferred"), ","); ok {
			f.key, f.env, f.aliasKey, f.aliasEnv = prefix+name, env, f.key, f.env
		}
		all = append(all, f)
	}
	return all
}

func (f field) secret() bool { return f.value.Type() == reflect.TypeFor[Secret]() }

func (f field) list() bool { return f.value.Kind() == reflect.Slice }

// text formats the value as in a file or variable, with secrets redacted.
func (f field) text() string {
	switch v := f.value.Interface().(type) {
	case time.Duration:
		return formatDuration(v)
	case []string:
		return strings.Join(v, ",")
	case string:
		if strings.HasSuffix(f.key, "addr") || strings.HasSuffix(f.key, "url") || strings.HasSuffix(f.key, "endpoint") {
			return redacted(v)
		}
		return v
	default:
		return fmt.Sprint(v)
	}
}

// userinfo matches the user and password of a URL, with or without its scheme.
var userinfo = regexp.MustCompile(`^(\w+://)?([^:/@]*:)?.*@`)

// redacted hides the password in a URL, even in one that does not parse.
func redacted(s string) string { return userinfo.ReplaceAllString(s, "${1}${2}xxxxx@") }

// raw returns the value in a comparable form.
func (f field) raw() any {
	if list, ok := f.value.Interface().([]string); ok {
		return strings.Join(list, "\x00")
	}
	return f.value.Interface()
}

// formatDuration omits trailing zero units: 10m, not 10m0s.
func formatDuration(d time.Duration) string {
	s := d.String()
	for _, zero := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(s, zero) {
			s = s[:len(s)-2]
		}
	}
	return s
}

// set parses text into the setting. Errors cannot leak a secret, because a Secret accepts any text.
func (f field) set(text string) error {
	switch f.value.Interface().(type) {
	case time.Duration:
		d, err := input.Duration(text)
		if err != nil {
			return fmt.Errorf("%q: %w", text, err)
		}
		f.value.SetInt(int64(d))
		return nil
	case []string:
		if f.key == groupsKey {
			return f.setList(splitGroupRules(text))
		}
		return f.setList(strings.Split(text, ","))
	}
	switch f.value.Kind() {
	case reflect.String:
		if strings.HasPrefix(f.key, "auth.") {
			// Keys and tokens contain no whitespace, but are often copied with a trailing newline.
			text = cmp.Or(strings.TrimSpace(text), text)
		}
		f.value.SetString(text)
	case reflect.Bool:
		b, err := input.Bool(text)
		if err != nil {
			return f.typeError(text, "true or false")
		}
		f.value.SetBool(b)
	case reflect.Int:
		n, err := strconv.Atoi(strings.TrimSpace(text))
		if err != nil {
			return f.typeError(text, "a whole number")
		}
		f.value.SetInt(int64(n))
	case reflect.Float64:
		x, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
		if err != nil {
			return f.typeError(text, "a number")
		}
		f.value.SetFloat(x)
	default:
		panic("config: no reader for a setting of type " + f.value.Type().String())
	}
	return nil
}

// setList sets the value to the non-blank parts.
func (f field) setList(parts []string) error {
	list := []string{}
	for _, p := range parts {
		if p = strings.TrimSpace(p); p != "" {
			list = append(list, p)
		}
	}
	f.value.Set(reflect.ValueOf(list))
	return nil
}

func (f field) typeError(text, what string) error {
	return fmt.Errorf("%q: must be %s", text, what)
}
