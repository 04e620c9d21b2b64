package egressproxy

import (
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

const bufferSize = 32 << 10

// bufferPool is an httputil.BufferPool.
type bufferPool struct{ pool sync.Pool }

func (p *bufferPool) Get() []byte {
	if b, ok := p.pool.Get().(*[bufferSize]byte); ok {
		return b[:]
	}
	return make([]byte, bufferSize)
}

func (p *bufferPool) Put(b []byte) { p.pool.Put((*[bufferSize]byte)(b)) }

var (
	buffers bufferPool
	// pipes bounds the splices of all sandboxes. Each takes a pipe of 1 MiB, and once a user has 64 MiB,
	// the kernel gives it only tiny ones.
	pipes = make(semaphore, 48)
)

// relay copies both directions until both have ended, or one fails.
func (c *client) relay(server *serverConn) {
	finish := func(to stream, err error) {
		if err != nil {
			reset(c.tcp)
			reset(server.tcp)
		} else {
			_ = to.CloseWrite() // if the peer is gone, the other direction ends too
		}
	}
	var download sync.WaitGroup
	download.Go(func() { finish(c.tcp, c.sandbox.transfer(c.tcp, server.stream, &c.meter.received)) })
	c.meter.sent.Add(int64(len(c.unread)))
	_, err := server.Write(c.unread)
	if c.unread = nil; err == nil {
		err = c.sandbox.transfer(server.stream, c.tcp, &c.meter.sent)
	}
	// A server may answer and close before it has read the whole request. That answer must still arrive.
	if !errors.Is(err, errWrite) {
		finish(server, err)
	}
	download.Wait()
}

var errWrite = errors.New("the receiver is gone")

// transfer is io.Copy, except that it counts as it goes, and holds no buffer or pipe while a TCP source is idle.
func (s *sandbox) transfer(to, from stream, count *atomic.Int64) (err error) {
	var raw syscall.RawConn
	if tcp, ok := from.(*net.TCPConn); ok {
		if raw, err = tcp.SyscallConn(); err != nil {
			return err
		}
	}
	for err == nil {
		queued := 0
		if raw != nil {
			if queued, err = awaitData(raw); err != nil {
				return err
			}
		}
		if queued < bufferSize || !s.acquirePipe() {
			err = copyOnce(to, from, count)
			continue
		}
		count.Add(int64(queued))
		if _, failed := io.CopyN(to, from, int64(queued)); failed != nil { // splice(2) between TCP connections
			err = errWrite
		}
		pipes.release()
		s.splices.release()
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func (s *sandbox) acquirePipe() bool {
	if !s.splices.acquire() {
		return false
	}
	if !pipes.acquire() {
		s.splices.release()
		return false
	}
	return true
}

// awaitData waits until a read would not block, and returns the number of bytes queued.
func awaitData(socket syscall.RawConn) (queued int, err error) {
	err = socket.Read(func(fd uintptr) bool {
		if queued, _ = unix.IoctlGetInt(int(fd), unix.SIOCINQ); queued > 0 {
			return true
		}
		ready, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0) // the end, or an error
		return ready != 0
	})
	return queued, err
}

func copyOnce(to io.Writer, from io.Reader, count *atomic.Int64) error {
	buffer := buffers.Get()
	defer buffers.Put(buffer)
	n, err := from.Read(buffer)
	if n > 0 {
		count.Add(int64(n))
		if _, err := to.Write(buffer[:n]); err != nil {
			return errWrite
		}
	}
	return err
}
