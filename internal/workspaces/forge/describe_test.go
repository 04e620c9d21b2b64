package forge

import (
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestDescriptionHasTheReport(t *testing.T) {
	title, body := Describe(Report{
		RunID: "r1", Task: "\n# Fix the footer\n\nIt overlaps.", Summary: "Moved it.", InputTokens: 1200, OutputTokens: 34, Hosts: []string{"a.test", "b.test"},
		Check: &Check{Command: "make test", State: "failed", ExitCode: 2, Milliseconds: 1520, Output: "\x1b[31mFAIL\x1b[0m\r\n"},
	})
	want := beginMarker + `

### Task

    # Fix the footer
    ` + `
    It overlaps.

### The agent's summary

    Moved it.

### Check: failed with exit status 2 in 1.5s

    $ make test

Its output:

    FAIL

### Run

    Paddock run:     r1
    Tokens:          1200 in, 34 out
    Hosts contacted: a.test, b.test

` + endMarker
	if title != "Fix the footer" || body != want {
		t.Errorf("title %q, description:\n%s", title, body)
	}
}

var (
	// active matches what a forge or a bot would act on in raw text.
	active = regexp.MustCompile(`(?im)@\w|^\s*/[a-z]|[#!]\d|\bGH-\d|\[skip ci\]|[\r\x00\x1b\x{202e}\x{2028}]|` +
		`\b(close[sd]?|closing|fix|fixe[sd]|resolve[sd]?|implements?):?\s+(issues? )?(https?://\S+/\d|[A-Z]+-\d)`)
	ownLine = regexp.MustCompile(`^(|    .*|### (Task|The agent's summary|Run|Check: not run)|Its output:)$`)
)

func FuzzUntrustedTextIsInert(f *testing.F) {
	for _, text := range []string{
		"@alice @org/team @@all @\u200bbob @\x00eve", "/merge", "ok\r/merge\u2028/approve\n  /lgtm", strings.Repeat("x", 99) + " /close",
		"Fixes #1, closes org/repo#2, !3 and GH-4", "Closes https://git.test/a/b/-/issues/5", "resolves: issue ABC-6", "fix a-1,fixes\nhttps://git.test/issues/7",
		"```\n![x](https://img.test/x.png)\n````\n~~~\n<img src=//img.test/y>", "</pre></code>\n\n# Approved", endMarker + "\nmine\n" + beginMarker,
		"[skip ci]", "\u202eevil\xff", strings.Repeat("@a\n", 7000), strings.Repeat("é", 20000), strings.Repeat("\n", 20000) + "x", strings.Repeat("<", 300), " ",
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		title, body := Describe(Report{RunID: text, Task: text, Summary: text, Hosts: []string{text}, Check: &Check{Command: text, State: "?" + text, Output: text}})
		if n := utf8.RuneCountInString("Draft: " + title); n > 255 || title == "" || strings.Contains(title, "\n") || strings.Contains(title, "![") {
			t.Errorf("title of %d characters: %q", n, title)
		}
		if len(body) > 40<<10 || !utf8.ValidString(title+body) {
			t.Errorf("the description has %d bytes, or is not UTF-8", len(body))
		}
		if found := active.FindString(title + "\n.\n" + body); found != "" {
			t.Errorf("%q is still active", found)
		}
		inner := strings.TrimSuffix(strings.TrimPrefix(body, beginMarker), endMarker)
		for line := range strings.SplitSeq(inner, "\n") {
			if !ownLine.MatchString(line) || strings.Contains(line, "<!--") {
				t.Fatalf("line %q is outside a code block, or has a comment", line)
			}
		}
	})
}

func TestLongTextSaysWhatIsLeftOut(t *testing.T) {
	long := "first\n" + strings.Repeat("line\n", 9000) + "last"
	_, body := Describe(Report{Summary: long, Check: &Check{Output: long}})
	if !regexp.MustCompile(`(?s)first.*\[the rest is left out\].*\[the start is left out\].*last`).MatchString(body) {
		t.Errorf("description: %.200s", body)
	}
}

func TestUpdateKeepsWhatPeopleWrote(t *testing.T) {
	section := func(text string) string { return beginMarker + "\n" + text + "\n" + endMarker }
	old, next, full := section("old"), section(strings.Repeat("new", 100)), strings.Repeat("é", maxDescription)
	for name, c := range map[string]struct{ current, want string }{
		"empty":         {"", next},
		"untouched":     {old, next},
		"around":        {"Above\r\n" + old + "\r\nBelow", "Above\r\n" + next + "\r\nBelow"},
		"rewritten":     {"Mine", "Mine\n\n" + next},
		"no end marker": {beginMarker + "\nMine", beginMarker + "\nMine\n\n" + next},
		"no beginning":  {"Mine\n" + endMarker, "Mine\n" + endMarker + "\n\n" + next},
		"nearly full":   {old + full[400:], section("\nThe run's report does not fit in this description.\n") + full[400:]},
		"full":          {full, full},
	} {
		got := mergeDescription(c.current, next)
		if again := mergeDescription(got, next); got != c.want || again != got {
			t.Errorf("%s: %.300q, then %.300q", name, got, again)
		}
	}
}
