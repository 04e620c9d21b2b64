package runcmd

import (
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
)

// screen serializes the output of several runs, so that no line mixes them.
type screen struct {
	mu          sync.Mutex
	out, status io.Writer
	open        *transcript // whose line has not ended, if any
	err         error       // the first failure of out
}

// text prints untrusted text. first goes before its first line and rest before the others, so that
// the text cannot imitate other output. If from's last line has not ended, the text continues it.
func (s *screen) text(from *transcript, first, rest, text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var b strings.Builder
	if s.open != from {
		s.endLineLocked()
	}
	prefix := first
	for line := range strings.Lines(text) {
		body, ended := strings.CutSuffix(line, "\n")
		body = strings.TrimSuffix(body, "\r")
		if s.open == nil && body == "" {
			b.WriteString(strings.TrimRight(prefix, " "))
		} else if s.open == nil {
			b.WriteString(prefix)
		}
		b.WriteString(cli.Escape(body, "\t"))
		if s.open, prefix = from, rest; ended {
			b.WriteByte('\n')
			s.open = nil
		}
	}
	s.writeLocked(b.String())
}

// endLine ends the line that from has begun, if any.
func (s *screen) endLine(from *transcript) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == from {
		s.endLineLocked()
	}
}

func (s *screen) endLineLocked() {
	if s.open != nil {
		s.writeLocked("\n")
		s.open = nil
	}
}

func (s *screen) writeLocked(text string) {
	if s.err == nil && text != "" {
		_, s.err = io.WriteString(s.out, text)
	}
}

// failure returns the first error in writing the output.
func (s *screen) failure() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// statusf prints progress to standard error. The values are escaped.
func (s *screen) statusf(format string, values ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endLineLocked()
	cli.Printf(s.status, format, values...)
}

// showItem prints one of a series of values: a line of JSON, a YAML document, or what table writes.
func (s session) showItem(v any, table func(io.Writer)) error {
	s.screen.mu.Lock()
	defer s.screen.mu.Unlock()
	s.screen.endLineLocked()
	switch s.Output {
	case "json":
		return cli.WriteJSON(s.Stdout, v, "")
	case "yaml":
		fmt.Fprintln(s.Stdout, "---")
	}
	return s.Show(v, table)
}
