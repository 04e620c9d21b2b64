package scheduler_test

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/scheduler"
)

func TestRuleAliases(t *testing.T) {
	for _, c := range []struct {
		section, format   string
		names             [2]string // the preferred key, then the original
		value, other, bad string
	}{
		{"observer", "observer: {%s}", [2]string{"degraded_reserve", "blind_share"}, "0.3", "0.2", "1.5"},
		{"breaker", "breaker: {%s}", [2]string{"cooldown", "pause"}, "7s", "5s", "-1s"},
		{"breaker", "breaker: {%s}", [2]string{"max_cooldown", "max_pause"}, "7s", "8s", "soon"},
		{"queue", "queue: {%s}", [2]string{"service_time", "service"}, "7s", "8s", "-1s"},
		{"external.scorers[0]", `external: {scorers: [{name: a, url: "http://127.0.0.1:9", %s}]}`, [2]string{"cooldown", "pause"}, "7s", "8s", "2h"},
	} {
		parse := func(pairs ...string) (*scheduler.Rules, error) {
			rules, _, err := scheduler.ParseRules(fmt.Appendf(nil, "scheduler:\n  "+c.format, strings.Join(pairs, ", ")))
			return rules, err
		}
		want, err := parse(c.names[1] + ": " + c.value)
		if err != nil {
			t.Fatal(err)
		}
		if text, err := want.YAML(); err != nil || !strings.Contains(string(text), " "+c.names[0]+": "+c.value) {
			t.Errorf("YAML lacks %s: %s (%v)\n%s", c.names[0], c.value, err, text)
		}
		for i, name := range c.names {
			one, second, at := name+": ", c.names[1-i]+": ", "line 2: scheduler."+c.section+"."
			for _, pairs := range [][]string{{one + c.value}, {one + c.value, second + c.value}, {one + "null", second + c.value}} {
				if got, err := parse(pairs...); err != nil || !reflect.DeepEqual(got, want) {
					t.Errorf("%q: %v, or other rules than with %s", pairs, err, c.names[1])
				}
			}
			for text, pairs := range map[string][]string{
				at + second + "conflicts with scheduler." + c.section + "." + name + ";": {one + c.value, second + c.other},
				at + name + " ": {one + c.bad},
			} {
				if _, err := parse(pairs...); !errors.Is(err, fault.BadConfig) || !strings.Contains(err.Error(), text) {
					t.Errorf("%q: got %v, want bad_config with %q", pairs, err, text)
				}
			}
		}
	}
}
