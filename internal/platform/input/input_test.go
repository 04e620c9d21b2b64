package input

import (
	"strings"
	"testing"
	"time"
)

func TestDuration(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"0": 0, "90s": 90 * time.Second, "1h30m": 90 * time.Minute, "1d": day, "1.5d": 36 * time.Hour, "1d12h": 36 * time.Hour, "2w": 14 * day,
		"5min": 5 * time.Minute, " 2 hours ": 2 * time.Hour, "1D": day, "1h 30m": 90 * time.Minute, "-1d": -day, ".5d": 12 * time.Hour, "010d": 10 * day,
	} {
		if got, err := Duration(text); err != nil || got != want {
			t.Errorf("%q: %s, %v; want %s", text, got, err, want)
		}
	}
	for _, text := range []string{"", "-", "300", "d", "1M", "1y", "1d5", "1,5h", "1d-1h", "99999999w"} {
		if got, err := Duration(text); err == nil {
			t.Errorf("%q was read as %s", text, got)
		}
	}
}

func TestYAMLNamesTheMistakeAndItsLine(t *testing.T) {
	for text, want := range map[string]string{
		"a: 1\n---\nb: 2\n":             "line 2: the file has a second document",
		"a: 1\n---\n---\nb: 2\n":        "line 2: the file has a second document",
		"a: 1\n...\nb: 2\n":             "line 2: the file has a second document",
		"a:\n\tb: 1\n":                  "line 2: the line is indented with a tab",
		"a:\u00a01\nb: 2\n":             "line 1: the line has a no-break space",
		"a: 1\nb:\u00a02\n":             "line 2: the line has a no-break space",
		"a:\n  b:\u00a02\n":             "line 2: the line has a no-break space",
		"a:\n\u00a0\u00a0b: 2\n":        "line 2: the line has a no-break space",
		"a\u00a0: 1\n":                  "line 1: the line has a no-break space",
		"a: 1\n\u200bb: 2\n":            "line 2: the line has an invisible character (U+200B)",
		"a: 1\r\n# c\r\nb: Caf\xe9\r\n": "line 3: the text is not UTF-8",
		"```yaml\na: 1\n```\n":          "line 1: the line is a Markdown code fence",
		"a:\n  <<: {b: 1}\n":            "line 2: YAML anchors (&), aliases (*) and merges (<<)",
		"a: 1\nb: [\n":                  "line 2: not valid YAML",
	} {
		if _, err := Tree([]byte(text)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: %v; want %s", text, err, want)
		}
	}
	for _, text := range []string{
		"---\na: 1\n", "a: 1\n---\n", "a: 1\n...\n", "# c\n---\na: 1\n---\n# d\n", "%YAML 1.2\n---\na: 1\n", "# Caf\xe9\na: 1\n",
		"a: 1\rb: 2\r", "a: prix:\u00a010\n", "a: |\n  b:\u00a0c\n  ---\n",
	} {
		if body, err := Tree([]byte(text)); err != nil || len(body.Items) == 0 || body.Items[0].Key != "a" {
			t.Errorf("%q: %v, %v", text, body, err)
		}
	}
}
