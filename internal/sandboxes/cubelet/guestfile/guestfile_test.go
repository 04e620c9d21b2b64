package guestfile

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
)

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T) (s *Supply, installed string) {
	s, installed = &Supply{}, filepath.Join(t.TempDir(), "installed")
	check(t, os.WriteFile(installed, []byte("current"), 0o600), s.Open(installed, installed+".copy"))
	t.Cleanup(func() { check(t, s.Close()) })
	return s, installed
}

func TestOnlyAnotherGuestIsReplaced(t *testing.T) {
	s, _ := open(t)
	for baked, want := range map[string]string{"current": "", "earlier": s.Current()} {
		root := t.TempDir()
		check(t, os.Mkdir(filepath.Join(root, ".paddock"), 0o700), os.WriteFile(filepath.Join(root, Path), []byte(baked), 0o600))
		if got, err := s.For(baked, root); got != want || err != nil {
			t.Errorf("%s: %q, %v", baked, got, err)
		}
	}
}

func TestUpgradeOrDamageDoesNotChangeTheGuest(t *testing.T) {
	s, installed := open(t)
	check(t, os.Remove(installed), os.WriteFile(installed, []byte("upgrade"), 0o600))
	for range 2 {
		dir := t.TempDir()
		check(t, s.Place(dir, s.Current(), ""))
		if b, err := os.ReadFile(filepath.Join(dir, Path)); string(b) != "current" {
			t.Errorf("%q, %v", b, err)
		}
		check(t, os.Truncate(filepath.Join(dir, Path), 1))
	}

	s, installed = open(t)
	check(t, os.WriteFile(installed, []byte("upgrade"), 0o600))
	if err := s.Place(t.TempDir(), s.Current(), ""); !errors.Is(err, fault.ToolMissing) {
		t.Errorf("a guest that was overwritten in place: %v", err)
	}
}
