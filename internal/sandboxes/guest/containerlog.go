package guest

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"time"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
)

const (
	logBatch      = 256 << 10 // one read returns about this many bytes
	maxLogReaders = 256
)

// containerLog is the output of a container's main process. The container's lock guards it. Each entry in its file
// has the stream, the time and the length of its data, and then that data.
type containerLog struct {
	file    *os.File
	entries int64
	size    int64
	readers map[string]*logReader
}

const entryHeader = 1 + 8 + 4 // bytes

// logReader is a client that reads the log, and may write input.
type logReader struct {
	opened   containerlink.Opened
	position int64 // it has the entries before this one
	offset   int64 // of that entry in the file
	calls    int   // in progress
	expiry   *time.Timer
	sequence int64 // of its last write
	writing  bool  // the process has not taken that write yet
}

// nextEntry reads an entry, or skips its data unless keep is set. It returns the entry's size in the file.
func nextEntry(from *bufio.Reader, keep bool) (e containerlink.Entry, size int64, err error) {
	var header [entryHeader]byte
	if _, err := io.ReadFull(from, header[:]); err != nil {
		return e, 0, err
	}
	n := int(binary.BigEndian.Uint32(header[9:]))
	e = containerlink.Entry{Stderr: header[0] != 0, Time: int64(binary.BigEndian.Uint64(header[1:]))} //nolint:gosec // it was an int64
	if keep && n <= maxContainerRequest {
		e.Data = make([]byte, n)
		_, err = io.ReadFull(from, e.Data)
	} else {
		_, err = from.Discard(n)
	}
	return e, int64(entryHeader + n), err
}

// from returns the part of the file that begins at an offset.
func (l *containerLog) from(offset int64) *bufio.Reader {
	return bufio.NewReaderSize(io.NewSectionReader(l.file, offset, l.size-offset), int(min(l.size-offset, 64<<10)))
}

// reopen continues the log of an earlier guest after its last whole entry.
func (l *containerLog) reopen(name string) (err error) {
	if l.file, err = os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return err
	}
	for all := bufio.NewReaderSize(l.file, 64<<10); ; l.entries++ {
		_, size, err := nextEntry(all, false)
		if err != nil {
			return ignore.Error(ignore.Error(err, io.EOF), io.ErrUnexpectedEOF)
		}
		l.size += size
	}
}

// appendOutput adds to the log. Once the log has lost output, it takes no more. It takes c.mu itself.
func (c *container) appendOutput(e *envdpb.ProcessEvent_DataEvent) {
	data, stream := e.GetStdout(), byte(0)
	switch {
	case e.GetStderr() != nil:
		data, stream = e.GetStderr(), 1
	case e.GetPty() != nil:
		data = e.GetPty()
	}
	entry := binary.BigEndian.AppendUint64(append(make([]byte, 0, entryHeader+len(data)), stream), uint64(time.Now().UnixNano()))
	entry = append(binary.BigEndian.AppendUint32(entry, uint32(len(data))), data...) //nolint:gosec // a piece of output is small
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.state.LogError != "" {
		return
	}
	if c.log.size+int64(len(entry)) > c.g.logSize {
		c.state.LogError = fmt.Sprintf("its output exceeds the limit of %d MiB", c.g.logSize>>20)
	} else if _, err := c.log.file.WriteAt(entry, c.log.size); err != nil {
		c.state.LogError = "its output could not be stored: " + err.Error()
	}
	if c.state.LogError != "" {
		c.publish()
		return
	}
	c.log.entries++
	c.log.size += int64(len(entry))
	c.changed.Broadcast()
}

func (c *container) openReader(_ context.Context, o containerlink.Open) (containerlink.Opened, error) {
	if r := c.log.readers[o.Reader]; r != nil {
		return r.opened, nil
	}
	if len(c.log.readers) >= maxLogReaders {
		return containerlink.Opened{}, apiErrorf(connect.CodeFailedPrecondition, fault.StateConflict, "the container's output already has %d readers", maxLogReaders)
	}
	r := &logReader{}
	if !o.History {
		r.position, r.offset = c.log.entries, c.log.size
	}
	r.expiry = time.AfterFunc(c.g.commands.grace, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if r.calls == 0 {
			c.removeReader(o.Reader)
		}
	})
	if c.log.readers == nil {
		c.log.readers = map[string]*logReader{}
	}
	c.log.readers[o.Reader] = r
	c.state.Readers++
	c.publish()
	r.opened = containerlink.Opened{Position: r.position, End: c.log.entries, State: c.state}
	return r.opened, nil
}

func (c *container) removeReader(id string) {
	if r := c.log.readers[id]; r != nil {
		r.expiry.Stop()
		delete(c.log.readers, id)
		c.state.Readers--
		c.publish()
	}
}

func (c *container) closeReader(_ context.Context, r containerlink.Read) (containerlink.State, error) {
	c.removeReader(r.Reader)
	return c.state, nil
}

// useReader returns a reader, which does not expire until done is called.
func (c *container) useReader(id string) (r *logReader, done func(), err error) {
	if r = c.log.readers[id]; r == nil {
		return nil, nil, apiErrorf(connect.CodeNotFound, fault.OutputLost, "the container no longer keeps output for this client, which was disconnected for too long")
	}
	r.calls++
	return r, func() {
		r.calls--
		r.expiry.Reset(c.g.commands.grace)
	}, nil
}

func (c *container) read(ctx context.Context, in containerlink.Read) (out containerlink.Output, err error) {
	r, done, err := c.useReader(in.Reader)
	if err != nil {
		return out, err
	}
	defer done()
	if in.Renew {
		return out, nil
	}
	if in.Position > c.log.entries {
		return out, noPosition(in.Position)
	}
	if err := c.await(ctx, func() bool { return in.Position < c.log.entries || c.state.Exits != in.Exits }); err != nil {
		return out, err
	}
	if in.Position < r.position {
		return out, noPosition(in.Position)
	}
	from := c.log.from(r.offset)
	for at, size := r.position, int64(0); at < c.log.entries && size < logBatch; at++ {
		e, n, err := nextEntry(from, at >= in.Position)
		switch {
		case err != nil:
			return out, noPosition(at)
		case at < in.Position:
			r.position, r.offset = at+1, r.offset+n
		default:
			out.Entries, size = append(out.Entries, e), size+n+chunkCost
		}
	}
	out.More, out.State = in.Position+int64(len(out.Entries)) < c.log.entries, c.state
	return out, nil
}

func noPosition(position int64) error {
	return apiErrorf(connect.CodeNotFound, fault.OutputLost, "the container's log has no position %d", position)
}

// write accepts input once the process has taken the reader's previous input. Input for a run that has ended is dropped.
func (c *container) write(ctx context.Context, in containerlink.Write) (none struct{}, err error) {
	r, done, err := c.useReader(in.Reader)
	if err != nil {
		return none, err
	}
	defer done()
	ended := func() bool { return c.state.Exits != r.opened.State.Exits }
	if err := c.await(ctx, func() bool { return ended() || c.state.Running && !r.writing }); err != nil {
		return none, err
	}
	if ended() || in.Sequence <= r.sequence || c.main == nil || c.main.in == nil {
		return none, nil
	}
	r.sequence = in.Sequence
	r.writing = true
	go func(to *input) {
		_ = to.write(context.WithoutCancel(ctx), in.Data) // the process's exit interrupts it
		if in.End && !to.terminal {
			to.close()
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		r.writing = false
		c.changed.Broadcast()
	}(c.main.in)
	return none, nil
}
