package guest

import (
	"context"
	"slices"
	"time"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
)

const (
	logBatch      = 256 << 10 // one read returns about this many bytes
	maxLogReaders = 256
)

// containerLog is the recent output of a container's main process. The container's lock guards it.
type containerLog struct {
	entries []containerlink.Entry
	begin   int64 // the position of entries[0]
	cost    int
	readers map[string]*logReader
}

// logReader is a client that reads the log, and may write input.
type logReader struct {
	opened   containerlink.Opened
	position int64 // it has the entries before this one
	calls    int   // in progress
	expiry   *time.Timer
	sequence int64 // of its last write
	writing  bool  // the process has not taken that write yet
}

func (l *containerLog) end() int64 { return l.begin + int64(len(l.entries)) }

// makeRoom drops the oldest entries until the log has room, and reports whether its readers allowed that.
func (l *containerLog) makeRoom() bool {
	needed := l.end()
	for _, r := range l.readers {
		needed = min(needed, r.position)
	}
	for l.cost >= containerlink.LogSize && l.begin < needed {
		l.cost -= len(l.entries[0].Data) + chunkCost
		l.entries[0] = containerlink.Entry{}
		l.entries = l.entries[1:]
		l.begin++
	}
	return l.cost < containerlink.LogSize
}

// appendOutput adds to the log. It waits for room, which blocks the process as a full pipe would. It takes c.mu itself.
func (c *container) appendOutput(e *envdpb.ProcessEvent_DataEvent) {
	entry := containerlink.Entry{Time: time.Now().UnixNano(), Data: e.GetStdout()}
	switch {
	case e.GetStderr() != nil:
		entry.Stderr = true
		entry.Data = e.GetStderr()
	case e.GetPty() != nil:
		entry.Data = e.GetPty()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for !c.log.makeRoom() && c.main != nil { // After the exit, only what the pipes hold is left, and no reader may delay the status.
		c.changed.Wait()
	}
	c.log.entries = append(c.log.entries, entry)
	c.log.cost += len(entry.Data) + chunkCost
	c.changed.Broadcast()
}

func (c *container) openReader(_ context.Context, o containerlink.Open) (containerlink.Opened, error) {
	if r := c.log.readers[o.Reader]; r != nil {
		return r.opened, nil
	}
	if len(c.log.readers) >= maxLogReaders {
		return containerlink.Opened{}, apiErrorf(connect.CodeFailedPrecondition, fault.StateConflict, "the container's output already has %d readers", maxLogReaders)
	}
	r := &logReader{position: c.log.end()}
	if o.History {
		r.position = c.log.begin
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
	r.opened = containerlink.Opened{Position: r.position, End: c.log.end(), State: c.state}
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
	if in.Position < r.position || in.Position > c.log.end() {
		return out, apiErrorf(connect.CodeNotFound, fault.OutputLost, "the container's log has no position %d", in.Position)
	}
	r.position = in.Position
	c.changed.Broadcast()
	if err := c.await(ctx, func() bool { return in.Position < c.log.end() || c.state.Exits != in.Exits }); err != nil {
		return out, err
	}
	if in.Position < c.log.begin { // The reader was closed, or has moved on, during the wait.
		return out, apiErrorf(connect.CodeNotFound, fault.OutputLost, "the container's log has no position %d", in.Position)
	}
	rest := c.log.entries[in.Position-c.log.begin:]
	n := 0
	for size := 0; n < len(rest) && size < logBatch; n++ {
		size += len(rest[n].Data) + chunkCost
	}
	return containerlink.Output{Entries: slices.Clone(rest[:n]), More: n < len(rest), State: c.state}, nil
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
