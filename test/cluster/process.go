package cluster

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/leftovers"
	"github.com/paddock-dev/paddock/test/testkit"
)

// Patience bounds every wait. It is long enough for an overloaded machine.
const Patience = testkit.Patience

// Process is one run of a role.
type Process struct {
	Name, Role string
	PID        int
	Started    time.Time
	// Exited is closed when the process has ended, for example at a failpoint.
	Exited <-chan struct{}

	cmd     *exec.Cmd
	log     string
	logFrom int64 // offset of its output in the log
}

// Running reports whether the process has not ended yet.
func (p *Process) Running() bool {
	select {
	case <-p.Exited:
		return false
	default:
		return true
	}
}

// Signal sends a signal unless the process has ended.
func (p *Process) Signal(s syscall.Signal) { _ = p.cmd.Process.Signal(s) }

// Kill sends SIGKILL and waits for the end of the process.
func (p *Process) Kill() {
	p.Signal(syscall.SIGKILL)
	<-p.Exited
}

// Killed reports whether SIGKILL ended the process, which must have exited.
func (p *Process) Killed() bool {
	status, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus)
	return ok && status.Signaled() && status.Signal() == syscall.SIGKILL
}

// State describes how the process ended. It must have exited.
func (p *Process) State() string { return p.cmd.ProcessState.String() }

// Output returns what has been written to the log since the process started.
func (p *Process) Output() string {
	text, _ := os.ReadFile(p.log) // a missing log shows as empty
	return string(text[min(p.logFrom, int64(len(text))):])
}

func (p *Process) hasBanner() bool { return strings.Contains(p.Output(), ", data in ") }
func (p *Process) pastStart() bool { return !p.Running() || p.hasBanner() }

// processes holds the latest process of each name, in the order of their first start.
type processes struct {
	mu   sync.Mutex
	list []*Process
}

func (ps *processes) all() []*Process {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return slices.Clone(ps.list)
}

func (ps *processes) put(p *Process) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if i := slices.IndexFunc(ps.list, func(old *Process) bool { return old.Name == p.Name }); i >= 0 {
		ps.list[i] = p
	} else {
		ps.list = append(ps.list, p)
	}
}

// Process returns the latest process with that name, or nil.
func (c *Cluster) Process(name string) *Process {
	for _, p := range c.processes.all() {
		if p.Name == name {
			return p
		}
	}
	return nil
}

// Up starts all processes that the options ask for, and waits until the cluster is ready.
func (c *Cluster) Up() {
	c.tb.Helper()
	for _, m := range c.members {
		c.Spawn(m.name, m.role)
	}
	for _, m := range c.members {
		c.WaitStarted(c.Process(m.name))
	}
	c.WaitReady()
}

// Launch is [Cluster.Spawn] for a process that the options ask for.
func (c *Cluster) Launch(name string, env ...string) *Process {
	c.tb.Helper()
	i := slices.IndexFunc(c.members, func(m member) bool { return m.name == name })
	if i < 0 {
		c.tb.Fatalf("the cluster has no process %q", name)
	}
	return c.Spawn(name, c.members[i].role, env...)
}

// Spawn starts a role with additional settings, and does not wait until it is ready. If a process
// with that name is running, Spawn kills it first. The output is appended to NAME.log in Dir.
func (c *Cluster) Spawn(name, role string, env ...string) *Process {
	c.tb.Helper()
	return c.SpawnWith((*exec.Cmd).Start, name, role, env...)
}

// SpawnWith is [Cluster.Spawn] with a function that starts the command, for example in other namespaces.
func (c *Cluster) SpawnWith(start func(*exec.Cmd) error, name, role string, env ...string) *Process {
	c.tb.Helper()
	if old := c.Process(name); old != nil {
		old.Kill()
	}
	log, err := os.OpenFile(filepath.Join(c.Dir, name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	c.Check(err)
	defer log.Close()
	logFrom, err := log.Seek(0, io.SeekEnd)
	c.Check(err)
	cmd := exec.Command(filepath.Join(c.Bin, "paddock"), role)
	cmd.Env, cmd.Stdout, cmd.Stderr = slices.Concat(c.Env, c.replicaEnv[name], env), log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	started := time.Now()
	c.Check(start(cmd))
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = cmd.Wait() // the status is in ProcessState
	}()
	p := &Process{Name: name, Role: role, PID: cmd.Process.Pid, Exited: exited, cmd: cmd, Started: started, log: log.Name(), logFrom: logFrom}
	c.processes.put(p)
	return p
}

// Stop sends SIGTERM to a process, and fails the test unless it exits with status 0. It lets a new
// process finish its start, which the signal would abort.
func (c *Cluster) Stop(name string) {
	c.tb.Helper()
	p := c.Process(name)
	if !p.pastStart() {
		p.Signal(syscall.SIGCONT)
		testkit.Poll(p.pastStart)
	}
	p.Signal(syscall.SIGTERM)
	p.Signal(syscall.SIGCONT)
	late := time.AfterFunc(Patience, func() { p.Signal(syscall.SIGQUIT) })
	defer late.Stop()
	<-p.Exited
	if !p.cmd.ProcessState.Success() {
		c.tb.Errorf("%s did not stop cleanly: %s", name, p.cmd.ProcessState)
	}
}

// WaitStarted waits for a process's banner, and ends the test if the process exits without one.
func (c *Cluster) WaitStarted(p *Process) {
	c.tb.Helper()
	c.Eventually("the banner of "+p.Name, p.pastStart)
	if !p.hasBanner() {
		c.tb.Fatalf("%s did not start: %s", p.Name, p.State())
	}
}

// WaitReady waits until the hosts are healthy and the Workspace API, if there is one, responds. A
// restarted host still looks healthy until it registers again, so WaitReady waits for that too.
// It also waits for each process's banner, which follows the files that the CLI reads.
func (c *Cluster) WaitReady() {
	c.tb.Helper()
	for _, p := range c.processes.all() {
		c.Eventually("the banner of "+p.Name, p.pastStart)
	}
	for _, name := range c.hostReplicas() {
		if p := c.Process(name); p != nil && p.Running() {
			c.Eventually(name+" to be healthy", func() bool {
				host, err := c.Master.GetHost(c.tb.Context(), name)
				return err == nil && p.IsHealthy(host.Health, host.RegisteredAt)
			})
		}
	}
	if p := cmp.Or(c.Process("cubelet"), c.Process("up")); p != nil {
		c.Eventually("a healthy host", func() bool {
			hosts, err := c.Master.ListHosts(c.tb.Context())
			return err == nil && len(hosts) > 0 && p.IsHealthy(hosts[0].Health, hosts[0].RegisteredAt)
		})
	}
	if cmp.Or(c.Process("cloud"), c.Process("up")) == nil {
		return
	}
	c.Eventually("the Workspace API", func() bool {
		resp, err := c.web.Get(c.CloudURL + "/healthz")
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
}

// IsHealthy reports whether a host is healthy and has registered since this process started.
func (p *Process) IsHealthy(health, registeredAt string) bool {
	registered, err := time.Parse(time.RFC3339, registeredAt)
	return err == nil && health == "healthy" && !registered.Before(p.Started)
}

// Eventually polls until ok returns true, and ends the test after [Patience].
func (c *Cluster) Eventually(what string, ok func() bool) {
	c.tb.Helper()
	testkit.Eventually(c.tb, what, ok)
}

var (
	debugLine = regexp.MustCompile(`(?m)^\S+ level=DEBUG .*\n`)
	// routineLine matches what does not help to explain a failure.
	routineLine = regexp.MustCompile(`(?m)^\S+ level=(DEBUG|INFO.* (msg=configuration|route="GET)) .*\n`)
)

// Logs returns the end of each process's output, without debug messages.
func (c *Cluster) Logs() string { return c.logsWithout(debugLine) }

func (c *Cluster) logsWithout(lines *regexp.Regexp) string {
	var b strings.Builder
	for _, p := range c.processes.all() {
		text, _ := os.ReadFile(p.log) // a missing log shows as empty
		text = lines.ReplaceAll(text, nil)
		fmt.Fprintf(&b, "--- %s\n%s\n", p.Name, text[max(0, len(text)-6000):])
	}
	return b.String()
}

func (c *Cluster) close() {
	for _, p := range slices.Backward(c.processes.all()) {
		if p.Running() {
			c.Stop(p.Name)
		}
	}
	if c.tb.Failed() {
		c.tb.Log(c.logsWithout(routineLine))
	}
}

// stopAndCheck stops all processes and checks that the machine is clean.
func (c *Cluster) stopAndCheck() {
	for _, p := range slices.Backward(c.processes.all()) {
		if p.Running() {
			c.Stop(p.Name)
		} else if p.Role == "cubelet" || p.Role == "up" {
			// Only a cubelet removes the sandboxes of one that was killed.
			c.Stop(c.Spawn("reclaim", "cubelet", c.replicaEnv[p.Name]...).Name)
		}
	}
	dataDirs := []string{c.DataDir}
	for _, name := range c.hostReplicas() {
		dataDirs = append(dataDirs, filepath.Join(c.Dir, name))
	}
	for _, dir := range dataDirs {
		ofSandboxes, ofHost, err := leftovers.Find(dir)
		if err != nil || len(ofSandboxes)+len(ofHost) > 0 {
			c.tb.Errorf("left behind: %q %q (%v)", ofSandboxes, ofHost, err)
		}
	}
}

// Metric returns the value of a series at a role's listen address, or 0 if the role is down or
// does not have the series.
func (c *Cluster) Metric(address, series string) float64 {
	resp, err := http.Get("http://" + address + "/metrics")
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	page, _ := io.ReadAll(resp.Body)
	_, rest, _ := strings.Cut(string(page), "\n"+series+" ")
	number, _, _ := strings.Cut(rest, "\n")
	value, _ := strconv.ParseFloat(number, 64)
	return value
}
