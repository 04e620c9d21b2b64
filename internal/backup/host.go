package backup

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/journal"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
)

// The cubelet's directories, relative to the data directory.
const (
	sandboxesDir = "cubelet/sandboxes"
	snapshotsDir = "cubelet/snapshots"
	volumesDir   = "cubelet/volumes"
	imagesDir    = "cubelet/images"
)

func (c *creator) local(name string) string { return filepath.Join(c.Config.DataDir, name) }

// each calls do with the archive name of every entry of one of the cubelet's directories.
func (c *creator) each(dir string, do func(name string) error) error {
	entries, err := os.ReadDir(c.local(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for i := 0; err == nil && i < len(entries); i++ {
		err = do(path.Join(dir, entries[i].Name()))
	}
	return err
}

// inUse records something that cannot be copied while it is in use.
func (c *creator) inUse(what, remedy string) error {
	if c.Strict {
		return &fault.Error{Code: fault.BackupFailed, Message: "the backup would lack " + what, Remedy: remedy + ", or omit --strict"}
	}
	c.omit("%s: %s to include it", what, remedy)
	return nil
}

// openFiles keeps the files of a saved state readable, by archive name, even if the cubelet deletes them.
type openFiles map[string]*os.File

func (o openFiles) close() {
	for _, f := range o {
		_ = f.Close() // it was only read
	}
}

func (o openFiles) open(name, from string) error {
	f, err := openRegular(from)
	if f != nil {
		o[name] = f
	}
	return err
}

func (c *creator) openTree(files openFiles, name string) error {
	return walk(c.local(name), func(relative string) error {
		return files.open(path.Join(name, relative), c.local(path.Join(name, relative)))
	})
}

func (c *creator) add(files openFiles) error {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if err := c.file(name, files[name]); err != nil {
			return err
		}
	}
	return nil
}

func (c *creator) sandboxes() error { return c.each(sandboxesDir, c.sandbox) }

// entry returns false for a journal entry that is missing or torn, whose sandbox the cubelet would remove.
func (c *creator) entry(box string) (e journal.Entry, ok bool, err error) {
	text, err := os.ReadFile(c.local(path.Join(box, journal.EntryFile)))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) {
		return e, false, nil
	}
	ok = err == nil && json.Unmarshal(text, &e) == nil
	return e, ok, err
}

// sandbox adds a paused sandbox, or the autosave of a running one as if it were paused.
func (c *creator) sandbox(box string) error {
	e, ok, err := c.entry(box)
	if !ok || !e.EndedAt.IsZero() || e.Saved == nil && e.Kernel.PID == 0 { // the last: warm, or not created yet
		return err
	}
	files := openFiles{}
	defer files.close()
	if e.Saved != nil {
		err = c.openPaused(files, box, e)
	} else {
		err = c.openAutosave(files, box, &e)
	}
	switch {
	case err != nil:
		return err
	case len(files) == 0:
		return c.inUse("the running sandbox "+e.ID, "pause it")
	}
	// Its process and network belong to this machine, where they may still be in use.
	e.Kernel, e.Released = runtime.Process{}, true
	c.manifest.Sandboxes++
	if err := c.add(files); err != nil {
		return err
	}
	return c.json(path.Join(box, journal.EntryFile), e)
}

// openPaused leaves files empty if the sandbox has resumed meanwhile.
func (c *creator) openPaused(files openFiles, box string, e journal.Entry) error {
	if err := errors.Join(c.openTree(files, path.Join(box, e.Saved.Dir)), files.open(path.Join(box, "log"), c.local(path.Join(box, "log")))); err != nil {
		return err
	}
	// The cubelet updates the journal before it removes a saved state.
	now, ok, err := c.entry(box)
	if !ok || now.Saved == nil || now.Saved.Dir != e.Saved.Dir {
		files.close()
		clear(files)
	}
	return err
}

func (c *creator) openAutosave(files openFiles, box string, e *journal.Entry) error {
	dir := savedstate.Path(box, e.Generation)
	if err := c.openLatestFiles(files, box, dir); err != nil || len(files) == 0 {
		return err
	}
	e.Phase, e.Saved = journal.Paused, &savedstate.State{Dir: path.Base(dir), Token: e.AccessToken}
	for _, f := range files {
		info, err := f.Stat()
		if err != nil {
			return err
		}
		e.Saved.Bytes += info.Size()
	}
	if err := c.inUse("what the running sandbox "+e.ID+" did since its last autosave", "pause it"); err != nil {
		return err
	}
	return c.json(path.Join(dir, savedstate.MetadataFile), e.Saved)
}

// openLatestFiles opens the autosave of a box as the files of the saved state dir.
func (c *creator) openLatestFiles(files openFiles, box, dir string) error {
	for {
		from := savedstate.Autosave(c.local(box))
		var err error
		if filepath.Base(from) == savedstate.AutosaveFile {
			err = files.open(path.Join(dir, savedstate.LayerFile), from)
		} else {
			err = walk(from, func(name string) error {
				return files.open(path.Join(dir, savedstate.FilesDir, name), filepath.Join(from, name))
			})
		}
		if err != nil || savedstate.Autosave(c.local(box)) == from {
			return err
		}
		files.close() // it was replaced meanwhile
		clear(files)
	}
}

func (c *creator) snapshots() error {
	return c.each(snapshotsDir, func(name string) error {
		if strings.HasSuffix(name, savedstate.DraftSuffix) {
			return nil
		}
		files := openFiles{}
		defer files.close()
		if err := c.openTree(files, name); err != nil || files[path.Join(name, savedstate.MetadataFile)] == nil {
			return err // without metadata, it is being deleted
		}
		if !savedstate.IsDir(c.local(name)) {
			return nil // it was deleted while its files were opened
		}
		c.manifest.Snapshots++
		return c.add(files)
	})
}

// volumes holds the lock that a mount takes, so no sandbox attaches a volume during its copy.
func (c *creator) volumes() error {
	return c.each(volumesDir, func(name string) error {
		if strings.HasSuffix(name, volume.CachedSuffix) { // a paused sandbox may need it
			return c.path(name, c.local(name))
		}
		id, ok := strings.CutSuffix(path.Base(name), ".ext4")
		if !ok {
			return nil
		}
		f, err := openRegular(c.local(name))
		if f == nil {
			return err
		}
		defer f.Close()
		switch err := unix.Flock(int(f.Fd()), unix.LOCK_SH|unix.LOCK_NB); {
		case errors.Is(err, unix.EWOULDBLOCK):
			return c.inUse("the attached volume "+id, "pause its sandbox")
		case err != nil:
			return err
		}
		c.manifest.Volumes++
		generation := path.Join(volumesDir, id+volume.GenerationSuffix)
		loan := path.Join(volumesDir, id+volume.LoanSuffix) // before the image, which has the mark once this is gone
		return errors.Join(c.path(generation, c.local(generation)), c.path(loan, c.local(loan)), c.file(name, f))
	})
}

// hostFiles adds the host's quota and its copies of artifacts, which saved states are based on.
// The tag and the revision counter stay behind: a restored host makes new ones.
func (c *creator) hostFiles() error {
	const quota = "cubelet/quota.json"
	if err := c.path(quota, c.local(quota)); err != nil {
		return err
	}
	return c.tree(imagesDir, c.local(imagesDir), func(base string) bool {
		return slices.Contains([]string{".ext4", ".json", ".chunks"}, path.Ext(base))
	})
}
