package backup

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path"
	"reflect"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// source says which state of a sandbox a backup can have.
type source int

const (
	noState   source = iota
	copied           // the cubelet has copied the running sandbox
	lastPause        // an idle-pause sandbox has woken during the backup
	current          // the sandbox has not run since
)

// box is one version of a sandbox's journal entry, with the files of the state that belongs to it.
type box struct {
	journal.Entry
	name   string // of its directory
	source source
	state  savedstate.State
	files  heldFiles
	log    heldFiles
	live   *liveCopy // the latest one, which may be of an earlier version
}

// entry returns false for a journal entry that is missing or torn, whose sandbox the cubelet would remove.
func (c *creator) entry(name string) (e journal.Entry, ok bool, err error) {
	text, err := os.ReadFile(c.local(path.Join(name, journal.EntryFile)))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) {
		return e, false, nil
	}
	ok = err == nil && json.Unmarshal(text, &e) == nil
	return e, ok, err
}

// openBox returns the previous scan's box if the sandbox is unchanged, and nil if there is no sandbox.
func (c *creator) openBox(name string, previous scan) (*box, error) {
	var b *box
	for {
		e, ok, err := c.entry(name)
		if !ok || e.Saved == nil && e.Kernel.PID == 0 { // the last: warm, or not created yet
			return nil, err
		}
		if b == nil {
			b = previous.boxes[e.ID]
		}
		// A transition updates the journal before it removes a saved state.
		if b != nil && reflect.DeepEqual(b.Entry, e) {
			return b, nil
		}
		b = &box{Entry: e, name: name, files: heldFiles{}, log: heldFiles{}}
		log := path.Join(name, "log")
		if err := errors.Join(c.ctx.Err(), c.openState(b, previous.boxes[e.ID]), c.pool.hold(b.log, log, c.local(log))); err != nil {
			return nil, err
		}
	}
}

// openState gives b its saved state, or else what still holds of its earlier version, which may be nil.
func (c *creator) openState(b, earlier *box) (err error) {
	if earlier != nil && earlier.name == b.name {
		b.live = earlier.live
	} else {
		earlier = &box{}
	}
	switch {
	case b.ended():
	case b.Saved != nil:
		dir := path.Join(b.name, b.Saved.Dir)
		err = c.pool.holdTree(b.files, dir, c.local(dir))
		if len(b.files) > 0 {
			b.source, b.state = current, *b.Saved
		}
	case earlier.source >= lastPause && b.IdlePause > 0 && len(b.Volumes) == 0: // a volume has changed since the pause
		b.source, b.state, b.files = lastPause, earlier.state, earlier.files
	default:
		b.useCopy()
	}
	return err
}

// useCopy makes the live copy, if there is one, the state of b.
func (b *box) useCopy() {
	if b.live != nil && len(b.live.files) > 0 {
		b.source, b.state, b.files = copied, b.live.State, b.live.files
	}
}

// outdated reports whether the sandbox has released its volumes since its copy. Their durable copies may then be
// newer, and a restored host would refuse the older ones.
func (b *box) outdated() bool {
	return b.live != nil && len(b.Volumes) > 0 && (b.Saved != nil || b.Kernel != b.live.Kernel)
}

// restarts reports whether a restore has the files of a running sandbox without its programs.
func (b *box) restarts() bool { return b.source == copied && !b.state.WithMemory }

func (b *box) ended() bool { return !b.EndedAt.IsZero() }

func (b *box) whole() bool { return b.source != noState }

// sameState reports whether two versions of a sandbox restore the same memory and files.
func (b *box) sameState(other *box) bool {
	return b.whole() && other.whole() && b.state == other.state
}

// completed returns the sandbox's generation without a transition that has not taken effect yet.
func (b *box) completed() int64 {
	if b.Phase == journal.Pausing || b.Phase == journal.Resuming || b.Phase == journal.RollingBack && b.Saved == nil {
		return b.Generation - 1
	}
	return b.Generation
}

// paused returns the journal entry for the archive.
func (b *box) paused() journal.Entry {
	e := b.Entry
	// Its process and network belong to this machine, where they may still be in use.
	e.Kernel, e.Released = runtime.Process{}, true
	if e.Phase != journal.Paused {
		e.Failed = nil
	}
	e.Phase, e.Generation, e.Saved = journal.Paused, b.completed(), &b.state
	if b.restarts() {
		e.Reason = sandbox.CrashNote("it was running when the restored backup was taken", b.live.At)
	} else if e.IdlePause > 0 && e.Reason == "" {
		e.Reason = sandbox.ReasonIdle // for a database from a later time, in which it runs
	}
	return e
}
