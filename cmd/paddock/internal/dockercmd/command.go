package dockercmd

import (
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
)

// otherEngine has the variables that would send Docker's clients to another engine, or make them expect TLS.
var otherEngine = []string{"DOCKER_HOST", "DOCKER_CONTEXT", "DOCKER_TLS", "DOCKER_TLS_VERIFY", "DOCKER_CERT_PATH"}

// classicBuilder makes Docker's CLI and Compose send their builds to the server, instead of starting BuildKit.
var classicBuilder = []string{"DOCKER_BUILDKIT=0", "COMPOSE_BAKE=false"}

// runCommand runs the user's command against the server at address, and passes signals on to it.
func runCommand(a *cli.App, command []string, address string) error {
	cmd := exec.Command(command[0], command[1:]...) //nolint:noctx // it decides itself when to end after a signal
	cmd.Stdin, cmd.Stdout, cmd.Stderr = a.Stdin, a.Stdout, a.Stderr
	cmd.Env = slices.DeleteFunc(os.Environ(), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return slices.Contains(otherEngine, name)
	})
	cmd.Env = append(append(cmd.Env, "DOCKER_HOST="+address), classicBuilder...)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(signals)
	if err := cmd.Start(); err != nil {
		return &fault.Error{Code: fault.ToolMissing, Message: "start the command", Cause: err, Remedy: "after --, name a program on this machine, such as docker"}
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	for {
		select {
		case s := <-signals:
			if s != os.Interrupt || !cli.IsTerminal(a.Stdin) { // A terminal sends Ctrl-C to the command as well.
				_ = cmd.Process.Signal(s) // it may have exited
			}
		case err := <-ended:
			return exitStatus(cmd.ProcessState, err)
		}
	}
}

// exitStatus returns the status of a command as a shell reports it.
func exitStatus(state *os.ProcessState, err error) error {
	if state == nil || state.Success() {
		return err
	}
	if status, ok := state.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return cli.ExitStatus(128 + int(status.Signal()))
	}
	return cli.ExitStatus(state.ExitCode())
}
