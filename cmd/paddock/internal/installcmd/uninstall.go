package installcmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/server"
	"github.com/paddock-dev/paddock/internal/cubelet"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/input"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/logs"
)

// UninstallCommand returns `paddock uninstall`.
func UninstallCommand(a *cli.App) *cobra.Command { return thisMachine(a).uninstallCommand() }

func (m *machine) uninstallCommand() *cobra.Command {
	var purge, force bool
	c := &cobra.Command{
		Use: "uninstall", Short: "Stop Paddock and remove its systemd units", Args: cli.Args(0, 0),
		Long: `Stop the roles, pause every sandbox, and remove the units, mounts, networks and firewall rules.
Settings and data stay, so ` + "`paddock install`" + ` brings everything back. The programs belong to the
package, whose removal runs this command.`,
		Example: `  paddock uninstall
  paddock uninstall --purge`,
		RunE: func(c *cobra.Command, _ []string) error { return m.uninstall(c.Context(), purge, force) },
	}
	c.Flags().BoolVar(&purge, "purge", false, "also delete all sandboxes, the data directory and /etc/paddock")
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
		fmt.Fprintln(m.Stdout, "Paddock is not installed.")
		return nil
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
		cli.Printf(m.Stdout, "Paddock is stopped and its units are removed. Kept %s and %s; `paddock uninstall --purge` deletes them.\n", cli.InstalledConfig, settings.DataDir)
		return nil
	}
	if err := deleteData(settings.DataDir); err != nil {
		return err
	}
	if err := os.RemoveAll(m.root + filepath.Dir(cli.InstalledConfig)); err != nil {
		return fault.Wrap(fault.InstallFailed, err, "delete the configuration")
	}
	cli.Printf(m.Stdout, "Paddock is stopped. Deleted its units, %s and %s.\n", filepath.Dir(cli.InstalledConfig), settings.DataDir)
	return nil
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
		cli.Printf(m.Stdout, "Paused sandboxes kept on disk: %d\n", report.Paused)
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
			text, err := input.ReadFile(cli.InstalledConfig)
			if err != nil {
				return fault.Wrap(fault.BadConfig, err, "configuration file")
			}
			// This is the last chance to save the sandboxes, so it uses whatever settings are valid.
			settings, invalid := m.load(cli.InstalledConfig, text)
			return errors.Join(invalid, m.release(c.Context(), settings.Config, "pause"))
		},
	}
}

// deleteData deletes a data directory, or empties it if it is a mount point. It refuses while
// something is mounted inside, which may be a directory of the host that a sandbox used.
func deleteData(dir string) error {
	dir, err := filepath.EvalSymlinks(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := errors.Join(err, checkDedicated(dir)); err != nil {
		return err
	}
	if role, pid := server.Holder(dir); pid != 0 {
		return fault.New(fault.DataDirLocked, "process %d runs the %s role in %s", pid, role, dir)
	}
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return fault.Wrap(fault.InstallFailed, err, "list the mounts")
	}
	if strings.Contains(string(mounts), " "+strings.ReplaceAll(dir, " ", `\040`)+"/") {
		return &fault.Error{Code: fault.DataDirUnusable, Message: "something is mounted below " + dir + ", so it was not deleted", Remedy: "unmount it, and run the command again"}
	}
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.Name() != "secrets" && e.Name() != "lost+found" {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
	if err == nil { // last, because it marks the directory as Paddock's
		err = os.RemoveAll(filepath.Join(dir, "secrets"))
	}
	if err != nil {
		return fault.Wrap(fault.DataDirUnusable, err, "delete %s", dir)
	}
	_ = os.Remove(dir) // a mount point stays
	return nil
}
