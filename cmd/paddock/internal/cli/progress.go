package cli

import (
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// IsTerminal reports whether stream, a reader or a writer, is a terminal.
func IsTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// ProgressLine shows progress: a bar that is redrawn on a terminal, and a line per phase elsewhere.
type ProgressLine struct {
	w        io.Writer
	terminal bool
	last     string
}

// NewProgressLine returns a ProgressLine that writes to w.
func NewProgressLine(w io.Writer) ProgressLine { return ProgressLine{w: w, terminal: IsTerminal(w)} }

// Unchanged reports whether the bar on a terminal was last drawn with key.
func (p *ProgressLine) Unchanged(key string) bool { return p.terminal && key == p.last }

const barWidth = 24

// Draw shows text next to a bar on a terminal. Elsewhere it prints text as a line whenever key
// changes.
func (p *ProgressLine) Draw(percent int, key, text string) {
	if p.terminal {
		done := percent * barWidth / 100
		Printf(p.w, "\r\x1b[K[%s%s] %s", strings.Repeat("=", done), strings.Repeat(" ", barWidth-done), text)
		p.last = key
		return
	}
	if key != p.last {
		Printf(p.w, "%v\n", text)
		p.last = key
	}
}

// End moves past the bar, so that other output starts on a new line.
func (p *ProgressLine) End() {
	if p.terminal && p.last != "" {
		fmt.Fprintln(p.w)
		p.last = ""
	}
}
