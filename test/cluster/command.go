package cluster

import (
	"context"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Result is the outcome of a command.
type Result struct {
	Args           []string
	Stdout, Stderr string
	Code           int
}

// Command returns a `paddock` command that talks to the cluster. It is killed when the test ends,
// or after [Patience].
func (c *Cluster) Command(args ...string) *exec.Cmd { return c.command(Patience, args) }

// SlowCommand is [Cluster.Command] in a working directory, for work that takes minutes.
func (c *Cluster) SlowCommand(dir string, args ...string) *exec.Cmd {
	cmd := c.command(10*Patience, args)
	cmd.Dir = dir
	return cmd
}

func (c *Cluster) command(timeout time.Duration, args []string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(c.tb.Context(), timeout)
	c.tb.Cleanup(cancel)
	return c.CommandContext(ctx, args...)
}

// CommandContext is [Cluster.Command] for a command that is killed only when ctx ends.
func (c *Cluster) CommandContext(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, filepath.Join(c.Bin, "paddock"), args...)
	cmd.Env, cmd.Dir = slices.Clone(c.Env), c.Dir
	return cmd
}

// Exec runs a command to its end.
func (c *Cluster) Exec(cmd *exec.Cmd) Result {
	c.tb.Helper()
	var stdout, stderr strings.Builder
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); cmd.ProcessState == nil {
		c.tb.Fatal(err)
	}
	return Result{Args: cmd.Args[1:], Stdout: stdout.String(), Stderr: stderr.String(), Code: cmd.ProcessState.ExitCode()}
}

// Try runs `paddock` with the arguments.
func (c *Cluster) Try(args ...string) Result {
	c.tb.Helper()
	return c.Exec(c.Command(args...))
}

// Must is [Cluster.Try] for a command that must succeed. It returns the standard output.
func (c *Cluster) Must(args ...string) string {
	c.tb.Helper()
	return c.MustIn(c.Dir, args...)
}

// MustIn is [Cluster.Must] in a working directory.
func (c *Cluster) MustIn(dir string, args ...string) string {
	c.tb.Helper()
	cmd := c.Command(args...)
	cmd.Dir = dir
	return c.succeed(c.Exec(cmd))
}

// MustSlowly is [Cluster.MustIn] for work that takes minutes.
func (c *Cluster) MustSlowly(dir string, args ...string) string {
	c.tb.Helper()
	return c.succeed(c.Exec(c.SlowCommand(dir, args...)))
}

func (c *Cluster) succeed(r Result) string {
	c.tb.Helper()
	if r.Code != 0 {
		c.tb.Fatalf("paddock %q: exit %d\n%s%s", r.Args, r.Code, r.Stdout, r.Stderr)
	}
	return r.Stdout
}
