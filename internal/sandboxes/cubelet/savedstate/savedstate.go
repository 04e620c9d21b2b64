// Package savedstate implements the on-disk format of a paused sandbox, snapshot or checkpoint.
//
// A saved state is a directory with the sandbox's file changes, optionally its memory image, and
// metadata. It is built as a draft, appears atomically through Commit, and is never modified.
package savedstate

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/atomicfile"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/durable"
)

// Names of and in a saved state directory. The layer holds all file changes. The memory image holds
// them again in the runtime's own format; if another runtime version cannot read that, a files-only
// resume uses the layer. A packed state has FilesDir instead, which serves both purposes.
const (
	dirPrefix    = "kept-"
	LayerFile    = "layer.tar"
	MemoryDir    = "memory"
	GuestFile    = MemoryDir + "/guest" // see State.Guest
	MetadataFile = "kept.json"          // written last
	DraftSuffix  = ".tmp"
)

// OriginDir has links to the state from which a running sandbox reads its unchanged pages. It has a MetadataFile
// if that is the sandbox's own state.
const OriginDir = "origin"

// IsData reports whether a relative path of a transfer names a part of the file changes or of the memory image.
func IsData(path string) bool {
	return path == LayerFile || path == FilesDir+"/"+ListFile || path == FilesDir+"/"+PagesFile || strings.HasPrefix(path, MemoryDir+"/") && fs.ValidPath(path)
}

// State describes a saved state directory.
type State struct {
	Dir        string `json:"dir,omitempty"` // relative to the box's directory
	WithMemory bool   `json:"with_memory"`
	Bytes      int64  `json:"bytes"`
	// Token is the access token that the guest in the memory image expects.
	Token string `json:"token,omitempty"`
	// Runtime is the version of the runtime that wrote the memory; empty if unknown.
	Runtime string `json:"runtime_version,omitempty"`
	// Guest is the SHA-256 of GuestFile, which the memory needs in place of the template's guest; empty if there is none.
	Guest string `json:"guest_sha256,omitempty"`
	// GPU is the model and the driver of the cards that the memory was saved with; empty if there were none.
	GPU string `json:"gpu,omitempty"`
	// RolledBack says that a rollback has put the state there. It is not stored.
	RolledBack bool `json:"-"`
}

// Path returns the directory in dir for the saved state of a generation.
func Path(dir string, generation int64) string {
	return filepath.Join(dir, fmt.Sprintf("%s%d", dirPrefix, generation))
}

// Commit sets s.Bytes, writes metadata to the draft directory, syncs it and renames it to path. The
// metadata is s or a struct that embeds it.
func Commit(s *State, draft, path string, metadata any) (err error) {
	if s.Bytes, err = DiskUsage(draft); err == nil {
		err = SyncTree(draft)
	}
	var b []byte
	if err == nil {
		b, err = json.Marshal(metadata)
	}
	if err == nil {
		err = durable.Replace(filepath.Join(draft, MetadataFile), b)
	}
	if err == nil {
		err = os.Rename(draft, path)
	}
	if err == nil {
		err = atomicfile.SyncDir(filepath.Dir(path))
	}
	if err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "%s", path)
	}
	return nil
}

// Replace puts the committed state at from in the place of the damaged one at path, which it moves to aside. A crash
// may leave neither at path, so the state must have a durable copy.
func Replace(path, from, aside string) error {
	if err := ignore.NotExist(os.Rename(path, aside)); err != nil {
		return err
	}
	if err := os.Rename(from, path); err != nil {
		return errors.Join(err, os.Rename(aside, path))
	}
	return nil
}

// Read returns the metadata of the committed saved state at path.
func Read(path string) (s State, err error) {
	b, err := os.ReadFile(filepath.Join(path, MetadataFile))
	if err == nil {
		err = json.Unmarshal(b, &s)
	}
	return s, err
}

// Link replaces the directory to with hard links to the saved state in from, without its metadata.
// It also takes saved file changes. Sharing is safe because saved files are never modified.
func Link(from, to string) error {
	if err := os.RemoveAll(to); err != nil {
		return err
	}
	return filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(from, path)
		switch {
		case err != nil:
			return err
		case d.IsDir():
			return os.Mkdir(filepath.Join(to, rel), 0o700)
		case rel == MetadataFile:
			return nil // the metadata describes the source
		}
		return os.Link(path, filepath.Join(to, rel))
	})
}

// NewestLayer returns the file changes of the highest generation that is saved in dir, or "" if there is none.
func NewestLayer(dir string) (string, error) {
	generation, err := highest(dir, dirPrefix)
	if generation < 0 {
		return "", err
	}
	return Files(Path(dir, generation)), err
}

// Prune removes every saved state in dir except the one named except.
func Prune(dir, except string) error { return RemoveAll(dir, dirPrefix, except) }

// AnyIn reports whether a sandbox's directory has a saved state or an autosave.
func AnyIn(dir string) bool {
	names, _ := os.ReadDir(dir) // what cannot be listed cannot be removed either
	return slices.ContainsFunc(names, func(n fs.DirEntry) bool {
		return strings.HasPrefix(n.Name(), dirPrefix) || strings.HasPrefix(n.Name(), AutosavePrefix) || n.Name() == AutosaveFile
	})
}

// SyncTree fsyncs dir and everything in it.
func SyncTree(dir string) error {
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		var st unix.Stat_t
		if filepath.Ext(path) == PackSuffix && unix.Lstat(path, &st) == nil && st.Nlink > 1 {
			return nil // it was synced with the state that wrote it
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		return errors.Join(f.Sync(), f.Close())
	})
}
