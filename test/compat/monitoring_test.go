package compat

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

var monitoringDir = filepath.Join(repository, "deploy/monitoring")

// promQuery is an expression, and the text that refers to the labels of its result.
type promQuery struct{ expr, text string }

func monitoringQueries(t *testing.T) (all []promQuery) {
	var rules struct {
		Groups []struct {
			Rules []struct {
				Expr        string
				Annotations map[string]string
			}
		}
	}
	var dashboard struct {
		Panels []struct {
			Targets []struct{ Expr, LegendFormat string }
		}
	}
	text, err := os.ReadFile(filepath.Join(monitoringDir, "alerts.yaml"))
	check(t, err)
	check(t, yaml.Unmarshal(text, &rules))
	text, err = os.ReadFile(filepath.Join(monitoringDir, "dashboard.json"))
	check(t, err)
	check(t, json.Unmarshal(text, &dashboard))
	for _, r := range rules.Groups[0].Rules {
		all = append(all, promQuery{r.Expr, fmt.Sprint(r.Annotations)})
	}
	alerts := len(all)
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			all = append(all, promQuery{strings.ReplaceAll(target.Expr, "$__rate_interval", "5m"), target.LegendFormat})
		}
	}
	if alerts == 0 || alerts == len(all) {
		t.Fatal("found no alerts or no panels")
	}
	return all
}

var (
	selectorForm = regexp.MustCompile(`\b(paddock_\w+)(?:\{([^}]*)\})?`)
	matcherForm  = regexp.MustCompile(`(\w+)(=~|!~|!=|=)"([^"]*)"`)
	labelUseForm = regexp.MustCompile(`\bby \(([^)]*)\)|\{\{ ?(?:\$labels\.)?(\w+) ?\}\}`)
)

// unknownNames returns the metrics, labels and fault codes in q that the product does not have.
func unknownNames(q promQuery, series map[string][]string) (unknown []string) {
	available := []string{"job", "instance"}
	for _, selector := range selectorForm.FindAllStringSubmatch(q.expr, -1) {
		labels, ok := series[selector[1]]
		if available = append(available, labels...); !ok {
			unknown = append(unknown, selector[1])
		}
		for _, m := range matcherForm.FindAllStringSubmatch(selector[2], -1) {
			if !slices.Contains(labels, m[1]) {
				unknown = append(unknown, m[1])
			}
			for value := range strings.SplitSeq(m[3], "|") {
				if m[1] == "outcome" && m[2] == "=~" && !slices.ContainsFunc(fault.All(), func(c *fault.Code) bool { return c.Name == value }) {
					unknown = append(unknown, value)
				}
			}
		}
	}
	for _, use := range labelUseForm.FindAllStringSubmatch(q.expr+q.text, -1) {
		for label := range strings.SplitSeq(use[1]+use[2], ", ") {
			if !slices.Contains(available, label) {
				unknown = append(unknown, label)
			}
		}
	}
	return unknown
}

func TestMonitoringUsesRealMetrics(t *testing.T) {
	series := map[string][]string{}
	for _, m := range declaredMetrics(t, "cmd", "internal") {
		if m.kind == "histogram" {
			series[m.name+"_count"], series[m.name+"_sum"], series[m.name+"_bucket"] = m.labels, m.labels, append(slices.Clip(m.labels), "le")
		} else {
			series[m.name] = m.labels
		}
	}
	wrong := promQuery{`sum by (a) (paddock_b + paddock_build_seconds_count{c="1",outcome=~"internal|d"})`, "{{ $labels.e }}"}
	if got := strings.Join(unknownNames(wrong, series), " "); got != "paddock_b c d a e" {
		t.Errorf("in a wrong query, the check found %q", got)
	}
	for _, q := range monitoringQueries(t) {
		if unknown := unknownNames(q, series); len(unknown) > 0 {
			t.Errorf("%s: unknown: %s", q.expr, unknown)
		}
	}
}

func TestPrometheusAcceptsTheRulesAndQueries(t *testing.T) {
	tier.Integration(t)
	promtool, err := service.Program("promtool")
	check(t, err)
	rules := "groups:\n- name: queries\n  rules:\n"
	for i, q := range monitoringQueries(t) {
		rules += fmt.Sprintf("  - {record: query%d, expr: %q}\n", i, q.expr)
	}
	queries := filepath.Join(t.TempDir(), "queries.yaml")
	check(t, os.WriteFile(queries, []byte(rules), 0o600))
	for _, args := range [][]string{{"check", "rules", "alerts.yaml", queries}, {"test", "rules", "alerts_test.yaml"}} {
		cmd := exec.CommandContext(t.Context(), promtool, args...)
		cmd.Dir = monitoringDir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", args[0], err, out)
		}
	}
}
