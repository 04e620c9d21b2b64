package mcpserver

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	shell = "/bin/sh"
	// defaultCommandTimeout is below the 60 seconds after which many clients abandon a call.
	defaultCommandTimeout = 50 * time.Second
	maxCommandTimeout     = time.Hour
)

type commandInput struct {
	sandboxRef
	Command    string            `json:"command" jsonschema:"shell command"`
	Cwd        string            `json:"cwd,omitempty" jsonschema:"working directory"`
	Env        map[string]string `json:"env,omitempty" jsonschema:"additional environment variables"`
	Stdin      string            `json:"stdin,omitempty" jsonschema:"text for standard input"`
	Timeout    *int64            `json:"timeout_seconds,omitempty" jsonschema:"kill the command after this long; 1 to 3600, default 50"`
	Background bool              `json:"background,omitempty" jsonschema:"return the pid at once and let the command run until the sandbox ends; redirect its output to a file to keep it"`
}

type commandOutput struct {
	PID      uint32  `json:"pid,omitempty" jsonschema:"set for a background command"`
	ExitCode *int    `json:"exit_code,omitempty"`
	Signal   string  `json:"signal,omitempty" jsonschema:"the signal that terminated the command"`
	Reason   string  `json:"reason,omitempty" jsonschema:"why the command was killed, if known"`
	Stdout   *stream `json:"stdout,omitempty"`
	Stderr   *stream `json:"stderr,omitempty"`
}

func (s *server) runCommand(ctx context.Context, in commandInput) (commandOutput, error) {
	timeout, err := seconds("timeout_seconds", in.Timeout, defaultCommandTimeout, maxCommandTimeout)
	switch {
	case err != nil:
		return commandOutput{}, err
	case in.Command == "":
		return commandOutput{}, fault.New(fault.InvalidInput, "command is empty")
	case in.Background && (in.Timeout != nil || in.Stdin != ""):
		return commandOutput{}, fault.New(fault.InvalidInput, "a background command cannot have timeout_seconds or stdin")
	}
	if _, err := s.sandbox(ctx, &in.sandboxRef); err != nil {
		return commandOutput{}, err
	}
	r := client.ExecRequest{
		SandboxID: in.SandboxID, Command: []string{shell, "-c", in.Command},
		Cwd: in.Cwd, Envs: in.Env, Stdin: []byte(in.Stdin), TimeoutMS: timeout.Milliseconds(),
	}
	if in.Background {
		pid, err := s.api.StartProcess(ctx, r)
		return commandOutput{PID: pid}, err
	}
	return s.runToEnd(ctx, r)
}

func (s *server) runToEnd(ctx context.Context, r client.ExecRequest) (commandOutput, error) {
	var pid uint32
	stdout, stderr := &headTailBuffer{limit: s.MaxOutput}, &headTailBuffer{limit: s.MaxOutput}
	exit, err := s.api.ExecWithStreams(ctx, r, client.ExecStreams{Stdout: stdout, Stderr: stderr, Started: func(started uint32) { pid = started }})
	switch {
	case err == nil:
		return commandOutput{ExitCode: &exit.Code, Signal: exit.Signal, Reason: exit.Reason, Stdout: new(stdout.stream()), Stderr: new(stderr.stream())}, nil
	case pid == 0:
		return commandOutput{}, err
	case ctx.Err() != nil:
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		_ = s.api.SignalProcess(ctx, r.SandboxID, pid, int(syscall.SIGKILL)) // if this fails, the command's timeout kills it
	case errors.Is(err, fault.DeadlineExceeded):
		err = &fault.Error{
			Code: fault.DeadlineExceeded, Message: "the command was killed after " + (time.Duration(r.TimeoutMS) * time.Millisecond).String(),
			Remedy: "raise timeout_seconds, or set background",
		}
	}
	return commandOutput{}, &commandError{err: err, stdout: stdout.stream(), stderr: stderr.stream()}
}
