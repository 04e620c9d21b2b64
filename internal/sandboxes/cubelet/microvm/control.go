package microvm

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm/vminit"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// machine is the driver's access to one QEMU process.
type machine struct {
	driver  *Driver
	id, dir string
	// turn is held by the user of the sockets, each of which serves one connection at a time.
	turn    *semaphore.Weighted
	stalled atomic.Bool // see retryWrites
}

func (m *machine) path(name string) string { return filepath.Join(m.dir, name) }

func (d *Driver) machine(id string) (*machine, error) {
	dir := filepath.Join(d.root, id)
	if !exists(dir) {
		return nil, fmt.Errorf("sandbox %s has no virtual machine", id)
	}
	m, _ := d.machines.LoadOrStore(id, &machine{driver: d, id: id, dir: dir, turn: semaphore.NewWeighted(1)})
	return m.(*machine), nil
}

// use calls do when no other call is using the machine.
func (d *Driver) use(ctx context.Context, id string, do func(*machine) error) error {
	m, err := d.machine(id)
	if err == nil {
		err = m.turn.Acquire(ctx, 1)
	}
	if err != nil {
		return err
	}
	defer m.turn.Release(1)
	return do(m)
}

// withConn calls fn with a connection to one of the sockets, and interrupts it when ctx ends.
func (m *machine) withConn(ctx context.Context, socket string, fn func(*net.UnixConn) error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	address := &net.UnixAddr{Name: m.path(socket)}
	conn, err := net.DialUnix("unix", nil, address)
	for errors.Is(err, unix.EAGAIN) && backoff.Sleep(ctx, 20*time.Millisecond) == nil { // canceled calls fill the queue
		conn, err = net.DialUnix("unix", nil, address)
	}
	if err == nil {
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // interrupts fn
		err = fn(conn)
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return fmt.Errorf("virtual machine %s: %w", m.id, context.Cause(ctx))
	case slices.ContainsFunc([]error{io.ErrUnexpectedEOF, unix.ECONNRESET, unix.ECONNREFUSED, unix.EPIPE}, func(closed error) bool { return errors.Is(err, closed) }) && m.exits(ctx):
		return fmt.Errorf("virtual machine %s has ended", m.id)
	}
	return err
}

// exits reports whether QEMU has exited or is about to. Its sockets close first.
func (m *machine) exits(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	st, _, err := m.driver.Status(ctx, m.id)
	return err == nil && st.Process.Wait(ctx) == nil
}

// Exec implements runtime.Driver through the VM's init. The program's path must be absolute. Calls for one
// sandbox are serialized, and the program outlives a canceled call.
func (d *Driver) Exec(ctx context.Context, id string, c runtime.Command) (status int, err error) {
	last, err := d.call(ctx, id, vminit.Request{Args: c.Args}, streams{stdout: c.Stdout, stderr: c.Stderr})
	return last.Status, err
}

// streams is the data of a call to init. Each field may be nil.
type streams struct {
	send                    func(io.Writer) error
	stdout, stderr, payload io.Writer
}

func (d *Driver) call(ctx context.Context, id string, r vminit.Request, data streams) (last vminit.Reply, err error) {
	err = d.use(ctx, id, func(m *machine) (err error) {
		last, err = m.call(ctx, r, data)
		return err
	})
	return last, err
}

// ask makes calls without data.
func (m *machine) ask(ctx context.Context, requests ...vminit.Request) error {
	for _, r := range requests {
		if _, err := m.call(ctx, r, streams{}); err != nil {
			return err
		}
	}
	return nil
}

// maxSilence keeps a machine that hangs during a save from delaying the saves of others.
const maxSilence = time.Minute

// call sends init one request and returns the last reply to it.
func (m *machine) call(ctx context.Context, r vminit.Request, data streams) (last vminit.Reply, err error) {
	ctx, stop := m.unlessStalled(ctx)
	defer stop()
	err = m.withConn(ctx, controlSocket, func(conn *net.UnixConn) error {
		r.ID, r.Now = rand.Text(), time.Now().UnixNano()
		err := vminit.Send(conn, r)
		if err == nil && data.send != nil {
			part := func(b []byte) error { return vminit.Send(conn, vminit.Request{Payload: len(b)}, b...) }
			if err = data.send(vminit.Sink(part)); err == nil {
				err = part(nil)
			}
		}
		for in := vminit.NewReader(conn); err == nil && (last.ID != r.ID || !last.Done); {
			if r.Op == vminit.OpFreeze || r.Op == vminit.OpDiff || r.Op == vminit.OpSalvage {
				_ = conn.SetReadDeadline(time.Now().Add(maxSilence)) // fails only if the read does
			}
			if last, err = vminit.Receive[vminit.Reply](in); err == nil && last.ID == r.ID { // others belong to a canceled call
				err = data.receive(last, in)
			}
		}
		return err
	})
	return last, err
}

// initError is a failure that init has reported.
type initError string

func (e initError) Error() string { return string(e) }

func (s streams) receive(r vminit.Reply, in io.Reader) error {
	if r.Error != "" {
		return initError(fault.ClipEnd(r.Error, 600))
	}
	_, outErr := cmp.Or(s.stdout, io.Discard).Write(r.Stdout)
	_, errErr := cmp.Or(s.stderr, io.Discard).Write(r.Stderr)
	_, err := io.CopyN(cmp.Or(s.payload, io.Discard), in, int64(r.Payload))
	return cmp.Or(outErr, errErr, err)
}
