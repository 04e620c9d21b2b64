package guest

import (
	"errors"
	"os"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// maxPipeReads empties a pipe that a program has enlarged to Linux's usual limit of 1 MiB.
const maxPipeReads = 16

// pipeOrder reads a process's two pipes in the order in which they became readable. With a goroutine for each,
// a short line on one can overtake much earlier output on the other whenever the guest falls behind. Harnesses
// grade the standard output that precedes a marker on standard error, so a container's processes get this reader.
type pipeOrder struct {
	poll    *os.File // an edge-triggered epoll instance, which queues each pipe at its first unread write
	outputs []output
}

// newPipeOrder must be called before anything is written to the pipes.
func newPipeOrder(outputs []output) (*pipeOrder, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, err
	}
	for i, o := range outputs {
		err = errors.Join(err, control(o.file, func(pipe int) error {
			return unix.EpollCtl(fd, unix.EPOLL_CTL_ADD, pipe, &unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLET, Fd: int32(i)})
		}))
	}
	if err != nil {
		return nil, errors.Join(err, syscall.Close(fd))
	}
	poll, err := pollableFile(fd)
	return &pipeOrder{poll, outputs}, err
}

// control calls do with the descriptor of f, which stays open meanwhile.
func control(f *os.File, do func(fd int) error) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var result error
	err = raw.Control(func(fd uintptr) { result = do(int(fd)) })
	return errors.Join(err, result)
}

// setDeadline makes relay return at that time, after a last look at the pipes. o may be nil.
func (o *pipeOrder) setDeadline(at time.Time) {
	if o != nil {
		_ = o.poll.SetReadDeadline(at) // it may be closed
	}
}

// close frees the epoll instance. o may be nil.
func (o *pipeOrder) close() {
	if o != nil {
		_ = o.poll.Close() // closing twice is harmless
	}
}

// relay passes output to emit until both pipes have ended, or until the deadline. o may be nil.
func (o *pipeOrder) relay(emit func(output, []byte)) {
	if o == nil {
		return
	}
	defer o.close()
	raw, err := o.poll.SyscallConn()
	if err != nil {
		return
	}
	// The buffer is larger than a pipe, so a read that does not fill it has emptied the pipe.
	buffer, events := make([]byte, pipeSize+1), make([]unix.EpollEvent, len(o.outputs))
	for open, last := len(o.outputs), false; open > 0 && !last; {
		var ready int
		look := func(fd uintptr) bool {
			ready, _ = unix.EpollWait(int(fd), events, 0) // it does not wait, so no signal interrupts it
			return ready > 0
		}
		if last = raw.Read(look) != nil; last {
			_ = raw.Control(func(fd uintptr) { look(fd) }) // it may be closed
		}
		for _, e := range events[:max(ready, 0)] {
			emptyPipe(o.outputs[e.Fd], buffer, emit)
			if e.Events&unix.EPOLLHUP != 0 {
				open--
			}
		}
	}
}

// emptyPipe passes on what a pipe holds.
func emptyPipe(from output, buffer []byte, emit func(output, []byte)) {
	for range maxPipeReads {
		var n int
		_ = control(from.file, func(fd int) (err error) { // an empty or closed pipe has nothing to pass on
			n, err = syscall.Read(fd, buffer)
			return err
		})
		for piece := range slices.Chunk(buffer[:max(n, 0)], chunkSize) {
			emit(from, piece)
		}
		if n < len(buffer) {
			return
		}
	}
}
