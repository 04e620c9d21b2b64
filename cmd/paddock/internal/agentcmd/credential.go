package agentcmd

import (
	"cmp"
	"io"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

// CredentialCommand returns `paddock credential`.
func CredentialCommand(a *cli.App) *cobra.Command {
	return resource[workspaces.Credential]{
		noun: "credential", short: "Manage logins for private Git repositories", add: addCredentialCommand(a),
		list: (*workspaces.Client).ListCredentials, remove: (*workspaces.Client).DeleteCredential,
		header: "NAME\tHOST\tUSERNAME\tUPDATED_AT\tFORGE\tACCESS",
		row: func(w io.Writer, c workspaces.Credential) {
			access := "fetch"
			if c.AllowPush {
				access = "push"
			}
			cli.Printf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", c.Name, c.Host, c.Username, c.UpdatedAt, cmp.Or(c.Forge, "-"), access)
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
its pull request. An agent can never push.`,
		Example: `  paddock credential add github --host github.com --password-stdin < token.txt
  paddock credential add forge --host git.example.com --forge gitea --allow-push --password-stdin < token.txt`,
		RunE: func(c *cobra.Command, args []string) error {
			if err := requireFlags(c, "host"); err != nil {
				return err
			}
			if !passwordOnStdin {
				return &fault.Error{Code: fault.InvalidInput, Message: "--password-stdin is required", Remedy: "pass --password-stdin, and pipe the password or token to the command"}
			}
			return a.WithWorkspaces(func(api *workspaces.Client) (err error) {
				if r.Password, err = a.ReadSecret(c.Context(), "password"); err != nil {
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
	f.BoolVar(&passwordOnStdin, "password-stdin", false, "read the password or access token from standard input")
	return c
}
