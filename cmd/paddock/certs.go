package main

import (
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/certs"
	"github.com/paddock-dev/paddock/internal/platform/config"
)

// certsDir is where the cloud role keeps the certificates that it makes.
func certsDir(cfg config.Config) certs.Dir {
	return certs.Dir(filepath.Join(cfg.DataDir, "secrets", "control"))
}

func (a *app) certsCommand() *cobra.Command {
	var dir string
	var o certs.Options
	c := &cobra.Command{Use: "certs", Short: "Issue and list the certificates of the control listener"}
	c.PersistentFlags().StringVar(&dir, "dir", "", "directory of the certificates (default: secrets/control in the data directory)")
	issue := &cobra.Command{
		Use: "issue", Short: "Make a certificate authority, a server and a controller certificate", Args: args(0, 0),
		Long: "Make a certificate authority, a server and a controller certificate. Existing ones are kept, unless they\n" +
			"lack a name or are in the last third of their life. The authority is never replaced. A running server\n" +
			"uses new files for its next connection.",
		Example: "  paddock certs issue --host cloud.example.com\n  paddock certs issue --controller east-1",
		RunE: func(*cobra.Command, []string) error {
			l, err := a.load()
			if err != nil {
				return err
			}
			dir, o.Identity = first(dir, string(certsDir(l.Config))), first(o.Identity, l.Control.ControllerIdentity)
			if err := certs.Dir(dir).Ensure(o); err != nil {
				return err
			}
			return a.showCerts(dir)
		},
	}
	f := issue.Flags()
	f.StringSliceVar(&o.Hosts, "host", nil, "DNS name or IP address to add to the server certificate")
	f.StringVar(&o.Identity, "identity", "", "SPIFFE ID of the controller (default: control.controller_identity)")
	f.StringVar(&o.Holder, "controller", "", "bind the controller certificate to this controller id")
	f.DurationVar(&o.Life, "life", certs.DefaultLife, "validity of new certificates")
	c.AddCommand(issue, &cobra.Command{
		Use: "list", Short: "Show the names and expiry of the certificates", Args: args(0, 0),
		RunE: func(*cobra.Command, []string) error {
			l, err := a.load()
			if err != nil {
				return err
			}
			return a.showCerts(first(dir, string(certsDir(l.Config))))
		},
	})
	return c
}

func (a *app) showCerts(dir string) error {
	type row struct {
		File       string    `json:"file"`
		Names      []string  `json:"names"`
		Controller string    `json:"controller,omitempty"`
		Expires    time.Time `json:"expires"`
	}
	files, err := filepath.Glob(filepath.Join(dir, "*.crt"))
	if len(files) == 0 {
		return &fault.Error{Code: fault.NoSuchThing, Message: "no certificates in " + dir, Cause: err, Remedy: "run `paddock certs issue`"}
	}
	var rows []row
	for _, file := range files {
		c, err := certs.Read(file)
		if err != nil {
			return err
		}
		rows = append(rows, row{file, certs.Names(c), certs.Holder(c), c.NotAfter})
	}
	return a.show(rows, func(w io.Writer) {
		fmt.Fprintln(w, "FILE\tEXPIRES\tCONTROLLER\tNAMES")
		for _, r := range rows {
			printf(w, "%s\t%s\t%s\t%s\n", r.File, r.Expires.Format(time.RFC3339), first(r.Controller, "-"), first(strings.Join(r.Names, ","), "-"))
		}
	})
}
