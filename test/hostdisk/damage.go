package hostdisk

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// Damage is a way to make a page of a pack unusable.
type Damage string

// The kinds of damage. Only the first two leave the pack's other pages usable.
const (
	BitRot      Damage = "bit rot" // keeps the file's time
	Overwritten Damage = "an overwritten byte"
	Checksums   Damage = "zeroed checksums" // keeps the file's time, and the page itself
	Truncated   Damage = "truncation"
	Removed     Damage = "removal" // from one directory
)

// Damages lists every kind.
var Damages = []Damage{BitRot, Overwritten, Checksums, Truncated, Removed}

// Find returns the files below dir that contain the marker.
func (d Disk) Find(dir string, marker []byte) (paths []string) {
	d.TB.Helper()
	d.check(filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		data, err := os.ReadFile(path)
		if bytes.Contains(data, marker) {
			paths = append(paths, path)
		}
		return err
	}))
	return paths
}

// Damage damages the page with the marker, which one pack below dir must hold.
func (d Disk) Damage(dir string, marker []byte, how Damage) {
	d.TB.Helper()
	paths := d.Find(dir, marker)
	if len(paths) != 1 || filepath.Ext(paths[0]) != ".pack" {
		d.TB.Fatalf("the marker is in %q, want one pack of %s", paths, dir)
	}
	path := paths[0]
	d.TB.Logf("%s in %s", how, path)
	data, err := os.ReadFile(path)
	d.check(err)
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	d.check(err)
	defer f.Close()
	before, err := f.Stat()
	d.check(err)
	switch at := int64(bytes.Index(data, marker)); how {
	case BitRot, Overwritten:
		_, err = f.WriteAt([]byte{data[at] ^ 1}, at)
	case Checksums: // a pack begins with four bytes for each page
		_, err = f.WriteAt(make([]byte, at/4096*4), 0)
	case Truncated:
		err = f.Truncate(at)
	case Removed:
		err = os.Remove(path)
	}
	d.check(err)
	if how == BitRot || how == Checksums {
		d.check(os.Chtimes(path, time.Time{}, before.ModTime()))
	}
}
