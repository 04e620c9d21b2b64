package rig

import (
	"os/exec"
	"slices"

	"github.com/paddock-dev/paddock/test/cluster"
)

// Process is a role that can be killed and started again.
type Process struct {
	*cluster.Process // its latest run

	c          *Cluster
	name, role string
	env        []string
	launch     func(*exec.Cmd) error
}

// Role starts a role beside the master, such as "proxy".
func (c *Cluster) Role(role string, env ...string) *Process {
	c.tb.Helper()
	p := &Process{c: c, name: role, role: role, env: env, launch: (*exec.Cmd).Start}
	c.tb.Cleanup(p.Kill)
	p.Start()
	return p
}

// Start kills the process if it runs, starts it with additional settings, and waits for its banner.
func (p *Process) Start(env ...string) {
	p.c.tb.Helper()
	p.Process = p.c.base.SpawnWith(p.launch, p.name, p.role, slices.Concat(p.env, env)...)
	p.c.base.WaitStarted(p.Process)
}

// Kill sends SIGKILL and waits for the end of the process. A cubelet's sandboxes keep running.
func (p *Process) Kill() {
	if p.Process != nil {
		p.Process.Kill()
	}
}
