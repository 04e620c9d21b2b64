// Package journal stores the cubelet's write-ahead record of each sandbox on disk.
//
// An entry is written before the resources that it describes are created, so recovery after a
// crash finds all of them. Its JSON keys are a stored format that later releases must read.
package journal

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/durable"
)

// EntryFile is the name of the entry in the directory of a box.
const EntryFile = "journal.json"

// Journal stores entries in Dir, in one subdirectory per box.
type Journal struct{ Dir string }

// Path returns the directory of a box.
func (j Journal) Path(box string) string { return filepath.Join(j.Dir, box) }

// Put writes e durably.
func (j Journal) Put(e Entry) error { return j.write(e, durable.Replace) }

// PutNoSync writes e without waiting for the disk, so the entry survives a crash of this process
// only. After a crash of the machine it may be torn, and recovery then removes its directory.
func (j Journal) PutNoSync(e Entry) error {
	return j.write(e, func(path string, b []byte) error {
		if err := os.WriteFile(path+".new", b, 0o600); err != nil {
			return err
		}
		return os.Rename(path+".new", path)
	})
}

// Sync makes the last PutNoSync durable. It succeeds if the entry has been removed.
func (j Journal) Sync(box string) error {
	f, err := os.Open(filepath.Join(j.Path(box), EntryFile))
	if err == nil {
		err = errors.Join(f.Sync(), f.Close(), atomicfile.SyncDir(j.Path(box)))
	}
	return ignore.NotExist(err)
}

func (j Journal) write(e Entry, replace func(path string, b []byte) error) error {
	dir := j.Path(e.BoxID())
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	b, err := json.Marshal(e)
	if err != nil {
		return err
	}
	return replace(filepath.Join(dir, EntryFile), b)
}

// List returns all valid entries, and the names of directories whose entry is missing or unreadable.
func (j Journal) List() (entries []Entry, torn []string, err error) {
	names, err := os.ReadDir(j.Dir)
	if err != nil {
		return nil, nil, err
	}
	for _, n := range names {
		b, err := os.ReadFile(filepath.Join(j.Dir, n.Name(), EntryFile))
		var e Entry
		if err == nil {
			err = json.Unmarshal(b, &e)
		}
		if err != nil || e.BoxID() != n.Name() {
			torn = append(torn, n.Name())
			continue
		}
		e.Driver = DriverOrDefault(e.Driver)
		entries = append(entries, e)
	}
	return entries, torn, nil
}

// Disown deletes only the entry of a box. After a crash, recovery then removes the directory, and those
// of the box's resources that no other entry names.
func (j Journal) Disown(box string) error {
	return ignore.NotExist(os.Remove(filepath.Join(j.Path(box), EntryFile)))
}

// Remove deletes the directory of a box. It deletes the entry last, so recovery still finds an
// interrupted removal.
func (j Journal) Remove(box string) error {
	names, err := os.ReadDir(j.Path(box))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	for _, n := range names {
		if n.Name() == EntryFile {
			continue
		}
		if err := os.RemoveAll(filepath.Join(j.Path(box), n.Name())); err != nil {
			return err
		}
	}
	return os.RemoveAll(j.Path(box))
}
