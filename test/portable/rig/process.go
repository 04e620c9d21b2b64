package rig

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
)

// routine matches the lines of a log that do not help to explain a failure.
var routine = regexp.MustCompile(`(?m)^(  |.* msg=configuration |.* route="GET ).*\n`)

// Process is a role that can be killed and started again.
type Process struct {
	Log string // path of its output

	c      *Cluster
	role   string
	env    []string
	launch func(*exec.Cmd) error
	cmd    *exec.Cmd
	exited chan struct{}
}

// Role starts a role beside the master, such as "proxy".
func (c *Cluster) Role(role string, env ...string) *Process {
	c.tb.Helper()
	p := c.newProcess(role, role, env, func(cmd *exec.Cmd) error {
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		return cmd.Start()
	})
	p.Start()
	return p
}

func (c *Cluster) newProcess(name, role string, env []string, launch func(*exec.Cmd) error) *Process {
	p := &Process{Log: filepath.Join(c.Dir, name+".log"), c: c, role: role, env: env, launch: launch}
	c.tb.Cleanup(func() {
		p.Kill()
		if text, err := os.ReadFile(p.Log); err == nil && c.tb.Failed() {
			text = routine.ReplaceAll(text, nil)
			c.tb.Logf("--- %s\n%s", name, text[max(0, len(text)-8000):])
		}
	})
	return p
}

// Start kills the process if it runs, starts it with additional settings, and waits for its banner.
func (p *Process) Start(env ...string) {
	c := p.c
	c.tb.Helper()
	p.Kill()
	log, err := os.OpenFile(p.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	c.Check(err)
	defer log.Close()
	from, err := log.Seek(0, io.SeekEnd)
	c.Check(err)
	cmd, exited := exec.Command(c.program, p.role), make(chan struct{})
	cmd.Env, cmd.Stdout, cmd.Stderr = slices.Concat(c.env, p.env, env), log, log
	c.Check(p.launch(cmd))
	p.cmd, p.exited = cmd, exited
	go func() {
		defer close(exited)
		_ = cmd.Wait() // it is usually killed
	}()
	c.Eventually("the start of the "+p.role, func() error {
		running := p.Running()
		if text, err := os.ReadFile(p.Log); err != nil || bytes.Contains(text[from:], []byte(", data in ")) {
			return err
		}
		if !running {
			c.tb.Fatalf("the %s exited: %s", p.role, cmd.ProcessState)
		}
		return errors.New("no banner")
	})
}

// Running reports whether the process has not ended, for example at a failpoint.
func (p *Process) Running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return p.cmd != nil
	}
}

// Kill sends SIGKILL and waits for the end of the process. A cubelet's sandboxes keep running.
func (p *Process) Kill() {
	if p.Running() {
		_ = p.cmd.Process.Kill() // it may have just exited
		<-p.exited
	}
}
