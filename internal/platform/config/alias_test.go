package config_test

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
)

// aliased is a setting with two names: the preferred one, then the original.
type aliased struct {
	section           string
	names, variables  [2]string
	value, other, bad string
}

var aliases = []aliased{
	{"master", [2]string{"transition_timeout", "life_timeout"}, [2]string{"PADDOCK_TRANSITION_TIMEOUT", "PADDOCK_LIFE_TIMEOUT"}, "7m", "3m", "0s"},
	{"master", [2]string{"audit_retention", "audit_kept"}, [2]string{"PADDOCK_AUDIT_RETENTION", "PADDOCK_AUDIT_KEPT"}, "7m", "8m", "0s"},
	{"workspace_api.jwt", [2]string{"max_lifetime", "max_life"}, [2]string{"PADDOCK_JWT_MAX_LIFETIME", "PADDOCK_JWT_MAX_LIFE"}, "7m", "8m", "0s"},
	{"cubelet", [2]string{"allowed_redirects", "redirect_to"}, [2]string{"PADDOCK_ALLOWED_REDIRECTS", "PADDOCK_REDIRECT_TO"}, "a:1", "b:2", "a"},
}

func (a aliased) key(i int) string { return a.section + "." + a.names[i] }

// options sets name i to first and, unless it is empty, the other name to second.
func (a aliased) options(t *testing.T, inFile bool, i int, first, second string) config.LoadOptions {
	t.Helper()
	if !inFile {
		return config.LoadOptions{Environ: []string{a.variables[i] + "=" + first, a.variables[1-i] + "=" + second}}
	}
	text := fmt.Sprintf("%s: {%s: %q, %s: %q}", strings.ReplaceAll(a.section, ".", ": {"), a.names[i], first, a.names[1-i], second)
	return config.LoadOptions{File: file(t, text+strings.Repeat("}", strings.Count(a.section, ".")))}
}

// expect checks that both keys show a.value with the given source, and that the
// YAML output has the preferred key and reads back.
func (a aliased) expect(t *testing.T, o config.LoadOptions, source string) {
	t.Helper()
	l, err := config.Read(o)
	if err != nil || len(l.Notices) > 0 {
		t.Fatalf("%+v: %v, notices %q", o, err, l.Notices)
	}
	shown := map[string]config.Setting{}
	for _, s := range l.Settings() {
		shown[s.Key] = s
	}
	for i, variable := range a.variables {
		if s := shown[a.key(i)]; strings.Trim(fmt.Sprint(s.Value), "[]") != a.value || s.Env != variable || !strings.HasPrefix(s.Source, source) {
			t.Errorf("%+v: %s is %+v, want %s from %s", o, a.key(i), s, a.value, source)
		}
	}
	text, err := l.YAML()
	if err != nil || !strings.Contains(string(text), " "+a.names[0]+": ") {
		t.Fatalf("YAML lacks %s: %v", a.key(0), err)
	}
	again, _, err := config.Load(config.LoadOptions{File: file(t, string(text))})
	if err != nil || !reflect.DeepEqual(again.Master, l.Master) || again.WorkspaceAPI.JWT != l.WorkspaceAPI.JWT || !reflect.DeepEqual(again.Redirects(), l.Redirects()) {
		t.Errorf("YAML does not read back: %v", err)
	}
}

func TestAliasesSetTheSameSetting(t *testing.T) {
	for _, a := range aliases {
		for i := range 2 {
			a.expect(t, a.options(t, true, i, a.value, ""), "file ")
			a.expect(t, a.options(t, true, i, a.value, a.value), "file ")
			a.expect(t, a.options(t, false, i, a.value, ""), "environment "+a.variables[i])
			a.expect(t, a.options(t, false, i, a.value, a.value), "environment ")
			// The environment overrides the file, whichever name each uses.
			o := a.options(t, true, i, a.other, "")
			o.Environ = []string{a.variables[1-i] + "=" + a.value}
			a.expect(t, o, "environment "+a.variables[1-i])
		}
	}
}

func TestAliasErrors(t *testing.T) {
	fails := func(o config.LoadOptions, want ...string) {
		t.Helper()
		_, _, err := config.Load(o)
		for _, text := range want {
			if !errors.Is(err, fault.BadConfig) || !strings.Contains(err.Error(), text) {
				t.Errorf("got %v, want bad_config with %q", err, text)
			}
		}
	}
	for _, a := range aliases {
		for i := range 2 {
			fails(a.options(t, true, i, a.value, a.other), ":1: "+a.key(1-i)+": conflicts with "+a.key(i)+" at ")
			fails(a.options(t, false, i, a.value, a.other), a.variables[1]+": conflicts with "+a.variables[0]+";")
			// An invalid value is reported under the name that was used.
			fails(a.options(t, true, i, a.bad, ""), ":1: "+a.key(i)+": ")
			fails(a.options(t, false, i, a.bad, ""), a.key(i)+": ", "(from "+a.variables[i]+")")
		}
	}
}
