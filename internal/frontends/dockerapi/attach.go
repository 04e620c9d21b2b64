package dockerapi

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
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

// logReader reads the output of a container's main process. The guest drops nothing that it has yet to read.
type logReader struct {
	c  *container
	id string
	containerlink.Opened
	stopRenewing func()
}

// openReader returns a reader that begins with the log's oldest entry, or else with its next.
func (c *container) openReader(history bool) (*logReader, error) {
	l := &logReader{c: c, id: rand.Text()}
	if err := c.call(c.ctx, containerlink.PathOpen, containerlink.Open{Reader: l.id, History: history}, &l.Opened); err != nil {
		return nil, err
	}
	c.observe(l.State)
	l.stopRenewing = periodic.Start(c.ctx, readerRenewal, func(ctx context.Context) {
		_ = c.guest.call(ctx, containerlink.PathRead, containerlink.Read{Reader: l.id, Renew: true}, nil) // the next read reports a failure
	})
	return l, nil
}

func (l *logReader) close() {
	l.stopRenewing()
	_, _ = l.c.change(l.c.ctx, containerlink.PathClose, containerlink.Read{Reader: l.id}) // later calls report a failure
}

// read passes entries to emit. It stops at the position end, or at the end of the container's run if end is negative.
func (l *logReader) read(ctx context.Context, end int64, emit func([]containerlink.Entry) error) error {
	for end < 0 || l.Position < end {
		var out containerlink.Output
		in := containerlink.Read{Reader: l.id, Position: l.Position, Exits: l.State.Exits}
		if err := l.c.call(ctx, containerlink.PathRead, in, &out); err != nil {
			return err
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
	if readErr != nil && l.c.isRemoved() && (l.Position < l.End || l.c.current().Exits > l.State.Exits) {
		return conflict("container %s was removed before all of its output was read", l.c.name)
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
	defer reader.close()
	stream, err := hijack(w, r, c.Config.Tty)
	if err != nil {
		return err
	}
	defer stream.close()
	// The request's own context would end with the client's input.
	ctx, detach := context.WithCancel(c.ctx)
	defer detach()
	end := reader.End
	if r.flag("stream") {
		end = -1
	}
	if r.flag("stream") && r.flag("stdin") && c.Config.OpenStdin {
		go func() {
			closes := c.Config.StdinOnce && !c.Config.Tty
			if reader.feed(ctx, stream.input, closes); !closes {
				detach()
			}
		}()
	}
	stdout, stderr := r.flag("stdout"), r.flag("stderr")
	err = reader.read(ctx, end, func(entries []containerlink.Entry) error {
		for _, e := range entries {
			if channel, wanted := channelOf(e, stdout, stderr); wanted && stream.write(channel, e.Data) != nil {
				return errDetached
			}
		}
		return nil
	})
	if err := reader.cutShort(err); err != nil {
		stream.fail(err)
	}
	return nil
}
