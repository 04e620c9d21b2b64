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

	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/leftovers"
)

// Patience bounds every wait. It is long enough for an overloaded machine.
const Patience = 3 * time.Minute

// Process is one run of a role.
type Process struct {
	Name, Role string
	PID        int
	// Exited is closed when the process has ended, for example at a failpoint.
	Exited <-chan struct{}

	cmd     *exec.Cmd
	started time.Time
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

// Spawn starts a role with additional settings, and does not wait until it is ready. If a process
// with that name is running, Spawn kills it first. The output is appended to NAME.log in Dir.
func (c *Cluster) Spawn(name, role string, env ...string) *Process {
	c.tb.Helper()
	if old := c.Process(name); old != nil {
		old.Kill()
	}
	log, err := os.OpenFile(filepath.Join(c.Dir, name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	c.Check(err)
	defer log.Close()
	logFrom, err := log.Seek(0, io.SeekEnd)
	c.Check(err)
	cmd := exec.Command(c.program, role)
	cmd.Env, cmd.Stdout, cmd.Stderr = slices.Concat(c.env, env), log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	started := time.Now()
	c.Check(cmd.Start())
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = cmd.Wait() // the status is in ProcessState
	}()
	p := &Process{Name: name, Role: role, PID: cmd.Process.Pid, Exited: exited, cmd: cmd, started: started, logFrom: logFrom}
	c.processes.put(p)
	return p
}

// Stop sends SIGTERM to a process, and fails the test unless it exits with status 0. It lets a new
// process finish its start, which the signal would abort.
func (c *Cluster) Stop(name string) {
	c.tb.Helper()
	p := c.Process(name)
	if !c.pastStart(p) {
		p.Signal(syscall.SIGCONT)
		c.poll(func() bool { return c.pastStart(p) })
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

// pastStart reports whether a process has printed its banner, or has ended.
func (c *Cluster) pastStart(p *Process) bool {
	text, err := os.ReadFile(filepath.Join(c.Dir, p.Name+".log"))
	return !p.Running() || err == nil && strings.Contains(string(text[p.logFrom:]), ", data in ")
}

// WaitReady waits until the Workspace API responds and the master has a healthy host. A
// restarted host still looks healthy until it registers again, so WaitReady waits for that too.
// It also waits for each process's banner, which follows the files that the CLI reads.
func (c *Cluster) WaitReady() {
	c.tb.Helper()
	for _, p := range c.processes.all() {
		c.Eventually("the banner of "+p.Name, func() bool { return c.pastStart(p) })
	}
	cubelet := cmp.Or(c.Process("cubelet"), c.Process("up"), &Process{})
	c.Eventually("a healthy host and the Workspace API", func() bool {
		hosts, err := c.Master.ListHosts(c.tb.Context())
		if err != nil || len(hosts) == 0 || hosts[0].Health != "healthy" {
			return false
		}
		if registered, err := time.Parse(time.RFC3339, hosts[0].RegisteredAt); err != nil || registered.Before(cubelet.started) {
			return false
		}
		resp, err := c.web.Get(c.CloudURL + "/healthz")
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
}

// Eventually polls until ok returns true, and ends the test after [Patience].
func (c *Cluster) Eventually(what string, ok func() bool) {
	c.tb.Helper()
	if !c.poll(ok) {
		c.tb.Fatalf("timed out waiting for %s", what)
	}
}

func (c *Cluster) poll(ok func() bool) bool {
	delays := backoff.New(10*time.Millisecond, 250*time.Millisecond)
	for deadline := time.Now().Add(Patience); !ok(); time.Sleep(delays.Next()) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

var debugLine = regexp.MustCompile(`(?m)^\S+ level=DEBUG .*\n`)

// Logs returns the end of each process's output, without debug messages.
func (c *Cluster) Logs() string {
	var b strings.Builder
	for _, p := range c.processes.all() {
		text, _ := os.ReadFile(filepath.Join(c.Dir, p.Name+".log")) // a missing log shows as empty
		text = debugLine.ReplaceAll(text, nil)
		fmt.Fprintf(&b, "--- %s\n%s\n", p.Name, text[max(0, len(text)-6000):])
	}
	return b.String()
}

// close stops all processes and checks that the machine is clean.
func (c *Cluster) close() {
	for _, p := range slices.Backward(c.processes.all()) {
		if !p.Running() && (p.Role == "cubelet" || p.Role == "up") {
			c.reclaim()
		} else if p.Running() {
			c.Stop(p.Name)
		}
	}
	ofSandboxes, ofHost, err := leftovers.Find(c.DataDir)
	if err != nil || len(ofSandboxes)+len(ofHost) > 0 {
		c.tb.Errorf("left behind: %q %q (%v)", ofSandboxes, ofHost, err)
	}
	if c.tb.Failed() {
		c.tb.Log(c.Logs())
	}
}

// reclaim runs a cubelet once more, because only a cubelet removes the sandboxes of one that was killed.
func (c *Cluster) reclaim() {
	p := c.Spawn("reclaim", "cubelet")
	c.poll(func() bool {
		resp, err := http.Get("http://" + c.Getenv("PADDOCK_CUBELET_METRICS_LISTEN") + "/metrics")
		return err == nil && resp.Body.Close() == nil || !p.Running()
	})
	c.Stop(p.Name)
}

// Getenv returns a setting of the cluster's processes, such as a listen address.
func (c *Cluster) Getenv(name string) string {
	for _, entry := range slices.Backward(c.env) {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value
		}
	}
	return ""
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
