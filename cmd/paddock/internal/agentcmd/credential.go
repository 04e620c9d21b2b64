package agentcmd

import (
	"cmp"
	"context"
	"io"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

// CredentialCommand returns `paddock credential`.
func CredentialCommand(a *cli.App) *cobra.Command {
	return resource[workspaces.Credential]{
		noun: "credential", short: "Manage logins for private Git repositories", add: addCredentialCommand(a),
		list: (*workspaces.Client).ListCredentials, remove: (*workspaces.Client).DeleteCredential,
		header: "NAME\tHOST\tUSERNAME\tUPDATED_AT\tFORGE\tACCESS",
		row: func(w io.Writer, c workspaces.Credential) {
			access, user := "fetch", c.Username
			if c.AppID != "" {
				user = "app:" + c.AppID
			}
			if c.AllowPush {
				access = "push"
			}
			cli.Printf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", c.Name, c.Host, user, c.UpdatedAt, cmp.Or(c.Forge, "-"), access)
		},
	}.command(a)
}

func addCredentialCommand(a *cli.App) *cobra.Command {
	var r workspaces.CredentialRequest
	var passwordOnStdin bool
	c := &cobra.Command{
		Use: "add NAME", Short: "Add or replace a Git credential", Args: cli.Args(1, 1),
		Long: `Add a login for an https Git server, or replace the one with this name. The password is stored
encrypted, is sent only to that host, and never enters a sandbox. Read access is enough, except
with --allow-push, which lets "paddock run --pr" and "paddock run publish" push a run's branch and open
its pull request. An agent can never push.

With --app-id, the password is the private key of a GitHub App, and the server mints the
installation's tokens as it needs them.`,
		Example: `  paddock credential add github --host github.com --password-stdin < token.txt
  paddock credential add forge --host git.example.com --forge gitea --allow-push --password-stdin < token.txt
  paddock credential add app --host github.com --forge github --app-id 123456 --allow-push --password-stdin < app.pem`,
		RunE: func(c *cobra.Command, args []string) error {
			if err := requireFlags(c, "host"); err != nil {
				return err
			}
			if !passwordOnStdin {
				return &fault.Error{Code: fault.InvalidInput, Message: "--password-stdin is required", Remedy: "pass --password-stdin, and pipe the password or token to the command"}
			}
			return a.WithWorkspaces(func(api *workspaces.Client) (err error) {
				if r.Password, err = readPassword(c.Context(), a, r.AppID != ""); err != nil {
					return err
				}
				credential, err := api.PutCredential(c.Context(), args[0], r)
				return a.ShowResult(credential, err, func(io.Writer) { cli.Printf(a.Stderr, "credential added: %s\n", credential.Name) })
			})
		},
	}
	f := c.Flags()
	f.StringVar(&r.Host, "host", "", "the Git server, as HOST or HOST:PORT")
	f.StringVar(&r.Username, "username", "", "user name (default: git, or x-bitbucket-api-token-auth for bitbucket.org, whose access tokens need x-token-auth)")
	f.StringVar(&r.Forge, "forge", "", "kind of server, for pull requests: github, gitlab, gitea or forgejo")
	f.BoolVar(&r.AllowPush, "allow-push", false, "let runs be published with this credential; needs --forge")
	f.StringVar(&r.AppID, "app-id", "", "App ID or client ID of a GitHub App; needs --forge github")
	f.StringVar(&r.Committer, "committer", "", "committer of the runs that it would publish, as \"NAME <EMAIL>\" (default: their author)")
	f.BoolVar(&passwordOnStdin, "password-stdin", false, "read the password or access token from standard input")
	return c
}

// readPassword reads a password, or the lines of a private key.
func readPassword(ctx context.Context, a *cli.App, privateKey bool) (string, error) {
	if !privateKey {
		return a.ReadSecret(ctx, "password")
	} else if cli.IsTerminal(a.Stdin) {
		return "", &fault.Error{Code: fault.InvalidInput, Message: "a terminal would show the private key", Remedy: "redirect the App's .pem file to the command"}
	}
	key, err := cli.Interruptibly(ctx, func() ([]byte, error) { return textfile.ReadAll(a.Stdin, 16<<10) }) // the server accepts less
	if err != nil && ctx.Err() == nil {
		err = fault.Wrap(fault.InvalidInput, err, "read the private key from standard input")
	} else if err == nil && (len(key) == 0 || !utf8.Valid(key)) {
		err = &fault.Error{Code: fault.InvalidInput, Message: "standard input has no private key in PEM format", Remedy: "redirect the App's .pem file to the command"}
	}
	return string(key), err
}
