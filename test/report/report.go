package main

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
)

const module = "github.com/paddock-dev/paddock/"

// event is a line of `go test -json`. Test is empty in the events of a whole package.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
}

// running is a package whose tests have started and not yet finished.
type running struct {
	output []event
	// actions has the latest action of each test, such as "run", "pause" or "pass".
	actions map[string]string
}

type report struct {
	out, times      io.Writer
	total, finished int
	running         map[string]*running
	// results counts the top-level tests that ended with "pass", "fail" and "skip".
	results   map[string]int
	printedAt time.Time
}

func newReport(out, times io.Writer, packages int) *report {
	return &report{out: out, times: times, total: packages, running: map[string]*running{}, results: map[string]int{}, printedAt: time.Now()}
}

func (r *report) printf(format string, args ...any) {
	fmt.Fprintf(r.out, format, args...)
	r.printedAt = time.Now()
}

// add takes one line of the output of go test.
func (r *report) add(line []byte) {
	var e event
	if json.Unmarshal(line, &e) != nil {
		r.printf("%s", line)
		return
	}
	if e.Package == "" { // the compiler or the linker has a message
		r.printf("%s", e.Output)
		return
	}
	p := r.running[e.Package]
	if p == nil {
		p = &running{actions: map[string]string{}}
		r.running[e.Package] = p
	}
	ended := e.Action == "pass" || e.Action == "fail" || e.Action == "skip"
	switch {
	case e.Action == "output":
		p.output = append(p.output, e)
	case e.Test != "":
		p.actions[e.Test] = e.Action
		if ended && !isSubtest(e.Test) {
			r.results[e.Action]++
			r.recordTime(e)
		}
	case ended:
		r.finish(e, p)
	}
}

func isSubtest(name string) bool { return strings.Contains(name, "/") }

func (r *report) recordTime(e event) {
	if e.Action != "skip" {
		fmt.Fprintln(r.times, strings.TrimSpace(fmt.Sprintf("%.2f %s %s", e.Elapsed, strings.TrimPrefix(e.Package, module), e.Test)))
	}
}

// finish prints a package's result in the format of go test, followed by the number of finished packages.
func (r *report) finish(e event, p *running) {
	delete(r.running, e.Package)
	r.finished++
	r.recordTime(e)
	result := "ok  "
	if e.Action == "fail" {
		result = "FAIL"
		r.printFailures(p)
		if !slices.Contains(slices.Collect(maps.Values(p.actions)), "fail") {
			r.results["fail"]++ // the package crashed or did not compile, which must show in the summary
		}
	}
	r.printf("%s\t%s\t%.1fs\t[%d/%d]\n", result, e.Package, e.Elapsed, r.finished, r.total)
}

// printFailures prints a package's own output, and that of each test that failed or never finished.
// The lines of a test stay together, although tests that run in parallel write them in turns.
func (r *report) printFailures(p *running) {
	var order []string
	lines := map[string][]string{}
	for _, e := range p.output {
		action := p.actions[e.Test]
		isFraming := strings.HasPrefix(e.Output, "=== ") || e.Output == "FAIL\n" || strings.HasPrefix(e.Output, "FAIL\t")
		if action == "pass" || action == "skip" || isFraming {
			continue
		}
		if lines[e.Test] == nil {
			order = append(order, e.Test)
		}
		if !strings.HasPrefix(e.Output, "--- FAIL: "+e.Test+" ") {
			lines[e.Test] = append(lines[e.Test], e.Output)
		} else if isSubtest(e.Test) {
			lines[e.Test] = slices.Insert(lines[e.Test], 0, "    "+e.Output)
		} else {
			lines[e.Test] = slices.Insert(lines[e.Test], 0, e.Output)
		}
	}
	for _, test := range order {
		r.printf("%s", strings.Join(lines[test], ""))
	}
}

// printRunning names each unfinished package, with one of the tests that it is running.
func (r *report) printRunning() {
	var names []string
	for _, path := range slices.Sorted(maps.Keys(r.running)) {
		name := strings.TrimPrefix(path, module)
		actions := r.running[path].actions
		for _, test := range slices.Sorted(maps.Keys(actions)) {
			if actions[test] == "run" || actions[test] == "cont" {
				name += " (" + test + ")"
				break
			}
		}
		names = append(names, name)
	}
	if len(names) == 0 {
		r.printf("    still compiling\n")
		return
	}
	r.printf("    still running: %s\n", strings.Join(names, ", "))
}

func (r *report) summary() string {
	return fmt.Sprintf("%d passed, %d failed, %d skipped", r.results["pass"], r.results["fail"], r.results["skip"])
}
