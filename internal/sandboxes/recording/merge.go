package recording

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// The guest's program merges two recordings that its sandbox has mounted, when it gets MergeFlag, a task and perhaps ReplaceFlag.
const (
	MergeFlag   = "--merge-recording"
	ReplaceFlag = "--replace"
	MergeFrom   = "/from"
	MergeInto   = "/into"
)

// indexOwner is the user of the egress proxy, which may later extend the index.
const indexOwner = 65534

// Merge adds the task's entries in the directory from to those in the directory into, where they replace the answers to the
// same requests. With replace, they replace all of the task's entries. It can be interrupted and repeated at any point.
func Merge(from, into, task string, replace bool) error {
	name := task + IndexSuffix
	// A sandbox that has downloaded nothing leaves no index. One of another task means that the name is wrong.
	indexes, err := filepath.Glob(filepath.Join(from, "*"+IndexSuffix))
	if err != nil {
		return err
	}
	if len(indexes) > 0 && !slices.Contains(indexes, filepath.Join(from, name)) {
		return fmt.Errorf("the volume does not have that task, but it has %s", strings.TrimSuffix(filepath.Base(indexes[0]), IndexSuffix))
	}
	err = writeFile(into, name, func(index *os.File) error {
		m := merger{out: bufio.NewWriter(index), fresh: map[Key]bool{}}
		err := m.add(filepath.Join(from, name), func(e Entry) (bool, error) {
			m.fresh[e.Concealed()] = true
			return true, copyBody(from, into, e)
		})
		if err == nil && !replace {
			err = m.add(filepath.Join(into, name), func(e Entry) (bool, error) { return !m.fresh[e.Concealed()], nil })
			if errors.Is(err, ErrDamaged) { // Recording a task again is the way to repair it.
				err = nil
			}
		}
		if err != nil {
			return err
		}
		return errors.Join(m.out.Flush(), index.Chown(indexOwner, -1), syncDir(into)) // No index may name a body that a crash can lose.
	})
	if err != nil {
		return err
	}
	return syncDir(into)
}

type merger struct {
	out            *bufio.Writer
	fresh          map[Key]bool
	entries, bytes int
}

// add copies the entries of an index that keep accepts. A missing index is empty.
func (m *merger) add(path string, keep func(Entry) (bool, error)) error {
	index, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer index.Close()
	var failure error
	_, err = Scan(index, func(e Entry, _ int64, _ int) {
		if failure == nil {
			failure = m.copy(e, keep)
		}
	})
	if failure != nil {
		return failure
	}
	return err
}

func (m *merger) copy(e Entry, keep func(Entry) (bool, error)) error {
	if kept, err := keep(e); err != nil || !kept {
		return err
	}
	line, valid := e.Line()
	m.entries++
	m.bytes += len(line)
	if !valid || m.entries > MaxEntries || m.bytes > MaxIndexBytes {
		return errors.New("the task would exceed the limits of an index")
	}
	_, err := m.out.Write(line)
	return err
}

// copyBody copies the body of e, unless into has it intact.
func copyBody(from, into string, e Entry) error {
	if e.SHA256 == "" || copyChecked(io.Discard, into, e) == nil {
		return nil
	}
	return writeFile(into, e.SHA256, func(f *os.File) error { return copyChecked(f, from, e) })
}

// copyChecked copies the body of e in dir, and fails unless it matches its digest.
func copyChecked(to io.Writer, dir string, e Entry) error {
	body, err := os.Open(filepath.Join(dir, e.SHA256))
	if err != nil {
		return err
	}
	defer body.Close()
	sum := sha256.New()
	if _, err := io.Copy(io.MultiWriter(to, sum), body); err != nil {
		return err
	}
	if hex.EncodeToString(sum.Sum(nil)) != e.SHA256 {
		return fmt.Errorf("the body of %s does not match its digest", e.URL)
	}
	return nil
}

// writeFile replaces a file with one that is complete. The draft's name is fixed, so an interrupted merge leaves at most two.
func writeFile(dir, name string, fill func(*os.File) error) error {
	draft := filepath.Join(dir, ".draft"+filepath.Ext(name)+".tmp")
	f, err := os.Create(draft)
	if err != nil {
		return err
	}
	err = fill(f)
	if err == nil {
		err = errors.Join(f.Chmod(0o644), f.Sync())
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(draft))
	}
	return os.Rename(draft, filepath.Join(dir, name))
}

func syncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
