package statestore

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// Boxes manages the paused state and the autosave in each sandbox's journal directory. The caller
// serializes the operations on one box.
type Boxes struct {
	Journal journal.Journal
	Log     *slog.Logger
}

// Path returns the directory for the saved state of a generation.
func (b Boxes) Path(box string, generation int64) string {
	return savedstate.Path(b.Journal.Path(box), generation)
}

// Source locates the saved state that the journal entry of a box names.
func (b Boxes) Source(box string, saved *savedstate.State) *Source {
	return &Source{Path: filepath.Join(b.Journal.Path(box), saved.Dir), Memory: saved.WithMemory, Token: saved.Token, Guest: saved.Guest, GPU: saved.GPU, Paused: true, RolledBack: saved.RolledBack}
}

// Install links the files of a snapshot into a box, as the saved state of a generation. It takes
// effect when the caller journals the result.
func (b Boxes) Install(box string, generation int64, snap *Snapshot) (savedstate.State, error) {
	path, saved := b.Path(box, generation), snap.State
	saved.Dir, saved.RolledBack = filepath.Base(path), true
	if err := savedstate.Link(snap.path, path); err != nil {
		return saved, err
	}
	return saved, savedstate.SyncTree(path)
}

// Prune removes every saved state of a box but the one named except. The autosave stays.
func (b Boxes) Prune(box, except string) error { return savedstate.Prune(b.Journal.Path(box), except) }

// An autosave is a copy of a running sandbox's writable layer, from which recovery makes a paused sandbox.

// autosaveName starts the names of all autosaves and their drafts.
const autosaveName = "autosave"

// Autosave returns the path of the autosave, which may not exist.
func (b Boxes) Autosave(box string) string { return savedstate.Autosave(b.Journal.Path(box)) }

// AutosaveBytes returns the size of the autosave, or 0 if there is none.
func (b Boxes) AutosaveBytes(box string) int64 {
	n, _ := savedstate.DiskUsage(b.Autosave(box)) // too little only makes the next one ask for more room
	return n
}

// AutosavedAt returns the time of the autosave, which is zero if there is none.
func (b Boxes) AutosavedAt(box string) time.Time { return savedstate.LayerTime(b.Autosave(box)) }

// ReplaceAutosave atomically replaces the autosave with the layer of the state that save commits at
// dir. It calls thaw as soon as save returns.
func (b Boxes) ReplaceAutosave(box string, save func(dir string) error, thaw func() error) error {
	dir := filepath.Join(b.Journal.Path(box), autosaveName)
	err := save(dir)
	thawErr := thaw()
	if err == nil {
		err = b.commitAutosave(box, savedstate.Files(dir))
	}
	return errors.Join(err, thawErr, os.RemoveAll(dir))
}

// commitAutosave moves synced file changes into the place of the autosave.
func (b Boxes) commitAutosave(box, files string) error {
	dir := b.Journal.Path(box)
	path, err := savedstate.NextAutosave(dir, files)
	if err == nil {
		err = os.Rename(files, path)
	}
	if err == nil {
		err = atomicfile.SyncDir(dir)
	}
	if err != nil {
		return err
	}
	return savedstate.RemoveAll(dir, autosaveName, filepath.Base(path))
}

// linkAutosave makes the file changes of a saved state the autosave.
func (b Boxes) linkAutosave(box, files string) error {
	draft := filepath.Join(b.Journal.Path(box), autosaveName+savedstate.DraftSuffix)
	err := savedstate.Link(files, draft)
	if err == nil && savedstate.IsDir(draft) {
		err = atomicfile.SyncDir(draft)
	}
	if err != nil {
		return err
	}
	return b.commitAutosave(box, draft)
}

// SeedAutosave makes the saved state that a sandbox starts from its first autosave.
func (b Boxes) SeedAutosave(box string, from *Source) error {
	if from == nil || from.Cached || from.NoLayer {
		return nil
	}
	return b.linkAutosave(box, from.LayerPath())
}

// RemoveAutosave removes the autosave, if there is one.
func (b Boxes) RemoveAutosave(box string) error {
	return ignore.NotExist(savedstate.RemoveAll(b.Journal.Path(box), autosaveName, ""))
}
