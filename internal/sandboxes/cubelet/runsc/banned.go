package runsc

import (
	"os"
	"path/filepath"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// A version that was retired for the whole installation is banned on each host: the host neither saves nor restores
// memory with it.
// Unlike Store.Retire, a ban keeps the program, which must still control the sandboxes that run on it.

const bannedPrefix = "banned-"

// Ban records a ban. It does nothing if there is one already.
func (s Store) Ban(version string) error {
	if !host.IsOwnRunsc(version) {
		return fault.New(fault.InvalidInput, "%.100q is not a version of Paddock's runsc", version)
	}
	if s.isBanned(version) {
		return nil
	}
	if err := os.MkdirAll(string(s), 0o700); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(string(s), bannedPrefix+version), nil, 0o600)
}

// Banned lists the banned versions.
func (s Store) Banned() []string { return s.marked(bannedPrefix) }

func (s Store) isBanned(version string) bool {
	if s == "" || !host.IsOwnRunsc(version) {
		return false
	}
	_, err := os.Stat(filepath.Join(string(s), bannedPrefix+version))
	return err == nil
}

// RunsOnRetired implements runtime.Driver.
func (d *Driver) RunsOnRetired(id string) (version string, retired bool) {
	version = Needs(d.versionOf(id))
	return version, d.store.isBanned(version)
}
