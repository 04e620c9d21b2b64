package runsc

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"strconv"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime"
)

// This file is the client of the patch that shares memory images: see docs/gvisor.md.

// sharedImage is the checkpoint that a sandbox shares. It may have been deleted since the restore.
type sharedImage struct {
	Dir string `json:"dir"`
	// What the sandbox shared at its start. It only shrinks.
	Memory int64 `json:"memory_bytes"`
	Files  int64 `json:"file_bytes"`
	// LogBytes is the part of the log that earlier generations wrote.
	LogBytes int64 `json:"log_bytes,omitempty"`
}

// damageMessage is how the sandbox's kernel reports a wrong checksum or a read error.
const damageMessage = "memory_image_damaged: at byte "

// beginSharing records that s is about to use the checkpoint in dir, with bounds of its sizes.
func beginSharing(s runtime.Sandbox, dir string, memory, files int64) error {
	image := sharedImage{Dir: dir, Memory: min(memory, s.MemBytes), Files: min(files, s.WritableBytes)}
	if info, err := os.Stat(s.Log); err == nil {
		image.LogBytes = info.Size()
	}
	return image.write(s)
}

func sharedImageFile(s runtime.Sandbox) string { return filepath.Join(s.Dir, "shared.json") }

func (image sharedImage) write(s runtime.Sandbox) error {
	b, err := json.Marshal(image)
	if err == nil {
		err = os.MkdirAll(s.Dir, 0o700)
	}
	if err == nil {
		err = os.WriteFile(sharedImageFile(s), b, 0o600)
	}
	return err
}

func sharedImageOf(s runtime.Sandbox) (image sharedImage, ok bool) {
	b, err := os.ReadFile(sharedImageFile(s))
	ok = err == nil && json.Unmarshal(b, &image) == nil
	return image, ok
}

// restoreFlag verifies the checkpoint in dir, and returns the flag that says how s loads its pages.
func (d *Driver) restoreFlag(ctx context.Context, runsc program, s runtime.Sandbox, dir string) (string, error) {
	if isPacked(dir) {
		return packsFlag(ctx, s, dir)
	}
	copied := "-background=" + strconv.FormatBool(loadsInBackground(dir))
	if !hasChecksums(dir) {
		return copied, nil
	}
	share := s.Share && d.build.shares && runsc == d.installed()
	if err := verify(ctx, dir, share); err != nil || !share {
		return copied, err
	}
	info, err := os.Stat(filepath.Join(dir, pagesFile))
	if err != nil {
		return "", err
	}
	return "-share=" + filepath.Join(dir, pageSumsFile), beginSharing(s, dir, info.Size(), info.Size())
}

// recordShared replaces the bounds that restoreFlag has recorded by the actual sizes.
func (d *Driver) recordShared(ctx context.Context, s runtime.Sandbox) error {
	image, ok := sharedImageOf(s)
	if !ok {
		return nil
	}
	image.Memory, image.Files = d.Shared(ctx, s)
	return image.write(s)
}

// Shared asks the sandbox's kernel: see runtime.Driver.
func (d *Driver) Shared(ctx context.Context, s runtime.Sandbox) (memory, files int64) {
	image, ok := sharedImageOf(s)
	var now struct{ Memory, Files int64 }
	if !ok || ctx.Err() != nil || d.call(ctx, s.ID, "Shared", struct{}{}, &now) != nil {
		return image.Memory, image.Files
	}
	return min(max(0, now.Memory), image.Memory), min(max(0, now.Files), image.Files)
}

// EndedOnDamage looks for the kernel's last words in the log: see runtime.Driver.
func (d *Driver) EndedOnDamage(s runtime.Sandbox) bool {
	image, ok := sharedImageOf(s)
	if !ok {
		return false
	}
	log, err := os.Open(s.Log)
	if err != nil {
		return false
	}
	defer log.Close()
	tail := make([]byte, 4<<10)
	size, _ := log.Seek(0, io.SeekEnd) // 0 on an error
	from := max(0, size-int64(len(tail)))
	if size >= image.LogBytes { // otherwise it was trimmed
		from = max(from, image.LogBytes)
	}
	n, _ := log.ReadAt(tail, from) // 0 on an error
	if !bytes.Contains(tail[:n], []byte(damageMessage)) {
		return false
	}
	distrust(image.Dir)
	return true
}
