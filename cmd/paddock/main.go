// Command paddock is the command line, and on Linux runs every server role.
package main

import (
	"context"
	"io"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/agentcmd"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/connectcmd"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/ctlcmd"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/dockercmd"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/eventcmd"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/hostcmd"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/keycmd"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/mcpcmd"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/recovercmd"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/reportcmd"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/runcmd"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/sandboxcmd"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/schedulecmd"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/sshcmd"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/templatecmd"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/tenantcmd"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/workspacecmd"
)

// version is set by the build.
var version = "dev"

// duplicateSignalWindow is how long after the first signal further ones are ignored.
const duplicateSignalWindow = time.Second

func main() {
	prepareProcess()
	// `go install` sets no linker flags, but records the module's version.
	if info, ok := debug.ReadBuildInfo(); ok && version == "dev" && strings.HasPrefix(info.Main.Version, "v") {
		version = info.Main.Version
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// The first signal starts a graceful stop. timeout(1) sends it twice, so the handler stays
	// briefly; after that, a second signal kills the process.
	context.AfterFunc(ctx, func() { time.AfterFunc(duplicateSignalWindow, stop) })
	os.Exit(run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}

// run executes one command line and returns its exit status.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	a := &cli.App{Version: version, Stdin: stdin, Stdout: stdout, Stderr: stderr}
	return a.Execute(ctx, newRoot(a), args)
}

// serverCommands are the commands that need Linux, by their section of the help.
type serverCommands struct{ build, run, roles, operate, diagnose, develop []*cobra.Command }

// serverCommandNames lets other systems explain why they lack these commands.
var serverCommandNames = []string{
	"backup", "certs", "cloud", "config", "controller", "cubelet", "doctor", "e2b", "image", "install", "master", "proxy", "restore",
	"runtime", "support-bundle", "templatecenter", "uninstall", "up",
}

// commandTree returns the root command, with the client's commands and those in s.
func commandTree(a *cli.App, s serverCommands) *cobra.Command {
	sandbox := sandboxcmd.Command(a)
	sandbox.AddCommand(sshcmd.Commands(a)...) // they also reach runs, which sandboxcmd cannot import
	return a.Root(
		cli.Group{Title: "Work with sandboxes", Commands: []*cobra.Command{sandbox, sandboxcmd.SnapshotCommand(a), sandboxcmd.VolumeCommand(a), sandboxcmd.SecretCommand(a)}},
		cli.Group{Title: "Connect to a server", Commands: []*cobra.Command{connectcmd.LoginCommand(a), connectcmd.LogoutCommand(a), connectcmd.WhoAmICommand(a), connectcmd.VersionCommand(a), connectcmd.UICommand(a), connectcmd.EnvCommand(a), mcpcmd.Command(a), dockercmd.Command(a)}},
		cli.Group{Title: "Run agents", Commands: []*cobra.Command{runcmd.Command(a), agentcmd.AgentCommand(a), agentcmd.ModelCommand(a), agentcmd.CredentialCommand(a), workspacecmd.Command(a)}},
		cli.Group{Title: "Build templates and images", Commands: append(s.build, templatecmd.Command(a))},
		cli.Group{Title: "Run Paddock", Commands: s.run},
		cli.Group{Title: "Run a single role", Commands: s.roles},
		cli.Group{Title: "Operate a cluster", Commands: append(s.operate, tenantcmd.Command(a), tenantcmd.KeyCommand(a), keycmd.Command(a), hostcmd.Command(a), schedulecmd.Command(a), schedulecmd.SimCommand(a), reportcmd.UsageCommand(a), reportcmd.AuditCommand(a), eventcmd.Command(a), eventcmd.WebhookCommand(a), recovercmd.UpgradeCommand(a))},
		cli.Group{Title: "Back up and diagnose", Commands: append(s.diagnose, recovercmd.RecoverCommand(a), reportcmd.VerifyCommand(a))},
		cli.Group{Title: "Develop a controller", Commands: append(s.develop, ctlcmd.Command(a))},
	)
}

// newClientRoot returns the root command of systems other than Linux.
func newClientRoot(a *cli.App) *cobra.Command {
	root := commandTree(a, serverCommands{})
	_, rest, _ := strings.Cut(root.Example, "\n")
	root.Example = "  paddock login https://paddock.example.com:8089\n" + rest
	for _, name := range serverCommandNames {
		root.AddCommand(cli.NeedsLinux(name))
	}
	return root
}
