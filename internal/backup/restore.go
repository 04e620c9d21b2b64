package backup

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
)

const (
	stagingDir   = ".restoring"
	lostAndFound = "lost+found" // of a new file system, which still counts as empty
)

// ConfigFile returns the configuration that a restore into dataDir writes.
func ConfigFile(dataDir string) string { return filepath.Join(dataDir, configName) }

// Restore unpacks an archive into dataDir, an absolute path that must be missing or empty. After
// an error, dataDir is as it was.
func Restore(ctx context.Context, archive, dataDir string) (m Manifest, err error) {
	if err := checkEmpty(dataDir); err != nil {
		return m, err
	}
	f, size, err := openArchive(archive)
	if err != nil {
		return m, err
	}
	defer f.Close()
	body, err := verify(ctx, f, size)
	if err != nil {
		return m, coded(err, fault.BackupInvalid, "read "+archive)
	}
	var made []string // to remove after an error, last first
	defer func() {
		if err != nil {
			err = errors.Join(coded(err, fault.DataDirUnusable, "restore into "+dataDir), undo(made, dataDir))
		}
	}()
	staging := filepath.Join(dataDir, stagingDir)
	if made, err = makeDirs(staging); err != nil {
		return m, err
	}
	if err := extract(ctx, body, staging); err != nil {
		return m, err
	}
	if m, err = configure(staging, dataDir); err != nil {
		return m, err
	}
	entries, err := os.ReadDir(staging)
	if err = errors.Join(err, syncFS(staging), ctx.Err()); err != nil {
		return m, err
	}
	for _, e := range entries {
		to := filepath.Join(dataDir, e.Name())
		if err := os.Rename(filepath.Join(staging, e.Name()), to); err != nil {
			return m, err
		}
		made = append(made, to)
	}
	return m, errors.Join(os.Remove(staging), os.Chmod(dataDir, 0o700), syncFS(dataDir))
}

// Verify checks an archive's checksum.
func Verify(ctx context.Context, archive string) error {
	f, size, err := openArchive(archive)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err = verify(ctx, f, size); err != nil {
		return coded(err, fault.BackupInvalid, "read "+archive)
	}
	return nil
}

func openArchive(archive string) (f *os.File, size int64, err error) {
	info, err := os.Stat(archive)
	if err == nil && !info.Mode().IsRegular() {
		err = errors.New("not a regular file")
	}
	if err == nil {
		f, err = os.Open(archive)
	}
	if err != nil {
		return nil, 0, fault.Wrap(fault.InvalidInput, err, "archive %s", archive)
	}
	return f, info.Size(), nil
}

func checkEmpty(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fault.Wrap(fault.DataDirUnusable, err, "restore into %s", dir)
	}
	for _, e := range entries {
		if e.Name() != lostAndFound {
			return &fault.Error{
				Code: fault.AlreadyExists, Message: "the data directory " + dir + " is not empty: it contains " + e.Name(),
				Remedy: "choose a new --data-dir, or stop Paddock and move this directory away",
			}
		}
	}
	return nil
}

// makeDirs creates dir, which must not exist, with its missing parents, and returns those it created.
func makeDirs(dir string) (made []string, err error) {
	if _, err := os.Stat(filepath.Dir(dir)); errors.Is(err, fs.ErrNotExist) {
		if made, err = makeDirs(filepath.Dir(dir)); err != nil {
			return made, err
		}
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return made, err
	}
	return append(made, dir), nil
}

// undo removes the content of dataDir that a restore made, and the directories above it if they are empty.
func undo(made []string, dataDir string) (err error) {
	for _, path := range slices.Backward(made) {
		if filepath.Dir(path) == dataDir {
			err = errors.Join(err, os.RemoveAll(path))
		} else {
			err = errors.Join(err, os.Remove(path))
		}
	}
	return err
}

func syncFS(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Syncfs(int(f.Fd()))
}

func isFull(err error) bool { return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) }

// configure reads the manifest, and writes the node id and a configuration file for dataDir.
func configure(staging, dataDir string) (m Manifest, err error) {
	var values map[string]any
	for name, into := range map[string]any{manifestName: &m, settingsName: &values} {
		if text, err := os.ReadFile(filepath.Join(staging, name)); err != nil || json.Unmarshal(text, into) != nil {
			return m, invalid("the archive has no valid %s", name)
		}
	}
	if m.Format != format || values == nil {
		return m, &fault.Error{Code: fault.BackupInvalid, Message: "the archive has a format that this version cannot read", Remedy: "restore it with the version of Paddock that wrote it, or a newer one"}
	}
	relocate(values, m, staging, dataDir)
	text, err := config.FileOf(values)
	if err != nil {
		return m, err
	}
	return m, errors.Join(
		os.WriteFile(filepath.Join(staging, configName), text, 0o600),
		os.WriteFile(filepath.Join(staging, config.NodeIDFile), []byte(m.NodeID+"\n"), 0o600),
		os.Remove(filepath.Join(staging, settingsName)),
	)
}

// relocate points the settings at the restored files.
func relocate(values map[string]any, m Manifest, staging, dataDir string) {
	for key, v := range values {
		old, _ := v.(string)
		below, inside := strings.CutPrefix(old, m.DataDir+"/")
		switch {
		case key == "artifact_store.dir", key == "artifact_store.state_dir", key == "objects.dir", key == "database.dsn" && m.Database:
			delete(values, key) // they are at their default places now
		case namesFile(key) && exists(filepath.Join(staging, filesDir, key)) && (inside && !exists(filepath.Join(staging, below)) || !inside && !exists(old)):
			values[key] = filepath.Join(dataDir, filesDir, key)
		case inside:
			values[key] = filepath.Join(dataDir, below)
		}
	}
	values["data_dir"], values["cubelet.node_id"] = dataDir, m.NodeID
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
