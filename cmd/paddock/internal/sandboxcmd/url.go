package sandboxcmd

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

// guestPort is open whatever the list of exposed ports says.
const guestPort = 49983

type portURL struct {
	SandboxID string `json:"sandbox_id"`
	Port      int32  `json:"port"`
	URL       string `json:"url"`
}

func urlCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "url SANDBOX PORT", Short: "Expose a sandbox's port, and print its URL", Args: cli.Args(2, 2),
		Long: `Print the URL at which the proxy reaches an HTTP server in a sandbox. This exposes the port:
from then on, anyone who has the URL and reaches the proxy can use the server, unless the sandbox
was created with --no-public-traffic. To close it again, use "paddock sandbox update --port".`,
		Example: "  curl $(paddock sandbox url $id 8080)",
		RunE: func(c *cobra.Command, args []string) error {
			port, err := strconv.ParseUint(args[1], 10, 16)
			if err != nil || port == 0 {
				return fault.New(fault.InvalidInput, "port %.40q: must be 1 to 65535", args[1])
			}
			return a.WithSandbox(c.Context(), args[0], func(api *client.Client, id string) error {
				u, err := findURL(c.Context(), a, api, id, int32(port))
				return a.ShowResult(u, err, func(w io.Writer) { cli.Printf(w, "%s\n", u.URL) })
			})
		},
	}
}

func findURL(ctx context.Context, a *cli.App, api *client.Client, id string, port int32) (u portURL, _ error) {
	s, err := api.GetSandbox(ctx, id)
	switch {
	case err != nil:
		return u, err
	case s.Status == client.SandboxTerminating || s.Status == client.SandboxTerminated:
		return u, fault.New(fault.SandboxGone, "sandbox %s has terminated (reason: %s)", s.SandboxID, s.Reason)
	}
	endpoints, err := api.GetEndpoints(ctx)
	if err != nil {
		return u, err
	}
	proxy, err := url.Parse(endpoints.ProxyURL)
	if err != nil || proxy.Host == "" {
		return u, &fault.Error{
			Code: fault.Unsupported, Message: "the master does not know the proxy's address",
			Remedy: fmt.Sprintf("run `paddock sandbox port-forward %s %d`, or ask the operator to set console.port_url", s.SandboxID, port),
		}
	}
	if port != guestPort && !s.Exposes(port) {
		if _, err := api.UpdateSandbox(ctx, client.SandboxUpdateRequest{SandboxID: id, AddPort: port}); err != nil {
			return u, err
		}
	}
	if n := s.Network; n != nil && n.AllowPublicTraffic != nil && !*n.AllowPublicTraffic {
		a.Warnf("the sandbox is not public: requests need the traffic token from its create, in the header E2b-Traffic-Access-Token")
	}
	return portURL{s.SandboxID, port, fmt.Sprintf("%s://%d-%s.%s/", proxy.Scheme, port, s.SandboxID, proxy.Host)}, nil
}
