package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/node/journal"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// checkEnvironment is what a check takes from the time before the agent started. It is in the session's
// journal, because the agent can rewrite the file that setup's variables came from.
type checkEnvironment struct {
	Variables []string `json:"variables"`
	Programs  []string `json:"programs"`           // see homePrograms
	Services  bool     `json:"services,omitempty"` // a start command has left processes
}

// prepareCheck records the environment of the session's check, if it has one.
func (a *agentSession) prepareCheck(variables []string) error {
	if a.input.Check == nil {
		return nil
	}
	env := slices.Concat(a.node.user.environ, variables)
	a.execution.checkEnv = &checkEnvironment{Variables: env, Programs: a.node.homePrograms(env), Services: a.node.services.running()}
	return a.node.commit(a.execution.file, journal.Encode(kindCheckEnv, a.execution.checkEnv))
}

// homePrograms lists the files in the directories of env's PATH that are in the home directory.
func (n *Node) homePrograms(env []string) (paths []string) {
	for _, dir := range filepath.SplitList(getenv(env, "PATH")) {
		if strings.HasPrefix(dir, n.dirs.home()+"/") {
			entries, _ := os.ReadDir(dir) // most do not exist
			for _, entry := range entries {
				paths = append(paths, filepath.Join(dir, entry.Name()))
			}
		}
	}
	return paths
}

// removeShadows removes the programs that the agent has put on PATH in front of others with the same name.
func (n *Node) removeShadows(env *checkEnvironment) error {
	dirs := filepath.SplitList(getenv(env.Variables, "PATH"))
	for _, path := range n.homePrograms(env.Variables) {
		at := slices.IndexFunc(dirs, func(dir string) bool { return filepath.Clean(dir) == filepath.Dir(path) })
		if _, err := lookPath(filepath.Base(path), []string{"PATH=" + strings.Join(dirs[at+1:], ":")}); err != nil || slices.Contains(env.Programs, path) {
			continue
		}
		home, err := os.OpenRoot(n.dirs.home())
		if err == nil {
			err = errors.Join(home.RemoveAll(strings.TrimPrefix(path, n.dirs.home()+"/")), home.Close())
		}
		if err != nil {
			return fmt.Errorf("remove %q, which the agent added in front of another program: %w", path, err)
		}
	}
	return nil
}

func notRun(format string, args ...any) *nodelink.CheckResult {
	return &nodelink.CheckResult{State: nodelink.CheckNotRun, Output: fault.Clip(fmt.Sprintf(format, args...), maxErrorMessage)}
}

// check runs the session's check on the work that delivery e has uploaded. The cloud role saves that work
// first, so the check can neither change nor lose it. The result is nil if the run gets no check.
func (d *delivery) check(ctx context.Context, e *execution) *nodelink.CheckResult {
	n, check, env := d.node, d.session.input.Session.Check, d.session.checkEnv
	switch {
	case check == nil:
		return nil
	case env == nil:
		return notRun("the agent did not start")
	case env.Services && d.session.agent == nil:
		return notRun("the Node restarted, which stopped the run's services")
	case d.Incomplete:
		return notRun("the Revision lacks some of the files that the check would have seen")
	}
	var permit nodelink.CheckPermit
	if err := n.gateway.post(ctx, nodelink.GatewayCheck+e.id, d.result(), &permit); err != nil {
		return notRun("it could not be started: %v", err)
	} else if !permit.Run {
		return nil
	}
	n.removeAll(d.dir)
	err := errors.Join(n.user.killAll(n.services.has), n.removeShadows(env), n.commit(e.file, journal.Encode(kindChecking, true)))
	if err != nil {
		return notRun("it could not be started: %v", err)
	}
	result, err := n.runCheck(ctx, *check, env.Variables)
	if err != nil {
		return notRun("it could not be started: %v", err)
	}
	return result
}

// runCheck runs a check's command as the user. None of its processes outlives it.
func (n *Node) runCheck(ctx context.Context, check nodelink.Check, env []string) (*nodelink.CheckResult, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(check.TimeoutSeconds)*time.Second)
	defer cancel()
	cmd, err := n.user.command(ctx, n.dirs.checkout(), env, []string{n.shell(), "-e", "-c", check.Command, "check"})
	if err != nil {
		return nil, err
	}
	// With a file as its output, Wait does not wait for the command's background processes.
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer r.Close()
	_ = w.Chown(int(n.user.uid), int(n.user.gid)) // only opening /dev/stderr and the like needs it
	cmd.Stdout, cmd.Stderr = w, w
	started := time.Now()
	err = startUnprivileged(cmd)
	if _ = w.Close(); err != nil {
		return nil, err
	}
	_ = os.WriteFile("/proc/"+strconv.Itoa(cmd.Process.Pid)+"/oom_score_adj", []byte("500"), 0) // as for the agent
	output, read := scriptOutput{&tail{keep: nodelink.MaxCheckOutput}}, make(chan struct{})
	go func() {
		defer close(read)
		_, _ = io.Copy(output, r) // it ends with the last writer, or at the deadline
	}()
	err = cmd.Wait()
	result := &nodelink.CheckResult{State: nodelink.CheckFailed, Milliseconds: time.Since(started).Milliseconds()}
	timedOut := ctx.Err() != nil
	n.killUser()
	_ = r.SetReadDeadline(time.Now().Add(killTimeout))
	<-read
	if result.Output = output.String(); cmd.ProcessState == nil {
		return nil, err
	}
	switch status, _ := cmd.ProcessState.Sys().(syscall.WaitStatus); {
	case status.Signaled() && timedOut:
		result.State = nodelink.CheckTimedOut
	case status.Signaled():
		result.ExitCode = 128 + int32(status.Signal()) // as a shell reports it
	case cmd.ProcessState.Success():
		result.State = nodelink.CheckPassed
	default:
		result.ExitCode = int32(status.ExitStatus())
	}
	return result, nil
}
