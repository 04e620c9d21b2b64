package volume_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/volume"
	"github.com/paddock-dev/paddock/test/tier"
)

const lentBytes = 16<<20 + 1

// lent returns a store with the lent volume "v".
func lent(t *testing.T) (volume.Store, *os.File) {
	t.Helper()
	tier.Integration(t)
	s := volume.Store{Dir: t.TempDir()}
	check(t, s.Create("v", lentBytes, volume.Owner{}))
	return s, lend(t, s, "v")
}

func lend(t *testing.T, s volume.Store, id string) *os.File {
	t.Helper()
	disk, err := s.Lend(t.Context(), id)
	check(t, err)
	t.Cleanup(func() { _ = disk.Close() })
	return disk
}

func run(t *testing.T, input, program string, args ...string) {
	t.Helper()
	c := exec.CommandContext(t.Context(), program, args...)
	c.Stdin = strings.NewReader(input)
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", program, err, out)
	}
}

func debugfs(t *testing.T, image, commands string) {
	t.Helper()
	run(t, strings.ReplaceAll(commands, "; ", "\n")+"\n", "debugfs", "-w", "-f", "-", image)
}

func read(t *testing.T, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	check(t, err)
	return b
}

func version(t *testing.T, s volume.Store, id string) int64 {
	t.Helper()
	v, err := s.Version(id)
	check(t, err)
	return v
}

func copyLent(t *testing.T, s volume.Store, to string) {
	t.Helper()
	draft := s.DraftPath()
	check(t, s.CopyAttached(t.Context(), "v", "", draft, func(int64) error { return nil }))
	check(t, s.Install(to, draft, 1))
}

func wantRejected(t *testing.T, s volume.Store, id, why string) {
	t.Helper()
	at := filepath.Join(t.TempDir(), "at")
	if _, err := s.Attach(t.Context(), id, at); !errors.Is(err, fault.VolumeRejected) || !strings.Contains(err.Error(), why) {
		t.Errorf("attach %s: %v, want a rejection with %q", id, err, why)
	}
	if _, err := os.Stat(at); err == nil {
		t.Errorf("%s is mounted; unmount: %v", id, mount.Detach(at))
	}
}

func TestLend(t *testing.T) {
	s, disk := lent(t)
	if sizes, err := s.Open(); err != nil || sizes["v"] != lentBytes || s.Written() < lentBytes {
		t.Errorf("sizes %v with %d bytes allocated, %v", sizes, s.Written(), err)
	}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	_, again := s.Lend(canceled, "v")
	_, mounted := s.Attach(canceled, "v", t.TempDir())
	_, missing := s.Lend(t.Context(), "missing")
	if !errors.Is(again, fault.VolumeInUse) || !errors.Is(mounted, fault.VolumeInUse) || !errors.Is(missing, fault.VolumeLost) {
		t.Errorf("a second loan: %v; a mount: %v; without a file: %v", again, mounted, missing)
	}
	before := read(t, disk.Name())[:lentBytes]
	copyLent(t, s, "copy")
	check(t, disk.Close())
	for _, id := range []string{"v", "copy"} {
		if !bytes.Equal(before, read(t, lend(t, s, id).Name())[:lentBytes]) {
			t.Errorf("the file system of %s changed", id)
		}
		check(t, s.Remove(id))
	}
	if left, err := os.ReadDir(s.Dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestAlteredVolumeIsRejected(t *testing.T) {
	for change, why := range map[string]string{
		"feature inline_data":               "added features",
		"feature fast_commit":               "added features",
		"feature verity":                    "added features",
		"feature -metadata_csum":            "checksum",
		"zap_block -o 1200 -l 1 -p 7 0":     "checksum",
		"zap_block 0":                       "no ext4 superblock",
		"ssv mount_opts discard":            "mount options",
		"ssv default_mount_opts 0x40c":      "mount options",
		"ssv errors 3":                      "mount options",
		"ssv journal_dev 0xffff":            "external journal",
		"ssv journal_uuid random":           "external journal",
		"ssv usr_quota_inum 3":              "quota",
		"ssv creator_os 1":                  "revision",
		"ssv blocks_count 5000":             "more blocks",
		"mkdir data/a; unlink data/a":       "e2fsck rejects",
		"mkdir data/a; ln data data/a/loop": "e2fsck rejects",
		"sif data block[5] 99999999":        "e2fsck rejects",
		"freeb 1":                           "e2fsck rejects",
		"rmdir data":                        "no directory",
		"rmdir data; symlink data ..":       "no directory",
	} {
		t.Run(change, func(t *testing.T) {
			s, disk := lent(t)
			debugfs(t, disk.Name(), change)
			check(t, disk.Close())
			before := read(t, disk.Name())
			wantRejected(t, s, "v", why)
			wantRejected(t, s, "v", why)
			if why != "no directory" && !bytes.Equal(before, read(t, disk.Name())) {
				t.Error("the check changed the image")
			}
			lend(t, s, "v")
		})
	}
}

func TestJournalCannotHideChanges(t *testing.T) {
	for _, flag := range []string{"needs_recovery", "-needs_recovery"} {
		s, disk := lent(t)
		altered := filepath.Join(t.TempDir(), "altered")
		check(t, os.WriteFile(altered, read(t, disk.Name()), 0o600))
		debugfs(t, altered, "ssv mount_opts discard")
		debugfs(t, disk.Name(), "journal_open; journal_write -b 0 "+altered+"; journal_close; feature "+flag)
		check(t, disk.Close())
		if flag == "needs_recovery" {
			wantRejected(t, s, "v", "mount options")
			continue
		}
		// Without the flag, the kernel discards the journal.
		at := filepath.Join(t.TempDir(), "at")
		if _, err := s.Attach(t.Context(), "v", at); !errors.Is(err, fault.VolumeRejected) {
			check(t, errors.Join(err, mount.Detach(at)))
		}
		if bytes.Contains(read(t, disk.Name())[:2048], []byte("discard")) {
			t.Error("an unchecked journal was replayed")
		}
	}
}

func TestBorrowerCannotClearTheMark(t *testing.T) {
	s, disk := lent(t)
	debugfs(t, disk.Name(), "feature inline_data")
	check(t, disk.Truncate(lentBytes))
	copyLent(t, s, "autosave")
	check(t, disk.Close())
	image, err := s.AwaitDetached(t.Context(), "v")
	check(t, err)
	draft := s.DraftPath()
	check(t, errors.Join(os.WriteFile(draft, read(t, image), 0o600), s.Install("moved", draft, 1)))
	disk = lend(t, s, "v")
	check(t, errors.Join(disk.Truncate(lentBytes), disk.Close()))
	for _, id := range []string{"v", "autosave", "moved"} {
		wantRejected(t, s, id, "added features")
	}
}

// The host's kernel stands in for the guest's.
func TestGuestsFilesReachTheHost(t *testing.T) {
	s, disk := lent(t)
	at := filepath.Join(t.TempDir(), "at")
	check(t, mount.AttachVolume(disk, at))
	defer func() { check(t, mount.Detach(at)) }()
	for _, name := range []string{"deleted", "note"} {
		f, err := os.Create(filepath.Join(at, volume.DataDir, name))
		check(t, err)
		defer f.Close()
		_, err = f.WriteString("synced")
		check(t, errors.Join(err, os.RemoveAll(filepath.Join(at, volume.DataDir, "deleted")), f.Sync()))
	}
	copyLent(t, s, "crashed")
	func() {
		run(t, "", "fsfreeze", "--freeze", at)
		defer run(t, "", "fsfreeze", "--unfreeze", at)
		copyLent(t, s, "frozen")
	}()
	for _, id := range []string{"crashed", "frozen"} {
		_, data := attach(t, s, id)
		info, err := os.Stat(filepath.Join(s.Dir, id+".ext4"))
		check(t, err)
		if got := read(t, filepath.Join(data, "note")); string(got) != "synced" || info.Size() != lentBytes || info.Mode() != 0o600 {
			t.Errorf("%s: %q in an image of %d bytes with mode %v", id, got, info.Size(), info.Mode())
		}
	}
}

func TestGuestCannotSetTheVersion(t *testing.T) {
	s, disk := lent(t)
	copyLent(t, s, "old")
	check(t, disk.Close())
	last := version(t, s, "v")
	advanced := func(after string) {
		t.Helper()
		now := version(t, s, "v")
		if now <= last || now > last+1<<20 {
			t.Errorf("after %s: version %d follows %d", after, now, last)
		}
		last = now
	}
	for _, count := range []string{"0x7fffffffffff0000", "0"} {
		disk = lend(t, s, "v")
		debugfs(t, disk.Name(), "ssv kbytes_written "+count)
		check(t, errors.Join(disk.Truncate(lentBytes), disk.Close()))
		advanced("a guest wrote " + count)
		at, _ := attach(t, s, "v")
		check(t, errors.Join(mount.Detach(at), s.CheckVersion(t.Context(), "v", last)))
		advanced("a mount")
	}
	check(t, lend(t, s, "v").Close())
	advanced("a crash")
	check(t, s.Install("v", filepath.Join(s.Dir, "old.ext4"), 2))
	if err := s.CheckVersion(t.Context(), "v", last); !errors.Is(err, fault.VolumeLost) {
		t.Errorf("an older copy: %v", err)
	}
}

func TestCheckIsConfined(t *testing.T) {
	s, disk := lent(t)
	check(t, disk.Close())
	dir := t.TempDir()
	check(t, errors.Join(os.Chmod(dir, 0o755), os.Chmod(filepath.Dir(dir), 0o755)))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	network, err := os.Readlink("/proc/self/ns/net")
	check(t, err)
	check(t, os.WriteFile(filepath.Join(dir, "e2fsck"), []byte(`#!/bin/sh
[ $(id -G) -gt 65535 ] && [ $(id -u) -gt 65535 ] && [ $(readlink /proc/self/ns/net) != '`+network+`' ] && [ -r $3 ] && [ ! -w $3 ] &&
	echo pid $$ $(grep -E 'CapEff|NoNewPrivs' /proc/self/status)
exit 4`), 0o755))
	wantRejected(t, s, "v", "pid 1 CapEff: 0000000000000000 NoNewPrivs: 1")

	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.Attach(canceled, "v", t.TempDir()); !errors.Is(err, fault.RuntimeFailed) {
		t.Errorf("an interrupted check: %v", err)
	}
}
