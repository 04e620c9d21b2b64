package vminit

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/layer"
)

// machine is the state of init.
type machine struct {
	control, output port

	mu      sync.Mutex // held while a request changes the state
	spec    Spec
	root    *os.File // the sandbox's root directory
	nested  []string // see nestedDirs
	volumes []*os.File
	address net.IP
	first   int  // PID of the first program
	held    bool // only the first program runs
}

// serve handles the requests in order, so that one that the host has given up cannot overtake the next.
func (m *machine) serve() error {
	in, cancelDiff := NewReader(m.control), func() {}
	for {
		r, err := Receive[Request](in)
		if cancelDiff(); err != nil {
			return err
		}
		// The clock stops with the machine. It is never set back for a request that was only delayed.
		if r.Op == OpIdentify || r.Now > time.Now().UnixNano() {
			now := unix.NsecToTimespec(r.Now)
			if err := unix.ClockSettime(unix.CLOCK_REALTIME, &now); err != nil {
				return fmt.Errorf("setting the clock: %w", err)
			}
		}
		switch {
		case r.Op == OpDiff:
			cancelDiff = m.startDiff(r)
		case r.Op != OpExec:
			m.finish(Reply{ID: r.ID}, m.change(r, in))
		case len(r.Args) == 0:
			m.finish(Reply{ID: r.ID, Usage: usage()}, nil)
		default:
			go func() { // ends with its program
				status, err := m.exec(r)
				m.finish(Reply{ID: r.ID, Status: status}, err)
			}()
		}
	}
}

func (m *machine) finish(last Reply, err error) {
	if last.Done = true; err != nil {
		last.Error = fmt.Sprintf("%.2000s", err)
	}
	_ = Send(m.control, last) // there is no other channel for reporting the error
}

func (m *machine) change(r Request, in *bufio.Reader) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch r.Op {
	case OpRoot:
		m.spec = *r.Spec
		files := &payloads{in: in}
		err := layer.Receive(files, upperDir)
		if _, restErr := io.Copy(io.Discard, files); err != nil || restErr != nil {
			return fmt.Errorf("restoring the files: %w", errors.Join(err, restErr))
		}
		return m.mountRoot()
	case OpStart:
		return m.start()
	case OpIdentify:
		return m.identify(*r.Identity)
	case OpFreeze:
		return m.freeze()
	case OpThaw:
		return m.thaw()
	case OpSync:
		return syncLayer()
	case OpSalvage:
		return m.salvage(*r.Spec)
	}
	return fmt.Errorf("unknown request %q", r.Op)
}

func (m *machine) startDiff(r Request) context.CancelFunc {
	ctx, cancel := context.WithCancel(context.Background())
	out := Sink(func(b []byte) error {
		return cmp.Or(ctx.Err(), Send(m.control, Reply{ID: r.ID, Payload: len(b)}, b...))
	})
	go func() { m.finish(Reply{ID: r.ID}, layer.FromDirectory(ctx, upperDir, out, math.MaxInt64, m.nested...)) }()
	return cancel
}

// payloads reads the payloads of requests, up to one that has none.
type payloads struct {
	in    *bufio.Reader
	left  int
	ended bool
}

func (p *payloads) Read(b []byte) (int, error) {
	if p.left == 0 && !p.ended {
		r, err := Receive[Request](p.in)
		if err != nil {
			return 0, err
		}
		p.left, p.ended = r.Payload, r.Payload == 0
	}
	if p.ended {
		return 0, io.EOF
	}
	n, err := p.in.Read(b[:min(len(b), p.left)])
	p.left -= n
	return n, err
}
