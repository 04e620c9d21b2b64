package installcmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/admincmd"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/server"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/datadir"
)

// check compares a plan with the machine. It changes nothing.
func (m *machine) check(ctx context.Context, p *plan) error {
	for _, notice := range append(p.settings.Notices, cli.EnvFileNotices(m.root+cli.InstalledEnv)...) {
		cli.Printf(m.Stderr, "Notice: %s\n", notice)
	}
	cfg := p.settings.Config
	listeners := p.next.listeners(cfg)
	if err := errors.Join(checkDistinct(listeners), checkDedicated(cfg.DataDir)); err != nil {
		return err
	}
	if err := m.requireSystemd(); err != nil {
		return err
	}
	for _, dir := range []string{"/tmp/", "/run/"} {
		if strings.HasPrefix(p.program, dir) {
			return &fault.Error{Code: fault.MachineUnfit, Message: p.program + " may be gone after a reboot", Remedy: "move its directory to /opt, or install the package"}
		}
	}
	before, _ := m.load(cli.InstalledConfig, p.old.config) // only its addresses matter
	if !p.old.mounts(cfg.DataDir) {
		return &fault.Error{Code: fault.BadConfig, Message: "data_dir: cannot change while Paddock is installed", Remedy: "run `paddock uninstall`, and then install with the other directory"}
	}
	if err := m.checkNodeID(p); err != nil {
		return err
	}
	for _, role := range server.Roles() {
		if pid := datadir.Holder(cfg.DataDir, role); pid != 0 && !p.old.runs(role) && p.next.runs(role) {
			return fault.New(fault.DataDirLocked, "process %d runs the %s role in %s outside these units", pid, role, cfg.DataDir)
		}
	}
	if p.skipChecks {
		return nil
	}
	// The running units hold their own ports, whichever role gets them next.
	if slices.ContainsFunc(p.old.services(), func(unit string) bool { return m.isActive(ctx, unit) }) {
		held := p.old.listeners(before.Config)
		if before.E2B.Listen == "" && p.old.runs("e2b") {
			held = append(held, admincmd.Listener{Address: config.DefaultE2BListen})
		}
		listeners = slices.DeleteFunc(listeners, func(l admincmd.Listener) bool {
			return slices.ContainsFunc(held, func(h admincmd.Listener) bool { return overlap(l.Address, h.Address) })
		})
	}
	fmt.Fprintln(m.Stderr, "Checking this machine")
	return m.preflight(ctx, m.App, cfg, p.next.roles(), listeners)
}

func (in installation) listeners(c config.Config) []admincmd.Listener {
	return admincmd.Listeners(c, in.roles(), !slices.Contains(in.commands, allInOne))
}

// mounts reports whether every unit was written for this data directory.
func (in installation) mounts(dataDir string) bool {
	for _, text := range in.units {
		if !strings.Contains(string(text), ` "`+dataDir+"\"\n") {
			return false
		}
	}
	return true
}

// overlap reports whether two listen addresses exclude each other.
func overlap(a, b string) bool {
	hostA, portA, _ := net.SplitHostPort(a) // both have been validated
	hostB, portB, _ := net.SplitHostPort(b)
	wildcard := func(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }
	return portA == portB && portA != "0" && (hostA == hostB || wildcard(hostA) || wildcard(hostB))
}

func checkDistinct(listeners []admincmd.Listener) error {
	for i, l := range listeners {
		for _, earlier := range listeners[:i] {
			if overlap(l.Address, earlier.Address) {
				return fault.New(fault.BadConfig, "%s: %s has the same port as %s", l.Key, l.Address, earlier.Key)
			}
		}
	}
	return nil
}

// checkDedicated refuses a directory that has content and that Paddock has never used.
func checkDedicated(dataDir string) error {
	entries, err := os.ReadDir(dataDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fault.Wrap(fault.DataDirUnusable, err, "data_dir")
	}
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return e.Name() == "lost+found" })
	if _, err := os.Stat(filepath.Join(dataDir, "secrets")); err != nil && len(entries) > 0 {
		return fault.New(fault.DataDirUnusable, "data_dir: %s holds files that are not Paddock's", dataDir)
	}
	return nil
}
