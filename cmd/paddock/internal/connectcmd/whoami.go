package connectcmd

import (
	"context"
	"io"
	"runtime"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/tenant"
)

// WhoAmICommand returns `paddock whoami`.
func WhoAmICommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "whoami", Short: "Show the server, tenant and role that commands use", Args: cli.Args(0, 0),
		Example: "  paddock whoami",
		RunE: a.RunWithClient(func(c *cobra.Command, api *client.Client, _ []string) error {
			caller, err := api.WhoAmI(c.Context())
			me := struct {
				Address string `json:"address"`
				client.Caller
			}{a.MasterAddress(), caller}
			return a.ShowResult(me, err, func(w io.Writer) {
				grants := strings.ReplaceAll(cli.JoinOrDash(new(tenant.Grants(me.Grants)).Names()), "_", "-")
				cli.Printf(w, "address:\t%s\ntenant:\t%s\nrole:\t%s\nkey_id:\t%s\ngrants:\t%s\n", me.Address, me.Tenant, me.Role, me.KeyID, grants)
			})
		}),
	}
}

// versionTimeout limits how long an unreachable master delays `paddock version`.
const versionTimeout = 3 * time.Second

type versions struct {
	Client   string `json:"client"`
	Platform string `json:"platform"`
	Server   string `json:"server,omitempty"`
	Address  string `json:"address,omitempty"`
}

// VersionCommand returns `paddock version`.
func VersionCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Show the versions of this program and of the server", Args: cli.Args(0, 0),
		Long:    `Show the versions of this program and of the master. It succeeds without a master, too.` + "\n" + `"paddock --version" prints only the first, and calls no server.`,
		Example: "  paddock version",
		RunE: func(c *cobra.Command, _ []string) error {
			v := versions{Client: a.Version, Platform: runtime.GOOS + "/" + runtime.GOARCH}
			ctx, cancel := context.WithTimeout(c.Context(), versionTimeout)
			defer cancel()
			if address := a.MasterAddress(); address != "" {
				err := a.WithClient(func(api *client.Client) error {
					caller, err := api.WhoAmI(ctx)
					if err == nil {
						v.Server, v.Address = caller.ServerVersion, address
					}
					return err
				})
				if err != nil {
					a.Warnf("the server's version is unknown: %v", err)
				}
			}
			return a.Show(v, func(w io.Writer) {
				if cli.Printf(w, "client:\t%s (%s)\n", v.Client, v.Platform); v.Address != "" {
					cli.Printf(w, "server:\t%s (%s)\n", v.Server, v.Address)
				}
			})
		},
	}
}
