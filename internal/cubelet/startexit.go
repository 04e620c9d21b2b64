package cubelet

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/paddock-dev/paddock/internal/envdpb"
	"github.com/paddock-dev/paddock/internal/hostpb"
)

const (
	// startExitTimeout bounds the query: a busy or frozen guest must not delay
	// a caller that wants the sandbox's state or its log.
	startExitTimeout = time.Second
	startExitMax     = 1 << 10 // bytes of the guest's response
	// unknownExit is the exit code of a start command whose status is lost.
	unknownExit = -1
	// startExitPrefix begins the log line that the guest writes at the end.
	startExitPrefix = "paddock: start command exited"
)

// inspect is show with the facts that take a query each: the end of the start
// command, and a kernel that died before its watcher noticed.
func (c *Cubelet) inspect(ctx context.Context, s *instance) *hostpb.Sandbox {
	exit := c.startExit(ctx, s)
	m := c.show(s)
	m.StartExit = exit
	c.mu.Lock()
	defer c.mu.Unlock()
	if m.GetState() != wireStates[running] {
		return m
	}
	if s.state != running {
		m.State, m.Reason = wireStates[s.state], s.reason
	} else if !s.entry.Kernel.Alive() {
		m.State = wireStates[exited]
		_, m.Reason = deathOf(s, s.entry.Resources.MemBytes)
	}
	return m
}

// startExit returns how the start command of s ended. It returns nil if the
// command runs, if there is none, or if the guest does not respond in time.
func (c *Cubelet) startExit(ctx context.Context, s *instance) *hostpb.StartExit {
	c.mu.Lock()
	guest, runs, hasCommand := s.guest, s.state == running, len(s.entry.Command) > 0
	c.mu.Unlock()
	if known := guest.startExit.Load(); known != nil || !runs {
		return known
	}
	ctx, stop := s.during(ctx)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, startExitTimeout)
	defer cancel()
	if exit := guest.queryStartExit(ctx, hasCommand); exit != nil {
		guest.startExit.CompareAndSwap(nil, exit)
	}
	return guest.startExit.Load()
}

func (g *guestClient) queryStartExit(ctx context.Context, hasCommand bool) *hostpb.StartExit {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, g.base+"/start", nil)
	if err != nil {
		return nil
	}
	shows(g.token).put(r.Header)
	response, err := g.http.Do(r)
	if err != nil {
		return nil
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusNotFound && hasCommand {
		return g.startExitByTag(ctx)
	}
	var state struct {
		Ended    bool      `json:"ended"`
		ExitCode uint8     `json:"exitCode"`
		Signal   uint8     `json:"signal"`
		EndedAt  time.Time `json:"endedAt"`
	}
	if response.StatusCode != http.StatusOK || json.NewDecoder(io.LimitReader(response.Body, startExitMax)).Decode(&state) != nil || !state.Ended {
		return nil
	}
	exit := &hostpb.StartExit{ExitCode: int32(state.ExitCode)}
	if state.Signal != 0 {
		exit.Signal = syscall.Signal(state.Signal).String()
	}
	if at := timestamppb.New(state.EndedAt); !state.EndedAt.IsZero() && at.IsValid() {
		exit.EndedAt = at
	}
	return exit
}

// startExitByTag serves guests that have only the envd protocol. They keep the
// status of a process for a short time at most, and never the time of its end.
func (g *guestClient) startExitByTag(ctx context.Context) *hostpb.StartExit {
	list, err := g.rpc.List(ctx, connect.NewRequest(&envdpb.ListRequest{}))
	if err != nil || slices.ContainsFunc(list.Msg.GetProcesses(), func(p *envdpb.ProcessInfo) bool { return p.GetTag() == startTag }) {
		return nil
	}
	byTag := &envdpb.ProcessSelector{Selector: &envdpb.ProcessSelector_Tag{Tag: startTag}}
	events, err := g.rpc.Connect(ctx, connect.NewRequest(&envdpb.ConnectRequest{Process: byTag}))
	if err != nil {
		return nil
	}
	defer events.Close()
	for events.Receive() {
		end := events.Msg().GetEvent().GetEnd()
		if end == nil {
			continue
		}
		if n := signalNumber(strings.TrimPrefix(words(end.GetError()), "signal: ")); n != 0 {
			return &hostpb.StartExit{ExitCode: 128 + n, Signal: syscall.Signal(n).String()}
		}
		return &hostpb.StartExit{ExitCode: max(unknownExit, end.GetExitCode())}
	}
	if connect.CodeOf(events.Err()) == connect.CodeNotFound {
		return &hostpb.StartExit{ExitCode: unknownExit}
	}
	return nil
}

// startExitLine returns the line that the guest writes to the log for exit.
func startExitLine(exit *hostpb.StartExit) string {
	switch {
	case exit.GetExitCode() == unknownExit:
		return startExitPrefix + "; the template's guest does not keep the status\n"
	case exit.GetSignal() != "":
		return fmt.Sprintf("%s with status %d (signal: %s)\n", startExitPrefix, exit.GetExitCode(), exit.GetSignal())
	}
	return fmt.Sprintf("%s with status %d\n", startExitPrefix, exit.GetExitCode())
}
