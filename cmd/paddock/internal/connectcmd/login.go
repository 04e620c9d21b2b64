// Package connectcmd implements `paddock login`, `logout`, `whoami`, `version`, `ui` and `env`.
package connectcmd

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/login"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/plainhttp"
)

// checkTimeout limits each check of a login, so that a server that never responds is reported.
const checkTimeout = 20 * time.Second

type loginResult struct {
	Address    string `json:"address"`
	Tenant     string `json:"tenant"`
	Role       string `json:"role,omitempty"` // empty if only the Workspace API accepts the key
	Workspaces bool   `json:"workspaces"`     // the Workspace API accepts the key at this address
	File       string `json:"file"`
	Person     string `json:"person,omitempty"` // only after a single sign-on
	ExpiresAt  string `json:"expires_at,omitempty"`
}

// LoginCommand returns `paddock login`.
func LoginCommand(a *cli.App) *cobra.Command {
	var keyStdin, sso bool
	s := signOn{app: a}
	c := &cobra.Command{
		Use: "login URL", Short: "Save a server's address and API key for later commands", Args: cli.Args(1, 1),
		Long: `Check the master's URL and an API key, and save them in your configuration directory, replacing any
earlier login. The key comes from --key-stdin, --api-key, PADDOCK_API_KEY or a hidden prompt. If the
server has a private CA, pass its certificate with --ca-file; it is saved too.

If the master offers single sign-on, there is no prompt. You approve the login in a browser, and get
a key that expires. --browser opens a browser on this machine ($BROWSER, if set), and --device
prints a code for a browser on any machine. By default, the command chooses.

Later commands use the login, unless a flag or variable names another address, a data directory or
a configuration file. The saved key is sent only to the saved address.

An http:// URL of another machine needs PADDOCK_INSECURE_HTTP=true, which the login remembers.
To connect through an HTTP proxy, set PADDOCK_CLIENT_PROXY to its URL, also for later commands.`,
		Example: `  paddock login https://paddock.example.com
  paddock login https://paddock.example.com --sso --tenant acme
  paddock login https://10.0.0.1:8089 --ca-file ca.crt --key-stdin < key`,
		RunE: func(c *cobra.Command, args []string) error {
			if (s.browser || s.device) && c.Flags().Changed("sso") && !sso {
				return fault.New(fault.InvalidInput, "--sso=false cannot be combined with --browser or --device")
			}
			sso = sso || s.browser || s.device
			switch f := c.Flags(); {
			case s.browser && s.device:
				return fault.New(fault.InvalidInput, "--browser cannot be combined with --device")
			case f.Changed("as-tenant"):
				return &fault.Error{Code: fault.InvalidInput, Message: "a login cannot save --as-tenant", Remedy: "log in with a key of the tenant, from `paddock key create`"}
			case f.Changed("address"):
				return fault.New(fault.InvalidInput, "--address cannot be combined with the URL of a login")
			case keyStdin && f.Changed("api-key"):
				return fault.New(fault.InvalidInput, "--key-stdin cannot be combined with --api-key")
			case sso && (keyStdin || f.Changed("api-key")):
				return fault.New(fault.InvalidInput, "--sso cannot be combined with --key-stdin or --api-key")
			case s.tenant != "" && !sso:
				return fault.New(fault.InvalidInput, "--tenant needs --sso, because an API key has its own tenant")
			}
			l, hc, err := findServer(c.Context(), a, args[0])
			if err != nil {
				return err
			}
			var key client.Key
			s.master = client.New(l.Address, "", client.WithInsecureHTTP(), client.WithHTTPClient(hc), client.WithRetryTime(0))
			if sso || !keyStdin && !c.Flags().Changed("sso") && prefersSSO(c.Context(), a, s.master) {
				key, err = s.run(c.Context())
			} else {
				key.Secret, err = readKey(c.Context(), a, keyStdin)
			}
			if err != nil {
				return err
			}
			l.APIKey = key.Secret
			result, err := checkKey(c.Context(), a, l, hc)
			if err != nil {
				return err
			}
			if result.File, err = l.Save(); err != nil {
				return err
			}
			result.Person, result.ExpiresAt = key.Name, key.ExpiresAt
			warnOfOverrides(a, l)
			return a.Show(result, func(w io.Writer) {
				cli.Printf(w, "logged in:\t%s\ntenant:\t%s\nrole:\t%s\nsaved in:\t%s\n", result.Address, cli.OrDash(result.Tenant), cli.OrDash(result.Role), result.File)
				if result.Person != "" {
					cli.Printf(w, "person:\t%s\nexpires:\t%s\n", result.Person, result.ExpiresAt)
				}
			})
		},
	}
	c.Flags().BoolVar(&keyStdin, "key-stdin", false, "read the API key from standard input")
	c.Flags().BoolVar(&sso, "sso", false, "use single sign-on, even without a terminal; --sso=false prompts for a key")
	c.Flags().BoolVar(&s.browser, "browser", false, "use single sign-on in a browser on this machine")
	c.Flags().BoolVar(&s.device, "device", false, "use single sign-on with a code, in a browser on any machine")
	c.Flags().StringVar(&s.tenant, "tenant", "", "with --sso, the tenant to log in to, if you belong to several")
	return c
}

// findServer returns a login without a key and a connection for it, once a trusted master has responded at the address.
func findServer(ctx context.Context, a *cli.App, address string) (l *login.Login, hc *http.Client, err error) {
	l = &login.Login{}
	if l.Address, err = login.ParseAddress(address); err != nil {
		return nil, nil, err
	}
	if strings.HasPrefix(l.Address, "http://") {
		if err := cli.CheckPlainHTTP(l.Address); err != nil {
			return nil, nil, err
		}
		l.InsecureHTTP = plainhttp.Agreed()
	} else if file := a.CAFile(""); file != "" {
		if l.CA, err = login.ReadCA(file); err != nil {
			return nil, nil, err
		}
	} else if earlier, _ := login.Load(); earlier != nil && earlier.Matches(l.Address) { // a damaged one is replaced
		l.CA = earlier.CA
	}
	if hc, err = a.HTTPClient(l.TLS()); err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	return l, hc, explainTimeout(l, client.New(l.Address, "", client.WithInsecureHTTP(), client.WithHTTPClient(hc)).Health(ctx))
}

func isLoopback(address string) bool {
	u, err := url.Parse(address)
	return err == nil && (u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback())
}

func explainTimeout(l *login.Login, err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return &fault.Error{Code: fault.PeerUnavailable, Message: l.Address + " did not respond in time", Remedy: "check the URL, and that this machine can reach the master" + cli.IgnoredProxyHint()}
	}
	return err
}

func readKey(ctx context.Context, a *cli.App, fromStdin bool) (string, error) {
	if !fromStdin {
		if key, err := a.GivenKey(); key != "" || err != nil {
			return key, err
		}
		if !cli.IsTerminal(a.Stdin) {
			return "", &fault.Error{Code: fault.InvalidInput, Message: "no API key was given, and standard input is not a terminal", Remedy: "pipe the key to the command with --key-stdin, or set PADDOCK_API_KEY"}
		}
	}
	return a.ReadSecret(ctx, "API key")
}

// checkKey succeeds if either API accepts the key: a server may run no cloud role, and some
// credentials are only for the Workspace API.
func checkKey(ctx context.Context, a *cli.App, l *login.Login, hc *http.Client) (loginResult, error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	caller, masterErr := client.New(l.Address, l.APIKey, client.WithInsecureHTTP(), client.WithHTTPClient(hc)).WhoAmI(ctx)
	tenant, cloudErr := workspaces.New(l.Address, l.APIKey, cli.OwnTenant, workspaces.WithInsecureHTTP(), workspaces.WithHTTPClient(hc), workspaces.WithRetryTime(0)).GetTenant(ctx)
	switch {
	case errors.Is(cloudErr, context.Canceled):
		return loginResult{}, cloudErr
	case masterErr != nil && cloudErr != nil:
		return loginResult{}, explainTimeout(l, masterErr)
	case masterErr != nil:
		a.Warnf("sandbox and template commands will not work: %v", masterErr)
	case cloudErr != nil:
		a.Warnf("runs will not work until the master forwards the Workspace API (see console.cloud_url): %v", cloudErr)
	}
	return loginResult{Address: l.Address, Tenant: cmp.Or(caller.Tenant, tenant.Slug), Role: caller.Role, Workspaces: cloudErr == nil}, nil
}

func warnOfOverrides(a *cli.App, l *login.Login) {
	for _, name := range []string{"PADDOCK_ADDRESS", "PADDOCK_CLOUD_ADDRESS", "PADDOCK_API_KEY", "PADDOCK_DATA_DIR", config.FileVariable} {
		if value := strings.TrimSpace(os.Getenv(name)); value != "" && value != l.APIKey && !l.Matches(value) {
			a.Warnf("%s is set, and takes precedence over the login", name)
		}
	}
}

// LogoutCommand returns `paddock logout`.
func LogoutCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "logout", Short: "Remove the saved login", Args: cli.Args(0, 0),
		Long:    `Remove the address, CA and API key that "paddock login" saved. The key stays valid until it is revoked.`,
		Example: "  paddock logout",
		RunE: func(*cobra.Command, []string) error {
			removed, err := login.Remove()
			result := "not logged in"
			if removed {
				result = "logged out"
			}
			return a.ShowResult(map[string]string{"result": result}, err, func(io.Writer) { cli.Printf(a.Stderr, "%s\n", result) })
		},
	}
}
