package admincmd

import (
	"cmp"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/certs"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
)

// CertsCommand returns `paddock certs`.
func CertsCommand(a *cli.App) *cobra.Command {
	var dir string
	var o certs.Options
	c := &cobra.Command{Use: "certs", Short: "Create a cluster's CA, and issue and list the certificates of the control listener"}
	c.PersistentFlags().StringVar(&dir, "dir", "", "directory of the certificates (default: secrets/control in the data directory)")
	issue := &cobra.Command{
		Use: "issue", Short: "Create a certificate authority and server and controller certificates", Args: cli.Args(0, 0),
		Example: "  paddock certs issue --host cloud.example.com\n  paddock certs issue --controller east-1",
		Long: `Create a certificate authority, a server certificate and a controller certificate. Existing
certificates are kept unless they lack a name or are in the last third of their validity period.
The authority is never replaced. A running server uses the new files for its next connection.`,
		RunE: func(*cobra.Command, []string) error {
			l, err := a.Load()
			if err != nil {
				return err
			}
			dir, o.Identity = cmp.Or(dir, string(cli.CertsDir(l.Config))), cmp.Or(o.Identity, l.Control.ControllerIdentity)
			if err := certs.Dir(dir).Ensure(o); err != nil {
				return err
			}
			return showCerts(a, dir)
		},
	}
	f := issue.Flags()
	f.StringSliceVar(&o.Hosts, "host", nil, "DNS name or IP address to add to the server certificate")
	f.StringVar(&o.Identity, "identity", "", "SPIFFE ID of the controller (default: control.controller_identity)")
	f.StringVar(&o.Holder, "controller", "", "bind the controller certificate to this controller id")
	f.DurationVar(&o.Lifetime, "validity", certs.DefaultLifetime, "validity period of new certificates")
	c.AddCommand(issue, caCommand(a, &dir), &cobra.Command{
		Use: "list", Short: "Show the names and expiry of the certificates", Args: cli.Args(0, 0),
		RunE: func(*cobra.Command, []string) error {
			l, err := a.Load()
			if err != nil {
				return err
			}
			return showCerts(a, cmp.Or(dir, string(cli.CertsDir(l.Config))))
		},
	})
	return c
}

func caCommand(a *cli.App, dir *string) *cobra.Command {
	return &cobra.Command{
		Use: "ca", Short: "Create a cluster's CA, for tls.ca_file and tls.ca_key_file", Args: cli.Args(0, 0),
		Long: `Write ca.crt and ca.key to --dir, unless it has a ca.crt. Give them to the control roles of every
machine. A single master needs no such step, because it generates a CA at its first start.`,
		Example: "  paddock certs ca --dir ./ca",
		RunE: func(*cobra.Command, []string) error {
			if *dir == "" {
				return fault.New(fault.InvalidInput, "--dir is required")
			}
			if err := mtls.EnsureCA(*dir); err != nil {
				return err
			}
			return showCerts(a, *dir)
		},
	}
}

func showCerts(a *cli.App, dir string) error {
	type row struct {
		File       string    `json:"file"`
		Names      []string  `json:"names"`
		Controller string    `json:"controller,omitempty"`
		Expires    time.Time `json:"expires"`
	}
	files, err := filepath.Glob(filepath.Join(dir, "*.crt"))
	if len(files) == 0 {
		return &fault.Error{Code: fault.NotFound, Message: "no certificates in " + dir, Cause: err, Remedy: "run `paddock certs issue`"}
	}
	var rows []row
	for _, file := range files {
		c, err := certs.Read(file)
		if err != nil {
			return err
		}
		rows = append(rows, row{file, certs.Names(c), certs.Holder(c), c.NotAfter})
	}
	return a.Show(rows, cli.Table("FILE\tEXPIRES\tCONTROLLER\tNAMES", rows, func(w io.Writer, r row) {
		cli.Printf(w, "%s\t%s\t%s\t%s\n", r.File, r.Expires.Format(time.RFC3339), cmp.Or(r.Controller, "-"), cmp.Or(strings.Join(r.Names, ","), "-"))
	}))
}
