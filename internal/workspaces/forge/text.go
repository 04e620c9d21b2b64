package forge

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

const (
	zeroWidthSpace = "\u200b"
	wrapColumn     = 100
)

var (
	terminalEscape = lazyregexp.New("\x1b\\[[0-9;?]*[ -/]*[@-~]")
	lineBreaks     = strings.NewReplacer("\r\n", "\n", "\r", "\n", "\u0085", "\n", "\u2028", "\n", "\u2029", "\n")

	// triggers match what forges and bots act on even in a code block, in a title, or in the commit
	// message that a merge makes of both. A zero-width space goes between the two groups.
	triggers = []lazyregexp.Regexp{
		lazyregexp.New(`(@)([\pL\pN_.])`),  // mentions, and commands to bots
		lazyregexp.New(`(?m)^(\s*/)(\pL)`), // slash commands
		lazyregexp.New(`(?i)([#!]|\bGH-)(\d)`),
		lazyregexp.New(`(?i)(cl|fi|resol|impl|reop)((?:os|x|v|ement|en)[a-z]*(?::\s*|\s+)(?:issues?\s+)?\S*[-/:]\d)`), // before a URL or a tracker's key
		lazyregexp.New(`(?i)(\[)((?:skip|no)[ _-](?:ci|actions)|(?:ci|actions)[ _-]skip)`),
		lazyregexp.New(`(<)(!--)`), // Paddock's markers, and those of bots
	}
)

// plain returns valid UTF-8 with Unix line breaks, and without terminal escapes and invisible characters.
func plain(text string) string {
	return strings.Map(func(r rune) rune {
		if r != '\n' && r != '\t' && (unicode.IsControl(r) || unicode.Is(unicode.Cf, r)) {
			return -1
		}
		return r
	}, lineBreaks.Replace(terminalEscape().ReplaceAllString(text, "")))
}

func oneLine(text string) string { return strings.Join(strings.Fields(plain(text)), " ") }

// disarm makes plain text inert without changing how it looks.
func disarm(text string) string {
	for _, trigger := range triggers {
		text = trigger().ReplaceAllString(text, "${1}"+zeroWidthSpace+"${2}")
	}
	return text
}

// codeBlock returns text as an indented code block of at most limit bytes, which must follow a
// blank line outside any list. Unlike a fence, indentation has no end that the text could contain. A
// longer text loses its end, or with tail its start.
func codeBlock(text string, limit int, tail bool) string {
	clip := fault.Clip
	if tail {
		clip = fault.ClipEnd
	}
	for keep := limit; ; keep = keep * 3 / 4 { // indentation and disarming add bytes
		part := plain(clip(text, keep))
		switch {
		case len(text) <= keep:
		case tail:
			part = "[the start is left out]\n" + part
		default:
			part += "\n[the rest is left out]"
		}
		block := "    " + strings.ReplaceAll(disarm(wrap(strings.Trim(part, "\n"))), "\n", "\n    ")
		if len(block) <= limit || keep == 0 {
			return block
		}
	}
}

// wrap breaks long lines at spaces, because a code block does not.
func wrap(text string) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		column := 0
		for word := range strings.SplitAfterSeq(line, " ") {
			width := utf8.RuneCountInString(word)
			if column > 0 && column+width > wrapColumn+1 && strings.TrimSpace(word) != "" {
				out.WriteByte('\n')
				column = 0
			}
			out.WriteString(word)
			column += width
		}
	}
	return out.String()
}
