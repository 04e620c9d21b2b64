package guest

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
)

const maxContainerRequest = 4 << 20 // bytes

// container makes a sandbox behave as a container: its processes run only while a main process does.
// See package containerlink.
type container struct {
	g    *Guest
	spec containerlink.Spec
	// spawning is held for reading while a command starts, and for writing while all processes are signaled.
	spawning sync.RWMutex
	admits   bool // commands may start; guarded by spawning

	mu         sync.Mutex
	changed    sync.Cond
	state      containerlink.State
	main       *process // nil unless the container runs
	size       containerlink.Size
	lastSignal string
	signaled   bool // a client has sent the current run a signal
	log        containerLog
	dir        string // has the log and the record of a lasting container

	mounts []containerMount
}

func (g *Guest) addContainerRoutes(mux *http.ServeMux) {
	mux.HandleFunc("POST "+containerlink.PathCreate, g.createContainer)
	mux.HandleFunc("POST "+containerlink.PathInspect, containerRoute(g, (*container).inspect))
	mux.HandleFunc("POST "+containerlink.PathWatch, containerRoute(g, (*container).watch))
	mux.HandleFunc("POST "+containerlink.PathStart, containerRoute(g, (*container).start))
	mux.HandleFunc("POST "+containerlink.PathSignal, containerRoute(g, (*container).signal))
	mux.HandleFunc("POST "+containerlink.PathPause, containerRoute(g, (*container).pause))
	mux.HandleFunc("POST "+containerlink.PathResize, containerRoute(g, (*container).resize))
	mux.HandleFunc("POST "+containerlink.PathOpen, containerRoute(g, (*container).openReader))
	mux.HandleFunc("POST "+containerlink.PathRead, containerRoute(g, (*container).read))
	mux.HandleFunc("POST "+containerlink.PathWrite, containerRoute(g, (*container).write))
	mux.HandleFunc("POST "+containerlink.PathClose, containerRoute(g, (*container).closeReader))
	mux.HandleFunc("POST "+containerlink.PathRest, containerRoute(g, (*container).rest))
	mux.HandleFunc("POST "+containerlink.PathMount, g.serveContainerMount)
	mux.HandleFunc("GET "+containerlink.PathStat, statContainerPath)
	mux.HandleFunc("GET "+containerlink.PathArchive, g.packContainerPath)
	mux.HandleFunc("PUT "+containerlink.PathArchive, g.unpackContainerPath)
}

// containerRoute serves a method of the container. The method runs with c.mu held.
func containerRoute[In, Out any](g *Guest, serve func(*container, context.Context, In) (Out, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var in In
		var out Out
		c, err := g.findContainer()
		if err == nil {
			err = readJSON(r, "container", maxContainerRequest, &in)
		}
		if err == nil {
			c.mu.Lock()
			if err = c.checkAwake(r.URL.Path); err == nil {
				out, err = serve(c, r.Context(), in)
			}
			c.mu.Unlock()
		}
		if err != nil {
			httpError(w, err)
			return
		}
		writeJSON(w, http.StatusOK, out)
	}
}

// admit lets a command start, unless the sandbox has a container that does not run. Until done is called, the
// container neither ends nor pauses, so the command cannot escape the signal. c may be nil.
func (c *container) admit(l launchSpec) (done func(), err error) {
	if c == nil || l.containerMain {
		return func() {}, nil
	}
	c.spawning.RLock()
	if !c.admits {
		c.spawning.RUnlock()
		return nil, apiErrorf(connect.CodeFailedPrecondition, fault.StateConflict, "the sandbox belongs to a container, which is not running")
	}
	return c.spawning.RUnlock, nil
}

// adjustEnv turns a sandbox's variables into those of a container. c may be nil.
func (c *container) adjustEnv(env, configured map[string]string) {
	if c == nil {
		return
	}
	delete(env, "E2B_SANDBOX")
	for _, name := range []string{"USER", "LOGNAME"} {
		if _, set := configured[name]; !set {
			delete(env, name)
		}
	}
	for _, entry := range c.spec.Env {
		if name, value, set := strings.Cut(entry, "="); set {
			env[name] = value
		} else {
			delete(env, name)
		}
	}
}

// publish makes a change of c.state known. Like the other methods below, it needs c.mu.
func (c *container) publish() {
	c.state.Version++
	c.changed.Broadcast()
}

// await waits until ready returns true, or until ctx ends.
func (c *container) await(ctx context.Context, ready func() bool) error {
	defer context.AfterFunc(ctx, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.changed.Broadcast()
	})()
	for !ready() {
		if ctx.Err() != nil {
			return apiErrorf(connect.CodeAborted, fault.GuestUnreachable, "the call was interrupted")
		}
		c.changed.Wait()
	}
	return nil
}

func (c *container) inspect(context.Context, struct{}) (containerlink.Record, error) {
	return containerlink.Record{Spec: c.spec, Hostname: c.g.hostname(), State: c.state}, nil
}

func (c *container) watch(ctx context.Context, w containerlink.Watch) (containerlink.State, error) {
	err := c.await(ctx, func() bool { return c.state.Version != w.Version })
	return c.state, err
}

func (c *container) start(_ context.Context, s containerlink.Start) (containerlink.State, error) {
	if c.state.Running || c.state.Exits != s.Exits {
		return c.state, nil
	}
	if s.Failure != "" {
		return c.recordFailedStart(s.Failure, containerlink.ExitFailed), nil
	}
	sub, stop := newSubscriber()
	p, err := c.launch(sub)
	if err != nil {
		stop()
		return c.recordFailedStart(err.Error(), startFailureStatus(err)), nil
	}
	c.main = p
	c.state.Running = true
	c.state.Failure = ""
	c.state.PID = p.child.pid
	c.state.StartedAt = p.startedAt.UTC()
	c.state.Ports = s.Ports
	c.state.StraySignal, c.state.Interrupted, c.signaled = 0, false, false
	c.setAdmits(true, nil)
	if c.spec.Check != nil {
		c.state.Health = &containerlink.Health{Status: "starting"}
		go c.checkHealth(p)
	}
	c.publish()
	c.save()
	go func() {
		defer stop()
		c.supervise(p, sub)
	}()
	return c.state, nil
}

func (c *container) recordFailedStart(cause string, exitCode int) containerlink.State {
	c.state.Failure = cause
	c.state.ExitCode = exitCode
	c.state.Exits++
	c.publish()
	c.save()
	return c.state
}

func startFailureStatus(err error) int {
	switch e, _ := errors.AsType[*apiError](err); {
	case errors.Is(err, fault.CommandNotFound):
		return containerlink.ExitNotFound
	case e != nil && e.code == connect.CodePermissionDenied:
		return containerlink.ExitDenied
	}
	return containerlink.ExitFailed
}

func (c *container) launch(sub *subscriber) (*process, error) {
	user, err := c.g.lookupUser(c.spec.User)
	if err = cmp.Or(err, c.prepareRun()); err != nil {
		return nil, err
	}
	config := &envdpb.ProcessConfig{Cmd: c.spec.Command[0], Args: c.spec.Command[1:], Cwd: &c.spec.Dir}
	l := launchSpec{config: config, user: user, stdin: c.spec.OpenInput, containerMain: true, shielded: c.spec.Shielded}
	if c.spec.Terminal {
		l.pty = &envdpb.PTY{Size: &envdpb.PTY_Size{Rows: c.size.Rows, Cols: c.size.Columns}}
	}
	return c.g.start(l, sub)
}

// setAdmits decides whether commands may start. It calls meanwhile, if that is not nil, while none is starting.
func (c *container) setAdmits(admits bool, meanwhile func()) {
	c.spawning.Lock()
	defer c.spawning.Unlock()
	c.admits = admits
	if meanwhile != nil {
		meanwhile()
	}
}

// supervise logs the output of the main process. When that process exits, it kills all others, and then
// records the status. It takes c.mu itself.
func (c *container) supervise(p *process, sub *subscriber) {
	killed := make(chan struct{})
	go func() {
		defer close(killed)
		<-p.child.done
		c.mu.Lock()
		defer c.mu.Unlock()
		c.setAdmits(false, func() { c.g.signalAll(syscall.SIGKILL) })
		c.main = nil
		c.changed.Broadcast()
	}()
	for {
		select {
		case e := <-sub.events:
			c.appendOutput(e.GetData())
		case <-p.ended:
			<-killed
			c.recordExit(p)
			return
		}
	}
}

// recordExit takes c.mu itself.
func (c *container) recordExit(p *process) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state.ExitCode = p.child.status.ExitStatus()
	if p.child.status.Signaled() {
		c.state.ExitCode = 128 + int(p.child.status.Signal())
		if c.isStray(p.child.status.Signal()) {
			c.state.StraySignal = int(p.child.status.Signal())
		}
	}
	c.state.Running = false
	c.state.Paused = false
	c.state.PID = 0
	c.state.FinishedAt = p.endedAt.UTC()
	c.state.Exits++
	c.publish()
	c.save()
}

// isStray reports whether the main process would have survived the signal that ended it, had it been PID 1.
func (c *container) isStray(signal syscall.Signal) bool {
	sent := []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM, syscall.SIGUSR1, syscall.SIGUSR2}
	if !c.spec.Terminal { // which sends these itself
		sent = append(sent, syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT)
	}
	return c.spec.Shielded && !c.signaled && slices.Contains(sent, signal)
}

func (c *container) signal(_ context.Context, s containerlink.Signal) (containerlink.State, error) {
	if s.Number < 1 || s.Number > maxSignal {
		return c.state, badInput("%d is not a signal", s.Number)
	}
	if c.main == nil || s.ID == c.lastSignal {
		return c.state, nil
	}
	c.lastSignal, c.signaled = s.ID, true
	err := c.g.reaper.signalOnly(c.main.child, syscall.Signal(s.Number))
	if errors.Is(err, syscall.ESRCH) {
		return c.state, nil
	}
	if syscall.Signal(s.Number) != syscall.SIGKILL {
		c.setPaused(false)
	}
	return c.state, err
}

func (c *container) pause(_ context.Context, p containerlink.Pause) (containerlink.State, error) {
	c.setPaused(p.Paused)
	return c.state, nil
}

func (c *container) setPaused(paused bool) {
	if c.main == nil || c.state.Paused == paused {
		return
	}
	c.setAdmits(!paused, func() {
		// A shell must not see its job stopped, so parents stop before their children and continue after them.
		order, signal := c.g.parentsFirst(), syscall.SIGSTOP
		if !paused {
			slices.Reverse(order)
			signal = syscall.SIGCONT
		}
		for _, pid := range order {
			_ = syscall.Kill(pid, signal) // it may have exited
		}
		c.g.signalAll(signal)
	})
	c.state.Paused = paused
	c.publish()
}

// parentsFirst returns the guest's descendants, each before its children.
func (g *Guest) parentsFirst() []int {
	children := map[int][]int{}
	for _, p := range listProcesses() {
		children[p.parent] = append(children[p.parent], p.pid)
	}
	var order []int
	if g.init {
		order = children[1]
	}
	for i := 0; i < len(order); i++ {
		parent := order[i]
		order = append(order, children[parent]...)
		delete(children, parent) // /proc is not read at one moment, so it may show a cycle
	}
	return order
}

func (c *container) resize(_ context.Context, size containerlink.Size) (containerlink.State, error) {
	c.size = size
	if c.main == nil || !c.spec.Terminal {
		return c.state, nil
	}
	err := resize(c.main.in.file, &envdpb.PTY_Size{Rows: size.Rows, Cols: size.Columns})
	if isClosed(c.main.child.done) {
		return c.state, nil
	}
	return c.state, err
}
