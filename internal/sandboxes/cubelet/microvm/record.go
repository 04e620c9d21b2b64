package microvm

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/durable"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// record describes a machine that has started.
type record struct {
	Shape   shape  `json:"shape"`
	Runtime string `json:"runtime"` // see Host.runtime
	processor

	Template string   `json:"template"`
	Volumes  []string `json:"volumes,omitempty"`
	Disk     string   `json:"disk"`
	// Backing is the shared disk of which Disk holds the changes. If it is empty, Disk is complete.
	Backing      string `json:"backing,omitempty"`
	SharedMemory int64  `json:"shared_memory,omitempty"` // at the start
}

func (d *Driver) newRecord(s runtime.Sandbox) record {
	return record{Shape: shapeOf(s), Runtime: d.Host.runtime(), processor: d.Host.cpu, Template: s.Image, Disk: filepath.Join(s.Dir, diskFile)}
}

func (d *Driver) recordOf(id string) (r record, err error) {
	err = readJSON(filepath.Join(d.root, id, recordFile), &r)
	if errors.Is(err, fs.ErrNotExist) && exists(filepath.Join(d.root, id)) {
		return r, &fault.Error{
			Code: fault.Unsupported, Message: "sandbox " + id + " cannot be saved, because an earlier release started its virtual machine",
			Remedy: "copy its files to a new sandbox",
		}
	}
	return r, err
}

func readJSON(path string, into any) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, into)
}

func writeJSON(path string, value any) error {
	b, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return durable.Replace(path, b)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func openLog(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
}

// note adds a line to a sandbox's log, if it can.
func note(log, text string) {
	if f, err := openLog(log); err == nil {
		fmt.Fprintln(f, "paddock:", text)
		_ = f.Close()
	}
}

// logTail returns the end of a log, for messages.
func logTail(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return err.Error()
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err.Error()
	}
	b := make([]byte, min(600, info.Size()))
	n, _ := f.ReadAt(b, info.Size()-int64(len(b))) // a partial read is enough
	return string(b[:n])
}
