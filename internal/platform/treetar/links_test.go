package treetar

import (
	"archive/tar"
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
)

func TestGuardFindsWhereLinksLead(t *testing.T) {
	future := link("future", "/etc")
	future.ModTime = time.Unix(1<<40, 0)
	archive := archiveOf(t,
		file("sub/file"), link("sub/up", "../sub/file"), link("around", "sub/../sub"), link("dangling", "none"), link("loop", "loop"), link("self", "."),
		link("absolute", "/etc"), link("climbs", "sub/../.."), link("chain", "absolute/passwd"), link("above", "self/.."), link("viaold", "old/x"),
		hardLink("moved", "sub/up"), future, link("unstable", "none/../x"))
	const safe, outside = "around dangling loop self sub/up", "above absolute chain climbs future moved viaold"
	for _, leaveOut := range []bool{false, true} {
		to := t.TempDir()
		check(t, os.Symlink("/etc", filepath.Join(to, "old")))
		guard := &LinkGuard{LeaveOut: leaveOut}
		check(t, Unpack(t.Context(), open(t, to), bytes.NewReader(archive), UnpackOptions{Guard: guard}))
		var reported []string
		for _, link := range guard.Outside {
			reported = append(reported, link.Name)
		}
		if got := strings.Join(reported, " "); leaveOut && got != strings.Replace(outside, "viaold", "unstable viaold", 1) || !leaveOut && got != outside {
			t.Errorf("leaveOut=%v reports %q", leaveOut, got)
		}
		for _, name := range strings.Fields(safe + " old") {
			if _, err := os.Readlink(filepath.Join(to, name)); err != nil {
				t.Error(err)
			}
		}
		for _, name := range strings.Fields(outside + " unstable") {
			at := filepath.Join(to, name)
			if _, err := os.Lstat(at); leaveOut != (err != nil) {
				t.Errorf("leaveOut=%v, %s: %v", leaveOut, name, err)
			}
			if err := CheckTarget(to + "/self/missing/../" + name + "/below"); leaveOut == errors.Is(err, fault.InvalidInput) {
				t.Errorf("leaveOut=%v, a target below %s: %v", leaveOut, name, err)
			}
		}
		for _, name := range []string{"old/x", "around/x", "loop"} {
			check(t, CheckTarget(filepath.Join(to, name)))
		}
	}
}

func TestGuardRefusesEntriesThatUseLinks(t *testing.T) {
	for name, headers := range map[string][]*tar.Header{
		"below a held link":        {link("l", ".."), file("l/victim")},
		"hard link to an old link": {hardLink("h", "old")},
		"over a full directory":    {file("d/f"), link("d", "x")},
	} {
		to := t.TempDir()
		check(t, os.Symlink("x", filepath.Join(to, "old")))
		err := Unpack(t.Context(), open(t, to), bytes.NewReader(archiveOf(t, headers...)), UnpackOptions{Guard: &LinkGuard{}})
		if !errors.Is(err, fault.ArchiveRefused) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
