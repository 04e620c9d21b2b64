package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// setDefaultACL creates a directory whose new files give everything to their owner and group, and nothing to others.
func setDefaultACL(dir string) error {
	const version, owner, group, others = 2, 0x01, 0x04, 0x20
	type entry struct {
		Tag, Permissions uint16
		ID               uint32
	}
	entries := []entry{{owner, 7, math.MaxUint32}, {group, 7, math.MaxUint32}, {others, 0, math.MaxUint32}}
	acl, err := binary.Append(binary.LittleEndian.AppendUint32(nil, version), binary.LittleEndian, entries)
	return errors.Join(err, os.MkdirAll(dir, 0o755), unix.Setxattr(dir, "system.posix_acl_default", acl, 0))
}

// printNewModes creates a file, a directory and a FIFO with the umask 022, prints their modes and removes them.
func printNewModes(dir string) error {
	unix.Umask(0o022)
	file, directory, fifo := filepath.Join(dir, "file"), filepath.Join(dir, "directory"), filepath.Join(dir, "fifo")
	if err := errors.Join(os.WriteFile(file, nil, 0o666), os.Mkdir(directory, 0o777), unix.Mkfifo(fifo, 0o666)); err != nil {
		return err
	}
	var modes []os.FileMode
	for _, path := range []string{file, directory, fifo} {
		info, err := os.Stat(path)
		if err := errors.Join(err, os.Remove(path)); err != nil {
			return err
		}
		modes = append(modes, info.Mode().Perm())
	}
	fmt.Printf("%o\n", modes)
	return nil
}
