package node

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/workspaces/node/sudo"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// The end of a script's output is kept.
const (
	maxSetupOutput = 32 << 10 // bytes in the thread
	progressLines  = 20       // in the thread, while it runs
	errorLines     = 3        // in the run's error
)

// networkError matches how resolvers, runtimes and package managers report a failed connection.
var networkError = lazyregexp.New(`(?i)(could ?n.t|unable to|failed to|cannot) (resolve (host|address|name|')|connect|lookup|establish)|failure (in name resolution|resolving)|` +
	`name or service not known|no such host|unknown ?host|bad address '|getaddrinfo|dns error|dial tcp|can't connect|could not reach|` +
	`connection (refused|reset|timed out|failed|error)|network is unreachable|no route to host|fetch failed|` +
	`\b(EAI_AGAIN|ENOTFOUND|ECONNREFUSED|ECONNRESET|ENETUNREACH|EHOSTUNREACH|ETIMEDOUT)\b`)

// sudo has the sudo command of a script that is running.
func (d dirs) sudo() string { return filepath.Join(d.state, "sudo") }

// sudoCommand prepares a script to run as the user, with sudo and with more variables.
func (s *setup) sudoCommand(p script, exports []string) (*exec.Cmd, error) {
	n, variables := s.node, slices.Concat(s.userVariables(), exports)
	argv := sudo.Command(n.dirs.sudo(), n.user.credential(), p.argv)
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Dir = n.dirs.checkout()
	// The guest kills the process group of a Node that has crashed, and the supervisor must then end the script's processes.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Env = slices.Concat([]string{"DEBIAN_FRONTEND=noninteractive"}, n.user.environ, variables, []string{"PADDOCK_ENV=" + filepath.Join(n.dirs.home(), exportsFile)})
	return cmd, n.writeProfile(append(variables, "PATH="+n.dirs.sudo()+":"+getenv(variables, "PATH")))
}

// showProgress shows the end of a script's output until it has ended or ctx has.
func showProgress(ctx context.Context, show step, output scriptOutput, ended <-chan struct{}) {
	for shown, delay := "", 2*time.Second; ; delay = min(delay+time.Second, 30*time.Second) {
		select {
		case <-time.After(delay):
			if text := lastLines(output.String(), progressLines); text != shown {
				shown = text
				_ = show("in_progress", text, 0) // the last record fails in the same way
			}
		case <-ended:
			return
		case <-ctx.Done():
			return
		}
	}
}

// execute runs a plan's script, and shows its output in the thread. None of its processes outlives it.
func (s *setup) execute(ctx context.Context, p setupPlan, access nodelink.SetupAccess) error {
	show, timeout, output := s.newStep("setup: "+p.title), time.Duration(s.TimeoutSeconds)*time.Second, scriptOutput{&tail{keep: maxSetupOutput}}
	cmd, err := s.sudoCommand(p.script, nil)
	if err := errors.Join(err, show("in_progress", "", 0)); err != nil {
		return err
	}
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = output, output, killTimeout
	stop, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		err = cmd.Wait()
	}()
	showProgress(ctx, show, output, exited)
	_ = stop.Close() // it may be closed
	kill := time.AfterFunc(killTimeout, func() { _ = cmd.Process.Kill() })
	<-exited
	if kill.Stop(); err == nil {
		_, err = s.node.readExports() // before the setup is cached
		if err = errors.Join(err, show("completed", output.String(), 0)); err != nil || access.Internet || !networkError.MatchString(output.String()) {
			return err
		}
		s.blockedBy = access.Policy
		return s.session.Note(blockedNote)
	}
	status := cmd.ProcessState.ExitCode()
	what := describeExit(status)
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		what = fmt.Sprintf("took longer than %s (controller.setup_timeout)", timeout)
	}
	return errors.Join(scriptFailure(p, what, status, output.String(), access), show("failed", output.String(), status))
}

const blockedNote = "Setup succeeded, but its output shows a failed connection. It may need --setup-allow-out HOST or --setup-internet."

func describeExit(status int) string {
	what := fmt.Sprintf("exited with status %d", status)
	if status == 137 || status == -1 {
		what += ": it was killed, perhaps for lack of memory (--memory)"
	}
	return what
}

// withOutput adds the end of a script's output to its failure.
func withOutput(e *nodelink.Error, output string) *nodelink.Error {
	if output != "" {
		e.Message += "; its output ends: " + strings.ReplaceAll(lastLines(output, errorLines), "\n", " | ")
	}
	return e
}

// scriptFailure describes a failed script. Its code names the likely cause.
func scriptFailure(p setupPlan, what string, status int, output string, access nodelink.SetupAccess) *nodelink.Error {
	// With -s and -q, these programs report a failed connection only in their status.
	silent := strings.Contains(p.text, "curl ") && (status == 6 || status == 7) || strings.Contains(p.text, "wget ") && status == 4
	code := fault.SetupFailed
	switch {
	case strings.Contains(strings.ToLower(output), "no space left on device"):
		what += " because the sandbox's disk is full (--disk), or files have used up its memory (--memory)"
	case !access.Internet && (silent || networkError.MatchString(output)):
		code = fault.SetupNeedsNetwork
	}
	return withOutput(failure(code, "setup %s", what), output)
}

func lastLines(text string, n int) string {
	lines := strings.Split(strings.ToValidUTF8(text[max(0, len(text)-maxErrorMessage):], ""), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}

// scriptOutput is the end of a script's output.
type scriptOutput struct{ *tail }

// String keeps only the last version of a line that a progress bar has redrawn.
func (o scriptOutput) String() string {
	lines := strings.Split(o.tail.String(), "\n")
	for i, line := range lines {
		line = strings.TrimRight(line, "\r")
		lines[i] = line[strings.LastIndexByte(line, '\r')+1:]
	}
	return strings.Join(lines, "\n")
}
