package savedfiles_test

import (
	"crypto/rand"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/test/hostdisk"
	"github.com/paddock-dev/paddock/test/tier"
)

const (
	damaged    = "memory_image_damaged"
	reportFile = "/paddock-damaged-files.txt"
)

func TestHistoryWithDamage(t *testing.T) {
	tier.Long(t)
	shared := startHistory(t)
	run := func(name string, test func(*history)) {
		t.Run(name, func(t *testing.T) {
			h := &history{rig: rig{shared.For(t), t}, disk: hostdisk.Of(t, shared.Cluster), random: shared.random}
			h.create()
			h.snapshots = []snapshot{{h.run("sandbox", "snapshot", h.id), h.want}} // the damage must not reach it
			test(h)
			h.Check(ignore.Error(h.Master.DeleteSandbox(t.Context(), h.id), fault.SandboxNotFound)) // a clone ends on damage
			h.limitSnapshots(0)
		})
	}
	for _, how := range hostdisk.Damages {
		run(string(how), func(h *history) { h.damageFiles(how) })
	}
	run("found late", (*history).damageFoundLate)
	run("found by a save", (*history).damageFoundBySave)
	run("after a read", (*history).damageAfterRead)
	run("with a durable copy", (*history).damageWithCopy)
	run("metadata", (*history).damageMetadata)
}

// writeVictim writes a file that has two names and hides a file of the template. It returns the marker at 4 MiB.
func (h *history) writeVictim() []byte {
	marker := rand.Text()
	h.shell(h.id, fmt.Sprintf("pad() { head -c 4194304 /dev/urandom; }; { pad; echo %s; pad; } >/victim && ln /victim /link", marker))
	h.change()
	return []byte(marker)
}

func (h *history) pauseWithDamage(how hostdisk.Damage) {
	marker := h.writeVictim()
	h.run("sandbox", "pause", h.id)
	h.disk.Damage(filepath.Join(h.disk.Paused(h.id), "files"), marker, how)
}

// cloneWithDamage replaces the sandbox by a copy, runs a script there, and then damages the copy's source.
func (h *history) cloneWithDamage(script string) {
	marker := h.writeVictim()
	source := h.run("sandbox", "snapshot", h.id)
	h.run("sandbox", "delete", h.id)
	h.id = h.run("sandbox", "create", source)
	h.shell(h.id, script)
	h.want = h.list(h.id)
	h.disk.Damage(filepath.Join(h.disk.Snapshot(source), "files"), marker, hostdisk.BitRot)
	h.run("snapshot", "delete", source)
}

// damageFoundBySave must not cost the work of a running clone.
func (h *history) damageFoundBySave() {
	h.cloneWithDamage("echo work >/late")
	h.namesDamage(h.Try("tpl", "commit", h.id).Stderr)
	h.namesDamage(h.awaitPaused().Reason)
	h.checkRecovery(hostdisk.BitRot)
}

// damageAfterRead writes to a page that was intact when it was first read. A save would give the result a valid checksum.
func (h *history) damageAfterRead() {
	h.cloneWithDamage("cat /victim >/dev/null")
	if h.Try("sandbox", "exec", "--user", "root", h.id, "--", "dd", "if=/dev/zero", "of=/victim", "bs=1", "count=1", "seek=4195000", "conv=notrunc").Code == 0 {
		h.t.Fatal("the sandbox has copied a damaged page")
	}
	h.Eventually("a report of the damage", func() bool { return strings.Contains(h.Try("sandbox", "info", h.id).Stdout, damaged) })
}

func (h *history) damageFiles(how hostdisk.Damage) {
	h.pauseWithDamage(how)
	h.checkRecovery(how)
}

// checkRecovery compares the files of the paused sandbox, of its next snapshot and of its commit.
func (h *history) checkRecovery(how hostdisk.Damage) {
	alias := fmt.Sprint("recovered-", h.random.Uint32())
	h.run("tpl", "commit", h.id, "--alias", alias)
	h.run("sandbox", "resume", "--files-only", h.id)
	h.namesDamage(h.run("sandbox", "info", h.id))
	want, got := h.recovered(h.id, how)
	h.compare("a files-only resume", want, got)
	h.snapshots = append(h.snapshots, snapshot{h.run("sandbox", "snapshot", h.id), h.list(h.id)})

	committed := h.run("sandbox", "create", alias)
	want, got = h.recovered(committed, how)
	h.compare("a commit", want.inImage(aclNames...), got.inImage(aclNames...))
	h.run("sandbox", "delete", committed)
}

// recovered returns the expected files without those that a sandbox's report names, and its actual files without the report.
func (h *history) recovered(id string, how hostdisk.Damage) (want, got tree) {
	lost := slices.Sorted(strings.SplitSeq(h.shell(id, "cat "+reportFile), "\n"))
	onePage := how == hostdisk.BitRot || how == hostdisk.Overwritten
	if !slices.Contains(lost, `"/link"`) || !slices.Contains(lost, `"/victim"`) || onePage && len(lost) != 2 {
		h.t.Errorf("the report names %s", lost)
	}
	want, got = maps.Clone(h.want), h.list(id)
	for _, name := range lost {
		if want[name]["type"] != "file" {
			h.t.Errorf("the report names %s, which had no contents", name)
		}
		delete(want, name)
	}
	delete(got, strconv.Quote(reportFile))
	return want, got
}

// damageFoundLate resumes a sandbox that never reads the damaged page. It must keep what it writes until the host notices.
func (h *history) damageFoundLate() {
	h.pauseWithDamage(hostdisk.BitRot)
	if resumed := h.Try("sandbox", "resume", h.id); resumed.Code != 0 {
		h.namesDamage(resumed.Stderr)
	}
	written := h.Try("sandbox", "exec", h.id, "--", "sh", "-c", "echo work >/late").Code == 0
	h.namesDamage(h.awaitPaused().Reason)
	h.namesDamage(h.Try("sandbox", "resume", h.id).Stderr)
	h.namesDamage(h.Try("sandbox", "pause", "--durable", h.id).Stderr)
	h.run("sandbox", "resume", "--files-only", h.id)
	if got := h.shell(h.id, "cat /late; rm -f /late"); written && got != "work" {
		h.t.Errorf("the file from after the resume has %q", got)
	}
	want, got := h.recovered(h.id, hostdisk.BitRot)
	h.compare("damage that was found late", want, got)
}

// damageWithCopy loses neither files nor memory.
func (h *history) damageWithCopy() {
	marker := h.writeVictim()
	h.shell(h.id, "echo memory >/dev/shm/note")
	h.run("sandbox", "pause", "--durable", h.id)
	h.disk.Damage(filepath.Join(h.disk.Paused(h.id), "files"), marker, hostdisk.BitRot)
	if resumed := h.Try("sandbox", "resume", h.id); resumed.Code != 0 {
		h.namesDamage(resumed.Stderr)
	}
	h.namesDamage(h.awaitPaused().Reason)
	h.run("sandbox", "resume", "--allow-outdated", h.id)
	h.check("a resume from the durable copy")
	if got := h.shell(h.id, "cat /dev/shm/note"); got != "memory" {
		h.t.Errorf("the memory has %q", got)
	}
}

// damageMetadata loses the memory image, and one copy each of the index and the file list.
func (h *history) damageMetadata() {
	for _, suffix := range []string{"", ".copy"} {
		h.change()
		h.run("sandbox", "pause", h.id)
		dir := h.disk.Paused(h.id)
		h.Check(os.RemoveAll(filepath.Join(dir, "memory")))
		for _, name := range []string{"index", "list"} {
			path := filepath.Join(dir, "files", name+suffix)
			data, err := os.ReadFile(path)
			h.Check(err)
			data[h.random.IntN(len(data))] ^= 1
			h.Check(os.WriteFile(path, data, 0o600))
		}
		h.run("sandbox", "resume", "--files-only", h.id)
		h.check("damage to index" + suffix + " and list" + suffix)
	}
}

func (h *history) namesDamage(message string) {
	h.t.Helper()
	if !strings.Contains(message, damaged) {
		h.t.Errorf("got %q, want %s", message, damaged)
	}
}
