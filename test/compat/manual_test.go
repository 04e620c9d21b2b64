package compat

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

var (
	wordForm = regexp.MustCompile(`\w+`)
	// memberForm matches the details that have a name of their own. The others describe their subject.
	memberForm = regexp.MustCompile(`^(?:field|method|request|response|query) (\S+)`)
)

// manual is the set of words in the documents that users follow.
type manual map[string]bool

func readManual(t *testing.T) manual {
	m := manual{}
	for _, pattern := range []string{"README.md", "docs/*.md", "docs/guides/*.md", "docs/reference/*.md", "api/*.yaml", "sdk/python/README.md"} {
		paths, err := filepath.Glob(filepath.Join(repository, pattern))
		check(t, err)
		for _, path := range paths {
			text, err := os.ReadFile(path)
			check(t, err)
			for _, word := range wordForm.FindAllString(string(text), -1) {
				m[word] = true
			}
		}
	}
	return m
}

// shows reports whether the manual has the last word of a name. A name without words, such as "/", needs none.
func (m manual) shows(name string) bool {
	words := wordForm.FindAllString(name, -1)
	return len(words) == 0 || m[words[len(words)-1]]
}

// shown returns the items that the manual names. A member counts without its type, which a program need not name.
func (m manual) shown(all surface) surface {
	s := surface{}
	for it := range all {
		name := it.subject
		if member := memberForm.FindStringSubmatch(it.detail); member != nil {
			name = member[1]
		}
		if m.shows(name) {
			s[it] = true
			s.add(it.subject)
		}
	}
	return s
}

func TestWhatCountsAsShown(t *testing.T) {
	all := parse("client.Hidden\n\tconst string\nclient.Result\n\tfield ID string\n\tfield Secret string\nclient.Shown\n\tconst string\n")
	want := "client.Result\n\tfield ID string\nclient.Shown\n\tconst string\n"
	if got := (manual{"ID": true, "Shown": true}).shown(all).String(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
