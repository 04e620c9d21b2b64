package cubelet

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// markFile contains the host's mark. Backups leave it out, so a restored host fits a database of any age.
const markFile = host.MarkFile

// origin identifies the machine, and the database that its data belongs to. After Open, only the heartbeat's
// goroutine uses the fields other than machine.
type origin struct {
	machine   host.Machine
	path      string
	mark      host.Mark
	synced    string // the installation whose mark has reached the disk
	failing   bool   // the last write failed
	suspended string // as last logged
	compared  int64  // the ComparedUS of the last response
}

// openOrigin reads the origin of the cubelet's directory, whose claim has the given ID.
func openOrigin(dir, claimID string) (origin, error) {
	o := origin{path: filepath.Join(dir, markFile)}
	var st unix.Stat_t
	b, err := os.ReadFile(o.path)
	if err := cmp.Or(ignore.NotExist(err), unix.Stat(dir, &st)); err != nil {
		return o, fault.Wrap(fault.DataDirUnusable, err, "cubelet")
	}
	if json.NewDecoder(bytes.NewReader(b)).Decode(&o.mark) != nil {
		o.mark = host.Mark{} // the master then goes by its own records of the host
	}
	directory := sha256.Sum256(fmt.Appendln(nil, claimID, st.Ino))
	boot := sha256.Sum256(fmt.Appendln(nil, runtime.BootID(), st.Dev))
	o.machine = host.Machine(fmt.Sprintf("%x/%x", directory[:10], boot[:10]))
	return o, nil
}

// store overwrites the mark in place, which works on a full disk. Only the first mark of an installation is
// synced: a power loss may leave an older counter, which is harmless.
func (o *origin) store(m host.Mark) error {
	o.mark = m
	b, err := json.Marshal(m)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(o.path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if _, err = f.Write(b); err == nil && o.synced != m.Installation {
		if err = errors.Join(f.Truncate(int64(len(b))), f.Sync(), atomicfile.SyncDir(filepath.Dir(o.path))); err == nil {
			o.synced = m.Installation
		}
	}
	return errors.Join(err, f.Close())
}

// Machine distinguishes this host from another with the same ID.
func (c *Cubelet) Machine() host.Machine { return c.origin.machine }

func (c *Cubelet) originLocked(artifacts []string) roleapi.HostOrigin {
	hasData := len(c.ledger.sandboxes)+len(c.ledger.volumeSizes)+len(artifacts) > 0 || c.ledger.snapshots.BytesLocked() > 0
	return roleapi.HostOrigin{Machine: c.origin.machine, Mark: c.origin.mark, HasData: hasData, ComparedUS: c.origin.compared}
}

// applyMark stores the mark in a master's response, or logs why there is none.
func (c *Cubelet) applyMark(ctx context.Context, answer roleapi.HostMarkAnswer) {
	o := &c.origin
	if answer.Suspended != "" && answer.Suspended != o.suspended {
		c.log.WarnContext(ctx, "the master's database does not match this host", slog.String("error", answer.Suspended))
	}
	o.suspended = answer.Suspended
	o.compared = answer.ComparedUS
	if answer.Mark.Installation == "" {
		return
	}
	err := o.store(answer.Mark)
	if err != nil && !o.failing {
		c.log.WarnContext(ctx, "failed to store the installation's mark", slog.String("error", err.Error()))
	}
	o.failing = err != nil
}
