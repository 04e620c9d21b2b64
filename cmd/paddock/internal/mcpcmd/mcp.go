// Package mcpcmd implements `paddock mcp`.
package mcpcmd

import (
	"context"
	"crypto/rand"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/frontends/mcpserver"
	"github.com/paddock-dev/paddock/internal/platform/clientfile"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
)

const maxOutputKiB = 1024

var sessionForm = lazyregexp.New(`^[A-Za-z0-9._-]{1,64}$`)

// Command returns `paddock mcp`.
func Command(a *cli.App) *cobra.Command {
	var (
		o         = mcpserver.Options{Version: a.Version}
		network   cli.NetworkFlags
		proxy     string
		outputKiB int
	)
	c := &cobra.Command{
		Use: "mcp", Short: "Serve sandboxes to an MCP client on standard input and output", Args: cli.Args(0, 0),
		Long: `Serve the Model Context Protocol on standard input and output. An MCP client starts this command,
and gets tools to create, fork and delete sandboxes, run commands, read and write files, and get the
URL of a port. The tools act only on the sandboxes of their own session. Those outlive the command.
An idle one is paused, wakes at its next use, and is deleted after a week without one.
The network flags apply to every sandbox that the tools create.`,
		Example: `  paddock mcp --template python
  paddock mcp --session my-project --timeout 2h --allow-internet-access`,
		RunE: func(c *cobra.Command, _ []string) (err error) {
			if !c.Flags().Changed("session") {
				o.Session = strings.ToLower(rand.Text())
			}
			switch {
			case !sessionForm.MatchString(o.Session):
				return fault.New(fault.InvalidInput, "--session %q: must be 1 to 64 letters, digits, '.', '_' or '-'", o.Session)
			case o.IdleTimeout < time.Second || o.IdleTimeout > mcpserver.MaxIdleTimeout:
				return fault.New(fault.InvalidInput, "--timeout %s: must be 1s to 24h", o.IdleTimeout)
			case outputKiB < 1 || outputKiB > maxOutputKiB:
				return fault.New(fault.InvalidInput, "--max-output-kib %d: must be 1 to %d", outputKiB, maxOutputKiB)
			}
			if o.ProxyURL, err = proxyURL(c.Context(), a, proxy); err != nil {
				return err
			}
			o.MaxOutput, o.Network = outputKiB<<10, network.Config(a, c)
			return a.WithClient(func(api *client.Client) error { return mcpserver.Serve(c.Context(), api, o, a.Stdin, a.Stdout) })
		},
	}
	f := c.Flags()
	f.StringVar(&o.Template, "template", "", "template to use when the client names none")
	f.DurationVar(&o.IdleTimeout, "timeout", 30*time.Minute, "pause a sandbox after this long without use, unless the client gives another timeout; at most 24h")
	f.StringVar(&o.Session, "session", "", "name of the session, so that a later start finds the same sandboxes (default: random)")
	f.BoolVar(&o.AllSandboxes, "all-sandboxes", false, "let the tools use and delete every sandbox that the API key can")
	f.IntVar(&outputKiB, "max-output-kib", 32, "limit of each output stream, file read and directory listing, in KiB")
	f.StringVar(&proxy, "proxy-url", "", "scheme, domain and port of the proxy, such as https://sandboxes.example (default: that of the server of \"paddock login\" or \"paddock up\")")
	network.AddTo(c)
	network.AddInjectTo(c)
	return c
}

// discoveryTimeout limits how long an unreachable master delays the start.
const discoveryTimeout = 3 * time.Second

// findProxy returns the URL of the proxy of the login's server, or else of this machine's, or "".
func findProxy(ctx context.Context, a *cli.App) (address string) {
	if l, _ := a.Login(); l == nil { // WithClient reports a damaged login
		if saved, err := clientfile.Proxy.Read(a.ClientDir()); err == nil {
			address = saved.ProxyURL()
		}
		return address
	}
	ctx, cancel := context.WithTimeout(ctx, discoveryTimeout)
	defer cancel()
	_ = a.WithClient(func(api *client.Client) error { // only one tool needs the proxy
		endpoints, err := api.GetEndpoints(ctx)
		address = endpoints.ProxyURL
		return err
	})
	return address
}

// proxyURL parses the flag. Without the flag it returns the server's proxy, or nil.
func proxyURL(ctx context.Context, a *cli.App, flag string) (*url.URL, error) {
	if flag == "" {
		if flag = findProxy(ctx, a); flag == "" {
			return nil, nil
		}
	}
	u, err := url.Parse(flag)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || strings.TrimSuffix(flag, "/") != u.Scheme+"://"+u.Host {
		return nil, fault.New(fault.InvalidInput, "--proxy-url: must be http://DOMAIN[:PORT] or https://DOMAIN[:PORT], where DOMAIN is proxy.domain")
	}
	return u, nil
}
