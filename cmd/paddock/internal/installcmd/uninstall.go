package installcmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/server"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/datadir"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet"
)

// UninstallCommand returns `paddock uninstall`.
func UninstallCommand(a *cli.App) *cobra.Command { return thisMachine(a).uninstallCommand() }

func (m *machine) uninstallCommand() *cobra.Command {
	var purge, force bool
	c := &cobra.Command{
		Use: "uninstall", Short: "Stop Paddock and remove its systemd units", Args: cli.Args(0, 0),
		Long: `Stop the roles, pause every sandbox, and remove the units, mounts, networks and firewall rules.
Settings, templates, snapshots, volumes and paused sandboxes stay for the next ` + "`paddock install`" + `.
The programs belong to the package, whose removal runs this command.

A paused sandbox never expires. Pausing a microVM needs QEMU 10 or newer.`,
		Example: `  paddock uninstall
  paddock uninstall --purge`,
		RunE: func(c *cobra.Command, _ []string) error { return m.uninstall(c.Context(), purge, force) },
	}
	c.Flags().BoolVar(&purge, "purge", false, "also delete all sandboxes, Paddock's files in the data directory, and /etc/paddock")
	c.Flags().BoolVar(&force, "force", false, "kill sandboxes that cannot be paused, which loses their files")
	return c
}

func (m *machine) uninstall(ctx context.Context, purge, force bool) error {
	if err := m.requireSystemd(); err != nil {
		return err
	}
	old, _, err := m.installed()
	if err != nil {
		return err
	}
	if len(old.units) == 0 && (!purge || old.config == nil) {
		fmt.Fprintln(m.text(), "Paddock is not installed.")
		return m.ShowData(result{Result: "not_installed"})
	}
	settings, invalid := m.load(cli.InstalledConfig, old.config)
	if invalid != nil && (purge || !force) {
		return invalid // it may name another data directory than it seems to
	}
	if purge && (!old.mounts(settings.DataDir) || m.DataDir != "" && filepath.Clean(m.DataDir) != settings.DataDir) {
		return fault.New(fault.BadConfig, "data_dir: %s in %s differs from that of the units or of --data-dir", settings.DataDir, cli.InstalledConfig)
	}
	if err := m.stop(ctx, old, settings.Config, purge); err != nil && !force {
		return &fault.Error{Code: fault.InstallFailed, Message: "failed to stop everything", Cause: err, Remedy: "correct the cause and run the command again; --force kills the remaining sandboxes"}
	}
	if err := m.apply(ctx, old, installation{config: old.config}); err != nil {
		return fault.Wrap(fault.InstallFailed, err, "remove the units")
	}
	if !purge {
		cli.Printf(m.text(), "Paddock is stopped and its units are removed. Kept %s and %s; `paddock uninstall --purge` deletes them.\n", cli.InstalledConfig, settings.DataDir)
		return m.ShowData(result{Result: "uninstalled", Units: old.unitNames(), DataDir: settings.DataDir})
	}
	left, err := deleteData(settings.DataDir)
	if err != nil {
		return err
	}
	if err := os.RemoveAll(m.root + filepath.Dir(cli.InstalledConfig)); err != nil {
		return fault.Wrap(fault.InstallFailed, err, "delete the configuration")
	}
	cli.Printf(m.text(), "Paddock is stopped. Deleted its units, %s and its data in %s.\n", filepath.Dir(cli.InstalledConfig), settings.DataDir)
	if len(left) > 0 {
		cli.Printf(m.text(), "Kept the other entries of that directory: %s\n", strings.Join(left, ", "))
	}
	return m.ShowData(result{Result: "purged", Units: old.unitNames(), DataDir: settings.DataDir})
}

// stop stops the roles, and then pauses or deletes the sandboxes. The unit of the sandboxes would
// pause them too, but it kills those that it cannot pause.
func (m *machine) stop(ctx context.Context, in installation, cfg config.Config, purge bool) error {
	if in.commands != nil {
		if err := m.systemctl(ctx, append([]string{"stop"}, in.services()...)...); err != nil {
			return err
		}
	}
	if !m.isActive(ctx, sandboxesUnit) {
		return nil
	}
	if purge {
		return m.release(ctx, cfg, "kill")
	}
	return m.release(ctx, cfg, "pause")
}

func (m *machine) release(ctx context.Context, cfg config.Config, onStop string) error {
	// A cubelet that holds nothing removes its run directory when it stops.
	if _, err := os.Stat(m.root + cubelet.RunDir(cfg.DataDir)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	cfg.Cubelet.OnStop, cfg.Cubelet.CgroupParent = onStop, sandboxesCgroup
	report, err := server.ReleaseHost(ctx, cfg, logs.New(m.Stderr, "warn", cfg.Log.Format))
	if report.Paused > 0 && onStop == "pause" {
		cli.Printf(m.text(), "Paused sandboxes kept on disk: %d\n", report.Paused)
	}
	return err
}

// pauseAllCommand is the ExecStop of sandboxesUnit.
const pauseAllCommand = "pause-all"

// PauseAllCommand returns the hidden command that saves the sandboxes of a stopped cubelet.
func PauseAllCommand(a *cli.App) *cobra.Command {
	m := thisMachine(a)
	return &cobra.Command{
		Use: pauseAllCommand, Short: "Pause the sandboxes that a stopped installation left running", Args: cli.Args(0, 0), Hidden: true,
		RunE: func(c *cobra.Command, _ []string) error {
			text, err := textfile.ReadFile(cli.InstalledConfig)
			if err != nil {
				return fault.Wrap(fault.BadConfig, err, "configuration file")
			}
			// This is the last chance to save the sandboxes, so it uses whatever settings are valid.
			settings, invalid := m.load(cli.InstalledConfig, text)
			return errors.Join(invalid, m.release(c.Context(), settings.Config, "pause"))
		},
	}
}

// ownNames are the patterns of what Paddock puts into a data directory, besides secrets and the roles' locks.
var ownNames = []string{
	"artifacts", "cubelet", "layers", "objects", "restored", "saved-state", "work", config.NodeIDFile, datadir.BallastDir,
	"paddock.db", "paddock.db-wal", "paddock.db-shm", "paddock.db-journal", "paddock.db.locks",
	"cli.json", "cli-cloud.json", "cli-e2b.json", "cli-proxy.json",
	".backup-[0-9]*", ".new-[0-9]*", ".probe-[0-9]*", ".restoring",
}

func isOwn(name string) bool {
	if role, ok := strings.CutSuffix(name, ".lock"); ok {
		return slices.Contains(server.Roles(), role)
	}
	return slices.ContainsFunc(ownNames, func(pattern string) bool {
		ok, _ := filepath.Match(pattern, name) // only a bad pattern fails
		return ok
	})
}

// deleteData deletes Paddock's entries of a data directory, and returns the names of the others. It
// refuses while something is mounted inside, which may be a directory of the host that a sandbox used.
func deleteData(dir string) (left []string, err error) {
	dir, err = filepath.EvalSymlinks(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err := errors.Join(err, checkDedicated(dir)); err != nil {
		return nil, err
	}
	if role, pid := server.Holder(dir); pid != 0 {
		return nil, fault.New(fault.DataDirLocked, "process %d runs the %s role in %s", pid, role, dir)
	}
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return nil, fault.Wrap(fault.InstallFailed, err, "list the mounts")
	}
	if strings.Contains(string(mounts), " "+strings.ReplaceAll(dir, " ", `\040`)+"/") {
		return nil, &fault.Error{Code: fault.DataDirUnusable, Message: "something is mounted below " + dir + ", so it was not deleted", Remedy: "unmount it, and run the command again"}
	}
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if name := e.Name(); isOwn(name) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, name)))
		} else if name != "secrets" && name != "lost+found" {
			left = append(left, name)
		}
	}
	if err == nil { // last, because it marks the directory as Paddock's
		err = os.RemoveAll(filepath.Join(dir, "secrets"))
	}
	if err != nil {
		return nil, fault.Wrap(fault.DataDirUnusable, err, "delete %s", dir)
	}
	_ = os.Remove(dir) // it stays if it is a mount point or has other entries
	return left, nil
}
