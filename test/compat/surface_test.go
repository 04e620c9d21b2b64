// Package compat checks that everything in the released surface still exists:
// routes, commands, settings, fault codes, metrics, protos, Go packages and the Python SDK.
// It reads today's surface from the code, never from generated documents.
package compat

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const repository = "../.."

// surface is a set of items. An item is a subject, such as a route or a command,
// alone or with one of its details.
type surface map[item]bool

type item struct{ subject, detail string }

func (s surface) add(subject string, details ...string) {
	s[item{subject: subject}] = true
	for _, d := range details {
		s[item{subject, d}] = true
	}
}

// optional marks an input that may be left out. It may not become required, but a
// required one may become optional.
const optional = " (optional)"

func (s surface) sorted() []item {
	return slices.SortedFunc(maps.Keys(s), func(a, b item) int {
		return strings.Compare(a.subject+"\n"+a.detail, b.subject+"\n"+b.detail)
	})
}

// missingFrom lists the items of s that today lacks, without the details of a
// subject that is gone altogether.
func (s surface) missingFrom(today surface) (lost []string) {
	for _, it := range s.sorted() {
		switch {
		case today[it], today[item{it.subject, it.detail + optional}]:
		case it.detail == "":
			lost = append(lost, it.subject)
		case today[item{subject: it.subject}]:
			lost = append(lost, it.subject+": "+it.detail)
		}
	}
	return lost
}

// String returns each subject on a line, followed by its details, indented.
func (s surface) String() string {
	var b strings.Builder
	for _, it := range s.sorted() {
		if it.detail == "" {
			b.WriteString(it.subject + "\n")
		} else {
			b.WriteString("\t" + it.detail + "\n")
		}
	}
	return b.String()
}

func parse(text string) surface {
	s, subject := surface{}, ""
	for line := range strings.Lines(text) {
		if detail, indented := strings.CutPrefix(strings.TrimSuffix(line, "\n"), "\t"); indented {
			s.add(subject, detail)
		} else {
			subject = detail
			s.add(subject)
		}
	}
	return s
}

// TestReleasedSurface compares today's surface with the baseline. With RELEASE=1 it
// then makes the baseline what the manual shows of today's surface.
func TestReleasedSurface(t *testing.T) {
	release := os.Getenv("RELEASE") != ""
	for kind, read := range map[string]func(*testing.T) surface{
		"routes": routes, "commands": commands, "settings": settings, "faults": faults, "metrics": metrics, "protos": protos, "packages": packages,
		"python": python,
	} {
		t.Run(kind, func(t *testing.T) {
			path := filepath.Join("baseline", kind+".txt")
			text, err := os.ReadFile(path)
			if !release || !errors.Is(err, fs.ErrNotExist) {
				check(t, err)
			}
			released, today := parse(string(text)), read(t)
			if lost := released.missingFrom(today); len(lost) > 0 {
				t.Fatalf("released %s are gone or changed; restore them, or see docs/compatibility.md:\n%s", kind, strings.Join(lost, "\n"))
			}
			if release {
				released = today
				// The previous release's roles and the guests in saved memory need all protos, and the manual refers to Python's help.
				if kind != "protos" && kind != "python" {
					released = readManual(t).shown(today)
				}
				check(t, os.WriteFile(path, []byte(released.String()), 0o644))
			}
			if len(released) == 0 {
				t.Errorf("%s is empty", path)
			}
		})
	}
}

func TestWhatCountsAsMissing(t *testing.T) {
	released := parse("a\n\tgone\n\tloosened\n\ttightened (optional)\nb\n\tdetail\nc\n")
	today := parse("a\n\tloosened (optional)\n\tnew\n\ttightened\nc\nd\n")
	if got, want := released.missingFrom(today), []string{"a: gone", "a: tightened (optional)", "b"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
