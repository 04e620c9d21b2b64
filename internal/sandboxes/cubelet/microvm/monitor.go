package microvm

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm/vminit"
)

// monitor is a connection that speaks the QEMU Machine Protocol.
type monitor struct {
	conn    *net.UnixConn
	in      *bufio.Reader
	greeted bool
}

// arguments are those of a command.
type arguments = map[string]any

func (m *machine) withMonitor(ctx context.Context, do func(*monitor) error) error {
	return m.withConn(ctx, monitorSocket, func(conn *net.UnixConn) error { return do(&monitor{conn: conn, in: vminit.NewReader(conn)}) })
}

// greet returns once QEMU has initialized.
func (q *monitor) greet() error {
	if q.greeted {
		return nil
	}
	q.greeted = true
	return q.execute("qmp_capabilities", nil, nil)
}

// execute runs a command, which gets the descriptors fds, and decodes its result unless that is nil.
func (q *monitor) execute(command string, args arguments, result any, fds ...int) error {
	id := rand.Text()
	b, err := json.Marshal(struct {
		Execute   string    `json:"execute"`
		ID        string    `json:"id"`
		Arguments arguments `json:"arguments,omitempty"`
	}{command, id, args})
	if err = cmp.Or(err, q.greet()); err == nil {
		_, _, err = q.conn.WriteMsgUnix(b, unix.UnixRights(fds...), nil)
	}
	type reply struct {
		ID     string // empty in the greeting and in events
		Return json.RawMessage
		Error  *struct{ Desc string }
	}
	var r reply
	for err == nil && r.ID != id {
		r, err = vminit.Receive[reply](q.in)
	}
	switch {
	case err != nil:
		return err
	case r.Error != nil:
		return qemuError(command, r.Error.Desc)
	case result != nil:
		return json.Unmarshal(r.Return, result)
	}
	return nil
}

// qemuError turns the text of a disk's error back into its errno.
func qemuError(command, text string) error {
	for _, errno := range []unix.Errno{unix.ENOSPC, unix.EDQUOT, unix.EROFS} {
		if strings.Contains(strings.ToLower(text), errno.Error()) {
			return fmt.Errorf("%s: %w", command, errno)
		}
	}
	return fmt.Errorf("%s: %s", command, fault.ClipEnd(text, 600))
}

// state returns QEMU's run state, such as "running".
func (q *monitor) state() (string, error) {
	var r struct{ Status string }
	err := q.execute("query-status", nil, &r)
	return r.Status, err
}

// migrate saves or loads a stopped machine, in a format in which each page has a fixed place in the file.
func (q *monitor) migrate(ctx context.Context, command, file string) error {
	err := cmp.Or(
		q.execute("migrate-set-capabilities", arguments{"capabilities": []arguments{{"capability": "mapped-ram", "state": true}}}, nil),
		q.execute("migrate-set-parameters", arguments{"max-bandwidth": 1 << 40, "announce-rounds": 0}, nil),
	)
	if err == nil {
		err = q.execute(command, arguments{"uri": "file:" + file}, nil)
	}
	if err != nil {
		return err
	}
	m, err := q.awaitMigration(ctx, "completed", "failed", "cancelled")
	if err == nil && m.Status != "completed" {
		return qemuError(command+" "+m.Status, m.Error)
	}
	return err
}

type migration struct {
	Status string
	Error  string `json:"error-desc"`
}

func (q *monitor) awaitMigration(ctx context.Context, states ...string) (m migration, err error) {
	for retry := backoff.New(time.Millisecond, 20*time.Millisecond); err == nil; err = retry.Wait(ctx) {
		if err := q.execute("query-migrate", nil, &m); err != nil || slices.Contains(states, m.Status) {
			return m, err
		}
	}
	return m, err
}

// saveSet is the descriptor set of the file that QEMU saves to.
const saveSet = 1000

// save stops the machine and writes it to the empty file f.
func (q *monitor) save(ctx context.Context, f *os.File) error {
	if err := cmp.Or(q.execute("stop", nil, nil), q.execute("add-fd", arguments{"fdset-id": saveSet}, nil, int(f.Fd()))); err != nil {
		return err
	}
	return q.migrate(ctx, "migrate", fmt.Sprint("/dev/fdset/", saveSet))
}

// resume lets a machine run, also after a save that was interrupted.
func (q *monitor) resume(ctx context.Context) error {
	if state, err := q.state(); err != nil || state == "running" {
		return err
	}
	err := q.execute("migrate_cancel", nil, nil)
	if err == nil {
		_, err = q.awaitMigration(ctx, "", "completed", "failed", "cancelled")
	}
	if err != nil {
		return err
	}
	_ = q.execute("remove-fd", arguments{"fdset-id": saveSet}, nil) // there may be none
	return q.execute("cont", nil, nil)
}
