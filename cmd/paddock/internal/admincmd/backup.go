package admincmd

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/backup"
	"github.com/paddock-dev/paddock/internal/fault"
)

// BackupCommand returns `paddock backup`.
func BackupCommand(a *cli.App) *cobra.Command {
	var strict bool
	c := &cobra.Command{
		Use: "backup FILE", Short: "Save this machine's state in an archive", Args: cli.Args(1, 1),
		Long: `Save this machine's SQLite database, secrets, configuration, artifacts, Revisions, sandboxes,
snapshots and volumes in a new file, or with "-" on standard output. Paddock may be running. Use the
server's configuration, environment and user.

A running sandbox is frozen while its files and volumes are copied, so they are all from the same
moment. The command fails if a sandbox, a snapshot or a volume cannot be saved.

A MySQL database, an S3 bucket, mounted directories of the host and running throwaway sandboxes are
never included. A warning names them.

The archive holds every secret unencrypted, and only its owner can read it.`,
		Example: `  paddock backup /backup/paddock.tar.zst
  paddock backup - | ssh vault 'cat > paddock.tar.zst'`,
		RunE: func(c *cobra.Command, args []string) error {
			l, err := a.Load()
			if err != nil {
				return err
			}
			var m backup.Manifest
			err = writeArchive(a, args[0], func(w io.Writer) (err error) {
				m, err = backup.Create(c.Context(), w, backup.Options{Config: l, Version: a.Version, Strict: strict})
				return err
			})
			if err != nil && c.Context().Err() != nil {
				return fault.New(fault.Cancelled, "the backup was interrupted, so there is no archive")
			} else if err != nil {
				return err
			}
			if warnOmitted(a, m); args[0] == "-" {
				return nil
			}
			return a.Show(m, func(w io.Writer) { cli.Printf(w, "Saved %s in %s.\n", contents(m), args[0]) })
		},
	}
	c.Flags().BoolVar(&strict, "strict", true, "fail if a sandbox, a snapshot or a volume cannot be saved; with =false, warn instead")
	return c
}

// RestoreCommand returns `paddock restore`.
func RestoreCommand(a *cli.App) *cobra.Command {
	var verifyOnly bool
	c := &cobra.Command{
		Use: "restore FILE", Short: "Restore a backup into an empty data directory", Args: cli.Args(1, 1),
		Long: `Restore an archive of "paddock backup" into a data directory that is missing or empty. It may be
on another machine and at another path. The saved settings, adjusted to that path, are written to
restored/paddock.yaml in it. A damaged archive is rejected, and a failure leaves nothing behind.

Stop the installation that was backed up before you start the restored one: they share a host id
and all secrets.`,
		Example: `  paddock restore /backup/paddock.tar.zst --data-dir /srv/paddock
  paddock restore --verify /backup/paddock.tar.zst`,
		RunE: func(c *cobra.Command, args []string) error {
			if verifyOnly {
				if err := backup.Verify(c.Context(), args[0]); err != nil {
					return err
				}
				return a.Show(map[string]bool{"intact": true}, func(w io.Writer) { cli.Printf(w, "%s is intact.\n", args[0]) })
			}
			l, err := a.Load()
			if err != nil {
				return err
			}
			dir := filepath.Clean(l.DataDir)
			m, err := backup.Restore(c.Context(), args[0], dir)
			if err != nil {
				return err
			}
			warnOmitted(a, m)
			return a.Show(m, func(w io.Writer) {
				cli.Printf(w, "Restored %s of host %s, as of %s.\n", contents(m), m.NodeID, m.CreatedAt.Format("2006-01-02 15:04:05 MST"))
				cli.Printf(w, "Check the addresses in %s, then pass it as --config to `paddock install` or `paddock up`.\n", backup.ConfigFile(dir))
				cli.Printf(w, "For the other commands, set PADDOCK_DATA_DIR=%s.\n", dir)
			})
		},
	}
	c.Flags().BoolVar(&verifyOnly, "verify", false, "only check that the archive is complete and unaltered")
	return c
}

func contents(m backup.Manifest) string {
	what := "the files"
	if m.Database {
		what = "the database and files"
	}
	var notes string
	if n := len(m.WithoutMemory); n > 0 {
		notes = fmt.Sprintf(", sandboxes without their memory: %d", n)
	}
	if m.Evicted > 0 {
		notes += fmt.Sprintf(", evicted to the object store: %d", m.Evicted)
	}
	return fmt.Sprintf("%s (sandboxes: %d%s, snapshots: %d, volumes: %d, durable copies: %d)", what, m.Sandboxes, notes, m.Snapshots, m.Volumes, m.DurableCopies)
}

func warnOmitted(a *cli.App, m backup.Manifest) {
	for _, what := range m.Omitted {
		a.Warnf("the backup lacks %s", what)
	}
}

// writeArchive gives write a new file of mode 0600, which gets its name only once it is complete.
// The name "-" is standard output.
func writeArchive(a *cli.App, name string, write func(io.Writer) error) error {
	if name == "-" {
		if cli.IsTerminal(a.Stdout) {
			return fault.New(fault.InvalidInput, "standard output is a terminal: redirect it, or name a file")
		}
		return write(a.Stdout)
	}
	if _, err := os.Lstat(name); err == nil {
		return &fault.Error{Code: fault.AlreadyExists, Message: "file " + name, Remedy: "choose another name, or remove the file"}
	} else if name == "" || !errors.Is(err, fs.ErrNotExist) {
		return fault.Wrap(fault.InvalidInput, err, "file %q", name)
	}
	f, err := os.CreateTemp(filepath.Dir(name), ".paddock-*.partial")
	if err != nil {
		return fault.Wrap(fault.BackupFailed, err, "create %s", name)
	}
	defer func() { _, _ = f.Close(), os.Remove(f.Name()) }() // both fail after a success
	if err := write(f); err != nil {
		return err
	}
	if err = errors.Join(f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), name)
	}
	if err != nil {
		return fault.Wrap(fault.BackupFailed, err, "write %s", name)
	}
	return nil
}
