package guest

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestSmallFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if _, err := readSmall(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
	for _, size := range []int{maxSmallFile, 5000, 1, 0} {
		want := bytes.Repeat([]byte("x"), size)
		written := writeSmall(path, want)
		if got, err := readSmall(path); errors.Join(written, err) != nil || !bytes.Equal(got, want) {
			t.Errorf("wrote %d bytes and read %d: %v, %v", size, len(got), written, err)
		}
	}
	written := writeSmall(path, make([]byte, maxSmallFile+1))
	if _, err := readSmall(path); written != nil || !errors.Is(err, syscall.EFBIG) {
		t.Errorf("a large file: %v, %v", written, err)
	}
}

// A sandbox that is restored from a claimed one has another address.
func TestOnlyTheClaimReusesTheWarmAddress(t *testing.T) {
	g := &Guest{root: t.TempDir()}
	hosts := func(name string, final bool) string {
		err := errors.Join(os.MkdirAll(filepath.Join(g.root, "etc"), 0o700), g.setHostname(name, final, false))
		b, read := os.ReadFile(filepath.Join(g.root, "etc", "hosts"))
		if err := errors.Join(err, read); err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(string(b))
	}
	if hosts("warm", false); g.warmAddress != localAddress() {
		t.Fatalf("the warm address is %q", g.warmAddress)
	}
	g.warmAddress = "192.0.2.9"
	if got := hosts("claimed", true); got != "192.0.2.9\tclaimed" {
		t.Errorf("after the claim: %q", got)
	}
	if got := hosts("restored", true); got != localAddress()+"\trestored" {
		t.Errorf("after a restore: %q", got)
	}
}
