package backup

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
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
	autosave         // of a running sandbox
	lastPause        // from which an idle-pause sandbox woke, or to which it was rolled back
	current          // the sandbox has not run since
)

// box is one version of a sandbox's journal entry, with the files of the state that belongs to it.
type box struct {
	journal.Entry
	name   string // of its directory
	source source
	state  savedstate.State
	files  heldFiles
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
		b = &box{Entry: e, name: name, files: heldFiles{}}
		log := path.Join(name, "log")
		if err := errors.Join(c.ctx.Err(), c.openState(b), c.pool.hold(b.files, log, c.local(log))); err != nil {
			return nil, err
		}
	}
}

func (c *creator) openState(b *box) error {
	open := func(from source, state savedstate.State, dir string) error {
		err := c.pool.holdTree(b.files, path.Join(b.name, state.Dir), c.local(path.Join(b.name, dir)))
		if len(b.files) > 0 {
			b.source, b.state = from, state
		}
		return err
	}
	switch {
	case b.ended():
		return nil
	case b.Saved != nil:
		return open(current, *b.Saved, b.Saved.Dir)
	case b.IdlePause > 0 && len(b.Volumes) == 0: // a volume has changed since the pause
		for _, dir := range []string{savedstate.OriginDir, savedstate.LastPauseOf(b.Kernel.PID, b.Kernel.StartTime)} {
			if state, err := savedstate.Read(c.local(path.Join(b.name, dir))); err == nil {
				return open(lastPause, state, dir)
			}
		}
	}
	return c.openAutosave(b)
}

// openAutosave opens the autosave, if there is one, as the files of a saved state.
func (c *creator) openAutosave(b *box) error {
	dir := savedstate.Path(b.name, b.completed())
	for from := ""; from != savedstate.Autosave(c.local(b.name)); { // it may be replaced meanwhile
		clear(b.files)
		var err error
		if from = savedstate.Autosave(c.local(b.name)); filepath.Base(from) == savedstate.AutosaveFile {
			err = c.pool.hold(b.files, path.Join(dir, savedstate.LayerFile), from)
		} else {
			err = c.pool.holdTree(b.files, path.Join(dir, savedstate.FilesDir), from)
		}
		if err != nil {
			return err
		}
	}
	if len(b.files) > 0 {
		b.source, b.state = autosave, savedstate.State{Dir: path.Base(dir), Token: b.AccessToken}
	}
	for _, f := range b.files {
		b.state.Bytes += f.size
	}
	return nil
}

func (b *box) ended() bool { return !b.EndedAt.IsZero() }

// whole reports whether a strict backup accepts the state.
func (b *box) whole() bool { return b.source >= lastPause }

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
	if e.IdlePause > 0 && e.Reason == "" && b.whole() {
		e.Reason = sandbox.ReasonIdle // for a database from a later time, in which it runs
	}
	return e
}
