package dockerapi

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/periodic"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
)

const (
	// readerRenewal keeps a reader open in the guest while its client is slow to take output.
	readerRenewal = 30 * time.Second
	inputChunk    = 128 << 10
)

// logReader reads the output of a container's main process.
type logReader struct {
	c  *container
	id string
	containerlink.Opened
	stopRenewing func()
	counted      bool // in c.readers
}

// openReader returns a reader that begins with the log's oldest entry, or else with its next.
func (c *container) openReader(history bool) (*logReader, error) {
	l := &logReader{c: c, id: rand.Text()}
	if err := c.call(c.ctx, containerlink.PathOpen, containerlink.Open{Reader: l.id, History: history}, &l.Opened); err != nil {
		return nil, err
	}
	c.observe(l.State)
	// A reader that waits for a start must not delay a removal. After that start, the guest's own count covers it.
	l.counted = l.State.Running || l.Position < l.End
	if l.counted {
		c.update(func() { c.readers++ })
	}
	l.stopRenewing = periodic.Start(c.ctx, readerRenewal, func(ctx context.Context) {
		_ = c.guest.call(ctx, containerlink.PathRead, containerlink.Read{Reader: l.id, Renew: true}, nil) // the next read reports a failure
	})
	return l, nil
}

func (l *logReader) close() {
	l.stopRenewing()
	defer l.uncount()
	_, _ = l.c.change(l.c.ctx, containerlink.PathClose, containerlink.Read{Reader: l.id}) // later calls report a failure
}

// uncount says that the reader has fetched all of the output so far.
func (l *logReader) uncount() {
	if l.counted {
		l.counted = false
		l.c.update(func() { l.c.readers-- })
	}
}

// read passes entries to emit. It stops at the position end, or at the end of the container's run if end is negative.
func (l *logReader) read(ctx context.Context, end int64, emit func([]containerlink.Entry) error) error {
	for end < 0 || l.Position < end {
		var out containerlink.Output
		if state := l.c.current(); end < 0 && l.Position >= l.End && !state.Running && state.Exits == l.State.Exits {
			l.uncount()
		}
		in := containerlink.Read{Reader: l.id, Position: l.Position, Exits: l.State.Exits}
		if err := l.c.call(ctx, containerlink.PathRead, in, &out); err != nil {
			return err
		}
		if !l.counted && len(out.Entries) > 0 {
			l.counted = true
			l.c.update(func() { l.c.readers++ })
		}
		l.c.observe(out.State)
		if end >= 0 {
			out.Entries = out.Entries[:min(int64(len(out.Entries)), end-l.Position)]
		}
		l.Position += int64(len(out.Entries))
		if err := emit(out.Entries); err != nil {
			return err
		}
		if out.State.Exits != l.State.Exits && !out.More {
			break
		}
	}
	return nil
}

// cutShort returns an error if Paddock has failed the container, or if its removal has ended a read while output
// may have been left. readErr is the result of that read.
func (l *logReader) cutShort(readErr error) error {
	if readErr != nil && !errors.Is(readErr, errDetached) && l.c.isRemoved() && (l.Position < l.End || l.c.current().Exits > l.State.Exits) {
		err := conflict("container %s was removed before all of its output was read", l.c.name)
		l.c.s.recordFailure(l.c.name, err) // docker-py takes a stream that is cut short for a whole one.
		return err
	}
	if _, local := errors.AsType[*fs.PathError](readErr); local {
		return l.c.lose(readErr)
	}
	return l.c.failed()
}

// feed sends a client's input to the main process until it ends. With closeAtEnd, the process's input then ends too.
func (l *logReader) feed(ctx context.Context, input io.Reader, closeAtEnd bool) {
	buffer := make([]byte, inputChunk)
	for in := (containerlink.Write{Reader: l.id}); ; {
		n, readErr := input.Read(buffer)
		in.Sequence++
		in.Data = buffer[:n]
		in.End = readErr != nil && closeAtEnd
		if l.c.call(ctx, containerlink.PathWrite, in, nil) != nil || readErr != nil {
			return
		}
	}
}

// channelOf returns the channel of an entry, and whether the request asks for that one.
func channelOf(e containerlink.Entry, stdout, stderr bool) (channel byte, wanted bool) {
	if e.Stderr {
		return channelStderr, stderr
	}
	return channelStdout, stdout
}

// errDetached ends an attachment whose client has left.
var errDetached = errors.New("the client has detached")

func (c *container) serveAttach(w http.ResponseWriter, r request) error {
	if err := checkDetachKeys(r, r.param("detachKeys")); err != nil {
		return err
	}
	if c.current().Paused {
		return conflict("container %s is paused, unpause the container before attach", c.name)
	}
	reader, err := c.openReader(r.flag("logs"))
	if err != nil {
		return err
	}
	stream, err := hijack(w, r, c.Config.Tty)
	if err != nil {
		reader.close()
		return err
	}
	defer stream.close()
	queue := newBacklog(stream.w)
	defer queue.close()
	defer reader.close()
	out := output{queue, c.Config.Tty}
	// The request's own context would end with the client's input.
	ctx, detach := context.WithCancel(c.ctx)
	defer detach()
	end := reader.End
	if r.flag("stream") {
		end = -1
	}
	feeds, closes := r.flag("stream") && r.flag("stdin") && c.Config.OpenStdin, c.Config.StdinOnce && !c.Config.Tty
	go func() {
		defer detach()
		if feeds {
			reader.feed(ctx, stream.input, closes)
		}
		if !feeds || closes {
			stream.awaitHangUp(ctx)
		}
	}()
	stdout, stderr := r.flag("stdout"), r.flag("stderr")
	err = reader.read(ctx, end, func(entries []containerlink.Entry) error {
		for _, e := range entries {
			if channel, wanted := channelOf(e, stdout, stderr); wanted {
				if err := out.write(channel, e.Data); err != nil {
					return err
				}
			}
		}
		return nil
	})
	if err := reader.cutShort(err); err != nil {
		out.fail(err)
	}
	return nil
}
