package statestore

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// Origin returns the directory with links to the packed state from which a running sandbox reads its
// unchanged pages.
func (b Boxes) Origin(box string) string {
	return filepath.Join(b.Journal.Path(box), savedstate.OriginDir)
}

// LinkOrigin makes a state the origin of a box. own describes it if it is the sandbox's own saved state.
func (b Boxes) LinkOrigin(box, from string, own *savedstate.State) error {
	to := b.Origin(box)
	err := savedstate.Link(from, to)
	if err == nil && own != nil {
		var metadata []byte
		if metadata, err = json.Marshal(own); err == nil {
			err = os.WriteFile(filepath.Join(to, savedstate.MetadataFile), metadata, 0o600)
		}
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(to))
	}
	return nil
}

// HasOwnOrigin reports whether a sandbox reads from the state that it was resumed or rolled back to.
func (b Boxes) HasOwnOrigin(box string) bool {
	_, err := savedstate.Read(b.Origin(box))
	return err == nil
}

// RecoverOrigin makes a sandbox that has died a paused one with its own origin, unless its autosave is newer.
func (b Boxes) RecoverOrigin(e *journal.Entry) error {
	origin := b.Origin(e.BoxID())
	if !b.HasOwnOrigin(e.BoxID()) || b.AutosavedAt(e.BoxID()).After(savedstate.LayerTime(savedstate.Files(origin))) {
		return nil
	}
	path := b.Path(e.BoxID(), e.Generation)
	draft := path + savedstate.DraftSuffix
	saved, err := savedstate.Read(origin)
	if err = errors.Join(err, os.RemoveAll(path), savedstate.Link(origin, draft)); err == nil && len(e.Volumes) > 0 { // they no longer match the memory
		saved, err = savedstate.State{Token: e.AccessToken}, os.RemoveAll(filepath.Join(draft, savedstate.MemoryDir))
	}
	if saved.Dir = filepath.Base(path); err == nil {
		err = savedstate.Commit(&saved, draft, path, &saved)
	}
	if err != nil {
		return err
	}
	Note(filepath.Join(b.Journal.Path(e.BoxID()), "log"), "the sandbox ended on a damaged page; its files are those of its last resume or rollback")
	e.Phase, e.Saved = journal.Paused, &saved
	return b.Journal.Put(*e)
}
