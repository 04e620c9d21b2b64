package guest

import (
	"context"
	"errors"
	"io"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
)

const (
	chunkSize = 32 << 10 // maximum bytes of output per event
	// outputGracePeriod is how long output is still relayed after a process exits. A background child may
	// hold the pipes open forever.
	outputGracePeriod = 500 * time.Millisecond
	// pipeSize is the capacity of a pipe, and so the most that an exited process can leave unread.
	pipeSize = 64 << 10
)

// process is a process started through the API. Its output goes to its subscribers, and the slowest applies
// backpressure, so nothing accumulates. Without subscribers, output is dropped.
type process struct {
	config   *envdpb.ProcessConfig
	tag      *string
	child    *child // nil for a start command that failed to start
	in       *input // nil if started without stdin
	outputs  []output
	order    *pipeOrder    // nil unless it runs in a container, without a terminal
	ended    chan struct{} // closed after the process has exited and its output is relayed
	recorder *recorder     // nil if output is not logged

	cwd       string
	detached  bool
	startedAt time.Time
	endedAt   time.Time   // valid once ended is closed
	overdue   atomic.Bool // its timeout has passed
	history   history

	mu          sync.Mutex
	subscribers map[*subscriber]struct{}
	ring        *ring // nil if output is not retained
	end         *envdpb.ProcessEvent_EndEvent
}

// output is an output stream of a process, with the function that wraps its data in an event.
type output struct {
	file   *os.File
	stderr bool
	wrap   func([]byte) *envdpb.ProcessEvent_DataEvent
}

// subscriber receives every event of a process until gone is closed.
type subscriber struct {
	events chan *envdpb.ProcessEvent
	gone   <-chan struct{}
}

func (p *process) pid() uint32 {
	if p.child == nil {
		return 0
	}
	return uint32(p.child.pid)
}

// start starts a process. If first is not nil, it is subscribed before any output is read.
func (g *Guest) start(l launchSpec, first *subscriber) (*process, error) {
	started, err := g.container.Load().admit(l)
	if err != nil {
		return nil, err
	}
	defer started()
	prog, err := g.prepare(l)
	if err != nil {
		return nil, err
	}
	p := &process{config: l.config, tag: l.tag, ended: make(chan struct{}), subscribers: map[*subscriber]struct{}{}}
	p.cwd, p.detached, p.startedAt = prog.cwd, l.detached, time.Now()
	p.history.keep, p.history.awaited = l.detached, l.reattachable
	if l.retainOutput {
		p.ring = &ring{}
	}
	if l.isStart() {
		p.recorder = g.recorder
	}
	if first != nil {
		p.subscribers[first] = struct{}{}
	}
	childFDs, err := p.openStreams(l)
	if err == nil && l.pty == nil && g.container.Load() != nil {
		p.order, err = newPipeOrder(p.outputs)
	}
	if err == nil {
		err = chownStreams(childFDs, l.user)
	}
	if err == nil && p.in == nil {
		childFDs, err = prependEmptyInput(childFDs)
	}
	if err == nil {
		p.child, err = g.reaper.spawn(func() (family, error) { return prog.fork(l.user, childFDs, l.pty != nil) })
	}
	closeFDs(childFDs)
	if err != nil {
		p.close()
		return nil, streamSetupError(err)
	}
	preferForOOMKill(p.child.pid)
	if l.isStart() {
		g.startCommand.adopt(p)
	}
	if !g.table.add(p) {
		_ = g.reaper.signal(p.child, syscall.SIGKILL) // the guest is shutting down
	}
	g.background(func() { g.supervise(p) })
	return p, nil
}

// streamSetupError converts a failure to open pipes or a terminal to an API error.
func streamSetupError(err error) error {
	if r := (*apiError)(nil); errors.As(err, &r) {
		return err
	}
	if errors.Is(err, syscall.ENOENT) {
		return apiErrorf(connect.CodeFailedPrecondition, fault.StateConflict, "the sandbox has no terminals: /dev/ptmx or /dev/pts is missing")
	}
	return fileError("pipe or terminal", err)
}

// openStreams creates the pipes or the terminal and returns the child's descriptors, without an unused input.
func (p *process) openStreams(l launchSpec) (childFDs []uintptr, err error) {
	if l.pty != nil {
		ptmx, fd, err := openTerminal(l.pty.GetSize())
		if err != nil {
			return nil, err
		}
		p.in = newInput(ptmx, true)
		p.outputs = []output{{ptmx, false, func(b []byte) *envdpb.ProcessEvent_DataEvent {
			return &envdpb.ProcessEvent_DataEvent{Output: &envdpb.ProcessEvent_DataEvent_Pty{Pty: b}}
		}}}
		return []uintptr{uintptr(fd), uintptr(fd), uintptr(fd)}, nil
	}
	if l.stdin {
		in := [2]int{-1, -1}
		if err := syscall.Pipe2(in[:], syscall.O_CLOEXEC); err != nil {
			return nil, err
		}
		childFDs = append(childFDs, uintptr(in[0]))
		file, err := pollableFile(in[1])
		if err != nil {
			return childFDs, err
		}
		p.in = newInput(file, false)
	}
	for i, wrap := range []func([]byte) *envdpb.ProcessEvent_DataEvent{
		func(b []byte) *envdpb.ProcessEvent_DataEvent {
			return &envdpb.ProcessEvent_DataEvent{Output: &envdpb.ProcessEvent_DataEvent_Stdout{Stdout: b}}
		},
		func(b []byte) *envdpb.ProcessEvent_DataEvent {
			return &envdpb.ProcessEvent_DataEvent{Output: &envdpb.ProcessEvent_DataEvent_Stderr{Stderr: b}}
		},
	} {
		out := [2]int{-1, -1}
		if err := syscall.Pipe2(out[:], syscall.O_CLOEXEC); err != nil {
			return childFDs, err
		}
		childFDs = append(childFDs, uintptr(out[1]))
		file, err := pollableFile(out[0])
		if err != nil {
			return childFDs, err
		}
		p.outputs = append(p.outputs, output{file: file, stderr: i == 1, wrap: wrap})
	}
	return childFDs, nil
}

// prependEmptyInput adds /dev/null as the standard input. Given a pipe, programs such as ripgrep read it
// in place of their default input. A sandbox that has lost the device gets an empty pipe.
func prependEmptyInput(outputs []uintptr) ([]uintptr, error) {
	fd, err := syscall.Open(os.DevNull, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		var pipe [2]int
		if err := syscall.Pipe2(pipe[:], syscall.O_CLOEXEC); err != nil {
			return outputs, err
		}
		fd, _ = pipe[0], syscall.Close(pipe[1])
	}
	return append([]uintptr{uintptr(fd)}, outputs...), nil
}

// chownStreams gives a child's pipes or terminal to its user, who could not reopen
// them as /dev/stdout or /dev/stderr otherwise. A terminal keeps its group.
func chownStreams(childFDs []uintptr, u account) error {
	if int(u.uid) == guestUID {
		return nil
	}
	for _, fd := range childFDs {
		if err := syscall.Fchown(int(fd), int(u.uid), -1); err != nil {
			return err
		}
	}
	return nil
}

// pollableFile wraps the guest's end of a pipe so that it supports deadlines. The child's end stays
// blocking, as programs expect.
func pollableFile(fd int) (*os.File, error) {
	if err := syscall.SetNonblock(fd, true); err != nil {
		return nil, errors.Join(err, syscall.Close(fd))
	}
	return os.NewFile(uintptr(fd), "pipe"), nil
}

func closeFDs(list []uintptr) {
	for i, fd := range list {
		if i == 0 || fd != list[0] { // a terminal uses one descriptor for all three streams
			_ = syscall.Close(int(fd)) // the child has its own copy
		}
	}
}

// close closes the guest's ends of the streams.
func (p *process) close() {
	if p.in != nil {
		p.in.close()
	}
	p.order.close()
	for _, o := range p.outputs {
		_ = o.file.Close() // read ends: nothing is lost
	}
}

// supervise relays output until the process exits and records its status. It then discards the output of
// any remaining children, because closing the pipes would kill them.
func (g *Guest) supervise(p *process) {
	var pumps, drains sync.WaitGroup
	batch := &batcher{emit: p.broadcast}
	emit := batch.add
	if p.in != nil { // Whoever writes the input may be waiting for each answer.
		emit = p.broadcast
	}
	// The pumps take over what the ordered reader leaves, which is usually only the end of each pipe.
	relayInOrder := sync.OnceFunc(func() { p.order.relay(emit) })
	for _, o := range p.outputs {
		ready := make(chan struct{})
		pumps.Add(1)
		drains.Go(func() {
			defer o.file.Close()
			relayInOrder()
			open := pump(o, emit)
			pumps.Done()
			<-ready
			if open {
				_, _ = io.Copy(io.Discard, o.file) // returns when the last writer closes
			}
		})
		defer close(ready)
	}
	<-p.child.done
	p.endedAt = time.Now()
	p.order.setDeadline(p.endedAt.Add(outputGracePeriod))
	for _, o := range p.outputs {
		_ = o.file.SetReadDeadline(time.Now().Add(outputGracePeriod)) // the file may be closed
	}
	pumps.Wait()
	batch.flush()
	p.finish(p.child.status)
	g.startCommand.recordExit(p, p.child.status, p.endedAt)
	g.table.retire(p)
	if p.in != nil {
		p.in.close()
	}
	close(p.ended)
	g.background(drains.Wait)
}

// pump relays one stream until it ends or its deadline passes, and reports whether it is still open.
func pump(o output, emit func(output, []byte)) (open bool) {
	buffer := make([]byte, chunkSize)
	for {
		n, err := o.file.Read(buffer)
		emit(o, buffer[:n])
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return flushPipe(o, buffer, emit)
		case err != nil:
			return false // a terminal ends with EIO, a pipe with EOF
		}
	}
}

// flushPipe relays the output that an exited process left in the pipe because its subscribers were slow.
func flushPipe(o output, buffer []byte, emit func(output, []byte)) (open bool) {
	if err := o.file.SetReadDeadline(time.Time{}); err != nil {
		return false
	}
	raw, err := o.file.SyscallConn()
	if err != nil {
		return false
	}
	for sum := 0; sum < pipeSize; {
		n, err := 0, error(nil)
		if rawErr := raw.Read(func(fd uintptr) bool {
			n, err = syscall.Read(int(fd), buffer)
			return true
		}); rawErr != nil {
			return false
		}
		if n <= 0 {
			return errors.Is(err, syscall.EAGAIN) || errors.Is(err, syscall.EINTR)
		}
		emit(o, buffer[:n])
		sum += n
	}
	return true
}

// broadcast sends data to the log, the history, the ring buffer and every subscriber.
func (p *process) broadcast(o output, data []byte) {
	if len(data) == 0 {
		return
	}
	if p.recorder != nil {
		p.recorder.add(data)
	}
	p.mu.Lock()
	if len(p.subscribers) == 0 && p.ring == nil {
		p.mu.Unlock()
		p.history.add(o.stderr, data, false)
		return
	}
	data = append([]byte(nil), data...)
	p.history.add(o.stderr, data, true)
	e := &envdpb.ProcessEvent{Event: &envdpb.ProcessEvent_Data{Data: o.wrap(data)}}
	if p.ring != nil {
		p.ring.add(e, len(data))
	}
	list := make([]*subscriber, 0, len(p.subscribers))
	for sub := range p.subscribers {
		list = append(list, sub)
	}
	p.mu.Unlock()
	for _, sub := range list {
		select {
		case sub.events <- e:
		case <-sub.gone:
		}
	}
}

// subscribe adds a subscriber and returns the retained output.
func (p *process) subscribe(sub *subscriber) []*envdpb.ProcessEvent {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.end == nil {
		p.subscribers[sub] = struct{}{}
	}
	if p.ring == nil {
		return nil
	}
	return p.ring.all()
}

func (p *process) unsubscribe(sub *subscriber) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.subscribers, sub)
}

func (p *process) finish(w syscall.WaitStatus) {
	e := &envdpb.ProcessEvent_EndEvent{ExitCode: int32(w.ExitStatus()), Exited: w.Exited(), Status: statusText(w)}
	if w.Signaled() || e.ExitCode != 0 {
		e.Error = proto.String(e.Status)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.end = e
}

// statusText formats a wait status as os/exec does. Clients parse this text.
func statusText(w syscall.WaitStatus) string {
	if w.Signaled() {
		text := "signal: " + w.Signal().String()
		if w.CoreDump() {
			text += " (core dumped)"
		}
		return text
	}
	return "exit status " + strconv.Itoa(w.ExitStatus())
}

// endEvent returns the exit status. It is valid only after p.ended is closed.
func (p *process) endEvent() *envdpb.ProcessEvent {
	p.mu.Lock()
	defer p.mu.Unlock()
	return &envdpb.ProcessEvent{Event: &envdpb.ProcessEvent_End{End: p.end}}
}

// killAt kills p at the given time, unless it has exited by then.
func (g *Guest) killAt(p *process, at time.Time) {
	g.background(func() {
		timer := time.NewTimer(time.Until(at))
		defer timer.Stop()
		select {
		case <-p.child.done:
		case <-timer.C:
			p.overdue.Store(true)
			_ = g.reaper.signal(p.child, syscall.SIGKILL) // it may have exited
		}
	})
}

// input is the standard input of a process.
type input struct {
	file     *os.File
	terminal bool
	sem      chan struct{} // semaphore that serializes writes
}

func newInput(f *os.File, terminal bool) *input {
	in := &input{file: f, terminal: terminal, sem: make(chan struct{}, 1)}
	in.sem <- struct{}{}
	return in
}

// write writes all of b. It gives up when ctx ends, because the process may never read.
func (in *input) write(ctx context.Context, b []byte) error {
	select {
	case <-in.sem:
		defer func() { in.sem <- struct{}{} }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := in.file.SetWriteDeadline(time.Time{}); err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() {
		_ = in.file.SetWriteDeadline(time.Unix(1, 0)) // the file may be closed
	})
	_, err := in.file.Write(b)
	if !stop() && err != nil && ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

func (in *input) close() { _ = in.file.Close() } // closing twice is harmless
