package guest

import (
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
)

const maxCheckOutput = 4096 // bytes, as in Docker

// checkHealth runs the container's health check by Docker's rules, until its main process exits.
func (c *container) checkHealth(main *process) {
	check, health := c.spec.Check, containerlink.Health{Status: "starting"}
	for {
		interval := check.Interval
		if health.Status == "starting" && time.Since(main.startedAt) < check.StartPeriod {
			interval = check.StartInterval
		}
		select {
		case <-main.child.done:
			return
		case <-time.After(interval):
		}
		result := c.runCheck()
		c.mu.Lock()
		switch {
		case c.main != main || c.state.Paused:
			c.mu.Unlock()
			continue
		case result.ExitCode == 0:
			health.Status, health.FailingStreak = "healthy", 0
		case health.Status != "starting" || result.Start.Sub(main.startedAt) >= check.StartPeriod:
			if health.FailingStreak++; health.FailingStreak >= check.Retries {
				health.Status = "unhealthy"
			}
		}
		health.Log = []containerlink.CheckResult{result}
		c.state.Health = new(health)
		c.publish()
		c.mu.Unlock()
	}
}

// runCheck makes one attempt.
func (c *container) runCheck() (result containerlink.CheckResult) {
	check := c.spec.Check
	result = containerlink.CheckResult{Start: time.Now().UTC(), ExitCode: -1}
	defer func() { result.End = time.Now().UTC() }()
	sub, stop := newSubscriber()
	defer stop()
	user, err := c.g.lookupUser(c.spec.User)
	var p *process
	if err == nil {
		p, err = c.g.start(launchSpec{config: &envdpb.ProcessConfig{Cmd: check.Command[0], Args: check.Command[1:], Cwd: &c.spec.Dir}, user: user}, sub)
	}
	if err != nil {
		result.Output = err.Error()
		return result
	}
	var output []byte
	for timeout := time.After(check.Timeout); ; {
		select {
		case e := <-sub.events:
			output = append(append(output, e.GetData().GetStdout()...), e.GetData().GetStderr()...)
			output = output[:min(len(output), maxCheckOutput)]
		case <-timeout:
			_ = c.g.reaper.signal(p.child, syscall.SIGKILL) // it may have just exited
			result.Output = "Health check exceeded timeout (" + check.Timeout.String() + ")"
			return result
		case <-p.ended:
			result.ExitCode, result.Output = p.child.status.ExitStatus(), string(output)
			return result
		}
	}
}
