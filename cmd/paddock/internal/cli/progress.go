package cli

import (
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/paddock-dev/paddock/client"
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

// DrawJob draws the progress of a template's job.
func DrawJob(p *ProgressLine, j *client.Job) {
	text := fmt.Sprintf("%3d%% %-14s", j.Progress, strings.ToLower(j.Phase))
	pull := ""
	if j.PullTotalBytes > 0 {
		pull = fmt.Sprintf(" pulled %d/%d MiB, %d/%d layers", j.PullDoneBytes>>20, j.PullTotalBytes>>20, j.PullDoneLayers, j.PullTotalLayers)
	}
	if j.ExpectedNodeCount > 0 {
		pull = fmt.Sprintf(" hosts %d/%d ready, %d failed", j.ReadyNodeCount, j.ExpectedNodeCount, j.FailedNodeCount)
	}
	if j.QueuePosition > 0 {
		text = fmt.Sprintf("%3d%% waiting for a builder", j.Progress)
		pull = fmt.Sprintf(", %d of %d in the queue", j.QueuePosition, j.QueueLength)
	}
	p.Draw(j.Progress, text, text+pull)
}
