// Package livecopy lets a backup get copies of running sandboxes from the cubelet of its machine. It uses a socket in
// the cubelet's directory, which only users who can already read all saved state may open.
package livecopy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// Copy is a running sandbox as of one moment. Its paths are relative to the cubelet's directory.
type Copy struct {
	At         time.Time
	Kernel     runtime.Process
	Generation int64
	Dir        string // a saved state; empty for a throwaway sandbox
	State      savedstate.State
	Volumes    map[string]string // the images, by ID
}

// Maker passes the copy of a sandbox to lend, and removes it afterwards. It does nothing if the sandbox does not run.
type Maker func(ctx context.Context, sandboxID string, lend func(Copy)) error

type reply struct {
	Copy     *Copy
	Error    string
	Conflict bool // another attempt may succeed
}

// withAddress avoids the limit on the length of a socket's path.
func withAddress(dir string, use func(path string) error) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return use(fmt.Sprintf("/proc/self/fd/%d/backup.sock", f.Fd()))
}

// Serve answers requests until ctx ends.
func Serve(ctx context.Context, dir string, maker Maker) error {
	return withAddress(dir, func(path string) error {
		if err := ignore.NotExist(os.Remove(path)); err != nil {
			return err
		}
		l, err := new(net.ListenConfig).Listen(ctx, "unix", path)
		if err != nil {
			return err
		}
		defer l.Close()
		defer context.AfterFunc(ctx, func() { _ = l.Close() })() // interrupts Accept
		var requests sync.WaitGroup
		defer requests.Wait()
		for {
			conn, err := l.Accept()
			if err != nil {
				return ignore.Error(err, net.ErrClosed)
			}
			requests.Go(func() { answer(ctx, conn, maker) })
		}
	})
}

// answer lends a copy until the client closes the connection.
func answer(ctx context.Context, conn net.Conn, maker Maker) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // interrupts the reads
	var id string
	if json.NewDecoder(conn).Decode(&id) != nil {
		return
	}
	wanted, leave := context.WithCancel(ctx)
	defer leave()
	go func() { // ends with the connection
		_, _ = io.Copy(io.Discard, conn) // An error also means that the client has left.
		leave()
	}()
	var last reply
	err := maker(wanted, id, func(c Copy) {
		_ = json.NewEncoder(conn).Encode(reply{Copy: &c}) // The client may have left.
		<-wanted.Done()
	})
	if err != nil {
		last = reply{Error: err.Error(), Conflict: errors.Is(err, fault.StateConflict)}
	}
	_ = json.NewEncoder(conn).Encode(last) // A client that got its copy has disconnected by now.
}

// Borrow calls open with the copy of a sandbox, unless that does not run. The files lose their names when open returns.
// The error is fault.StateConflict if another attempt may succeed.
func Borrow(ctx context.Context, dir, sandboxID string, open func(Copy) error) error {
	return withAddress(dir, func(path string) error {
		conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
		if err != nil {
			return errors.New("its cubelet is not running")
		}
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // interrupts the read
		var r reply
		if errors.Join(json.NewEncoder(conn).Encode(sandboxID), json.NewDecoder(conn).Decode(&r)) != nil {
			return errors.New("its cubelet has stopped")
		}
		switch {
		case r.Conflict:
			return fault.New(fault.StateConflict, "%s", r.Error)
		case r.Error != "":
			return errors.New(r.Error)
		case r.Copy == nil:
			return nil
		}
		return open(*r.Copy)
	})
}
