package imagecmd

import (
	"errors"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	scratchPrefix = ".paddock-build-"
	// minOrphanAge is the age at which an unlocked directory counts as orphaned. A younger one may
	// not have been locked yet.
	minOrphanAge = time.Minute
)

// makeScratch creates a build's scratch directory in dir, locked until the build exits. It first
// removes the directories that killed builds left behind.
func makeScratch(dir string) (path string, remove func() error, err error) {
	if err := removeOrphanedScratch(dir); err != nil {
		return "", nil, err
	}
	path, err = os.MkdirTemp(dir, scratchPrefix)
	if err != nil {
		return "", nil, fault.Wrap(fault.InvalidInput, err, "directory of --out")
	}
	lock, err := lockScratch(path)
	if err != nil {
		return "", nil, errors.Join(fault.Wrap(fault.InvalidInput, err, "temporary directory %s", path), os.RemoveAll(path))
	}
	return path, func() error { return errors.Join(os.RemoveAll(path), lock.Close()) }, nil
}

func lockScratch(path string) (*os.File, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func removeOrphanedScratch(dir string) error {
	list, err := os.ReadDir(dir)
	if err != nil {
		return fault.Wrap(fault.InvalidInput, err, "directory of --out")
	}
	var errs []error
	for _, e := range list {
		ours, _ := filepath.Match(scratchPrefix+"[0-9]*", e.Name()) // the pattern is valid
		if !ours || !e.IsDir() {
			continue
		}
		path := filepath.Join(dir, e.Name())
		if i, err := e.Info(); err != nil || time.Since(i.ModTime()) < minOrphanAge {
			continue // already removed, or too young
		}
		lock, err := lockScratch(path)
		if err != nil {
			continue // in use
		}
		errs = append(errs, os.RemoveAll(path), lock.Close())
	}
	return errors.Join(errs...)
}
