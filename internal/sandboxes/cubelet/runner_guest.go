package cubelet

import (
	"errors"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/guestfile"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/probe"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/savedstate"
)

// openGuest leaves the host without a guest to supply if that would break working templates.
func (env *environment) openGuest() error {
	installed := env.cfg.TemplateCenter.GuestBinary
	if err := probe.Guest(installed); err != nil {
		return err
	}
	if fd, err := unix.Fsopen("overlay", unix.FSOPEN_CLOEXEC); err == nil {
		defer unix.Close(fd)
	} else if errors.Is(err, unix.ENODEV) {
		return errors.New("the kernel has no overlayfs")
	}
	return env.guests.Open(installed, filepath.Join(env.dir, "guest"))
}

// guestDir is a layer of the root of s, with the guest that the host has supplied.
func (s *Runner) guestDir() string { return filepath.Join(s.boxDir(), "guest") }

// supplyGuest returns guestDir, or "" if s runs its template's guest. Saved memory gets the guest that it ran with.
func (s *Runner) supplyGuest() (dir string, err error) {
	var digest, saved string
	switch {
	case s.source.WithMemory():
		digest = s.source.Guest
		saved = filepath.Join(s.source.Path, savedstate.GuestFile)
	case s.spec.HostGuest:
		digest, err = s.env.guests.For(s.spec.ArtifactID, s.box.RootFS)
	}
	if digest != "" {
		dir = s.guestDir()
		err = s.env.guests.Place(dir, digest, saved)
	}
	if errors.Is(err, fault.MemoryImageDamaged) {
		return "", err
	} else if err != nil {
		return "", savedstate.OrDiskFault(fault.Wrap(fault.RuntimeFailed, err, "guest of sandbox %s", s.id))
	}
	if s.can.Machine && digest != "" { // its memory will contain the guest
		s.box.Guest = filepath.Join(dir, guestfile.Path)
		digest = ""
	}
	s.update(func() { s.status.Guest = digest })
	return dir, nil
}
