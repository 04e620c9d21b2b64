package admincmd

import (
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

// SupportBundleCommand returns `paddock support-bundle`.
func SupportBundleCommand(a *cli.App) *cobra.Command {
	var b bundle
	c := &cobra.Command{
		Use: "support-bundle FILE", Short: "Collect diagnostics, without secrets, for a bug report", Args: cli.Args(1, 1),
		Long: `Write a new .tar.gz file, or with "-" standard output, with versions, settings, the checks of
"paddock doctor", hosts, templates, sandboxes, volumes, the master's metrics and the journal of the
paddock units. A source that fails is noted in errors.txt, so the command also works while Paddock
is down.

The database, and the files, variables, commands and labels of sandboxes, are never read into it.
Configured and generated secrets, and text that looks like a credential, are replaced. Names and
addresses remain: read the bundle before you share it.`,
		Example: `  paddock support-bundle support.tar.gz
  paddock support-bundle --log paddock.log support.tar.gz`,
		RunE: func(c *cobra.Command, args []string) error {
			for _, file := range b.logs {
				if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
					return fault.New(fault.InvalidInput, "--log %s: must be a regular file", file)
				}
			}
			err := writeArchive(a, args[0], func(w io.Writer) error { return b.write(c.Context(), a, w) })
			if err != nil || args[0] == "-" {
				return err
			}
			return a.Show(map[string]string{"file": args[0]}, func(w io.Writer) { cli.Printf(w, "Wrote %s. Read it before you share it.\n", args[0]) })
		},
	}
	c.Flags().StringArrayVar(&b.logs, "log", nil, "also include the last 16 MiB of this log `FILE`; may be repeated")
	c.Flags().BoolVar(&b.skipDoctor, "skip-doctor", false, "do not run the checks of doctor")
	return c
}
