package dockerapi

import (
	"bytes"
	"cmp"
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
)

const (
	maxLine    = 16 << 10 // a longer line is split, as in Docker
	timeLayout = "2006-01-02T15:04:05.000000000Z "
)

// logQuery selects the lines of a log.
type logQuery struct {
	stdout, stderr, timestamps bool
	since, until               int64 // in Unix nanoseconds; 0 means no bound
	tail                       int   // negative for all lines
}

func readLogQuery(r request) (logQuery, error) {
	q := logQuery{stdout: r.flag("stdout"), stderr: r.flag("stderr"), timestamps: r.flag("timestamps"), tail: -1}
	if !q.stdout && !q.stderr {
		return q, invalid("Bad parameters: you must choose at least one stream")
	}
	var sinceErr, untilErr, tailErr error
	q.since, sinceErr = parseTime(r.param("since"))
	q.until, untilErr = parseTime(r.param("until"))
	if text := r.param("tail"); text != "" && text != "all" {
		q.tail, tailErr = strconv.Atoi(text)
	}
	if err := cmp.Or(sinceErr, untilErr, tailErr); err != nil {
		return q, invalid("since and until must be Unix times, and tail a number: %v", err)
	}
	return q, nil
}

// parseTime reads seconds with an optional fraction, and returns nanoseconds.
func parseTime(text string) (int64, error) {
	seconds, fraction, _ := strings.Cut(text, ".")
	return strconv.ParseInt(seconds+(fraction + "000000000")[:9], 10, 64)
}

// lineSplitter turns pieces of output into lines, because clients take each frame of a log for one.
type lineSplitter struct {
	partial [2]containerlink.Entry // the unfinished line of standard output, and of standard error
}

// split returns the lines that the entries complete.
func (s *lineSplitter) split(entries []containerlink.Entry) (lines []containerlink.Entry) {
	for _, e := range entries {
		line := &s.partial[0]
		if e.Stderr {
			line = &s.partial[1]
		}
		for piece := range bytes.Lines(e.Data) {
			if len(line.Data) == 0 {
				*line = containerlink.Entry{Stderr: e.Stderr, Time: e.Time}
			}
			line.Data = append(line.Data, piece...)
			if piece[len(piece)-1] == '\n' || len(line.Data) >= maxLine {
				lines = append(lines, *line)
				line.Data = nil
			}
		}
	}
	return lines
}

// rest returns the unfinished lines.
func (s *lineSplitter) rest() (lines []containerlink.Entry) {
	for _, line := range s.partial {
		if len(line.Data) > 0 {
			lines = append(lines, line)
		}
	}
	return lines
}

// send writes the lines that q selects.
func (q logQuery) send(out output, lines []containerlink.Entry) error {
	to, frames := out.w, &bytes.Buffer{}
	out.w = frames
	for _, line := range lines {
		channel, wanted := channelOf(line, q.stdout, q.stderr)
		if !wanted || line.Time < q.since || q.until > 0 && line.Time > q.until {
			continue
		}
		if q.timestamps {
			line.Data = append(time.Unix(0, line.Time).UTC().AppendFormat(nil, timeLayout), line.Data...)
		}
		_ = out.write(channel, line.Data) // a buffer never fails
	}
	_, err := frames.WriteTo(to)
	return err
}

func (c *container) serveLogs(w http.ResponseWriter, r request) error {
	q, err := readLogQuery(r)
	if err != nil {
		return err
	}
	reader, err := c.openReader(true)
	if err != nil {
		return err
	}
	flush := http.NewResponseController(w).Flush
	queue := newBacklog(writerFunc(func(data []byte) (int, error) {
		n, err := w.Write(data)
		return n, cmp.Or(err, flush())
	}))
	out := output{queue, c.Config.Tty}
	w.Header().Set("Content-Type", out.contentType())
	_ = flush() // the client may have left
	defer queue.close()
	defer reader.close()
	err = q.copy(r.Context(), reader, r.flag("follow") && reader.State.Running, out)
	if r.Context().Err() != nil && c.s.ctx.Err() == nil { // The client has left.
		return nil
	}
	if err := reader.cutShort(err); err != nil {
		out.fail(err)
		panic(http.ErrAbortHandler)
	}
	return nil
}

// copy sends the lines that the log has, and with follow those until the end of the run.
func (q logQuery) copy(ctx context.Context, reader *logReader, follow bool, out output) error {
	var splitter lineSplitter
	var last []containerlink.Entry
	emit := func(entries []containerlink.Entry) error {
		return q.send(out, splitter.split(entries))
	}
	keepLast := func(lines []containerlink.Entry) {
		last = append(last, lines...)
		last = last[max(0, len(last)-q.tail):]
	}
	past := emit
	if q.tail >= 0 {
		past = func(entries []containerlink.Entry) error {
			keepLast(splitter.split(entries))
			return nil
		}
	}
	if err := reader.read(ctx, reader.End, past); err != nil {
		return err
	}
	if !follow && q.tail >= 0 {
		keepLast(splitter.rest())
		return q.send(out, last)
	}
	if err := q.send(out, last); err != nil {
		return err
	}
	if follow {
		if q.until > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithDeadline(ctx, time.Unix(0, q.until))
			defer cancel()
		}
		if err := reader.read(ctx, -1, emit); err != nil {
			return err
		}
	}
	return q.send(out, splitter.rest())
}
