package master_test

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"syscall"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// These calls replace those of the shared fake host with fixed programs, logs and failures, for the tests of streams.

// Exec knows four programs: echo, cat, fail and sleep, which a signal ends.
func (h *fakeHost) Exec(stream hostpb.HostService_ExecServer) error {
	return serve.GRPCError(h.exec(stream))
}

func (h *fakeHost) exec(stream hostpb.HostService_ExecServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	start := first.GetStart()
	program, args := start.GetCommand()[0], start.GetCommand()[1:]
	if !slices.Contains([]string{"echo", "cat", "fail", "sleep", "break"}, program) {
		return fault.New(fault.CommandNotFound, "%s", program)
	}
	say := func(m *hostpb.ExecResponse) { err = errors.Join(err, stream.Send(m)) }
	out := func(b []byte) { say(&hostpb.ExecResponse{Message: &hostpb.ExecResponse_Stdout{Stdout: b}}) }
	exit := func(code int32) {
		say(&hostpb.ExecResponse{Message: &hostpb.ExecResponse_Exited{Exited: &hostpb.ExecExited{ExitCode: code}}})
	}
	h.count("exec_" + program)
	signals := make(chan int32, 1)
	if program == "sleep" {
		h.locked(func(h *fakeHost) { h.signals = signals })
	}
	say(&hostpb.ExecResponse{Message: &hostpb.ExecResponse_Started{Started: &hostpb.ExecStarted{Pid: 7}}})
	switch program {
	case "echo":
		out([]byte(strings.Join(args, " ") + "\n"))
		exit(0)
	case "cat":
		for {
			m, err := stream.Recv()
			if err != nil || m.GetCloseStdin() {
				break
			}
			out(m.GetStdin())
		}
		exit(0)
	case "fail":
		say(&hostpb.ExecResponse{Message: &hostpb.ExecResponse_Stderr{Stderr: []byte("it failed\n")}})
		exit(3)
	case "sleep":
		select {
		case n := <-signals:
			say(&hostpb.ExecResponse{Message: &hostpb.ExecResponse_Exited{Exited: &hostpb.ExecExited{ExitCode: -1, Signal: syscall.Signal(n).String(), SignalNumber: n}}})
		case <-stream.Context().Done():
			h.count("exec_ended")
		}
	}
	return err // "break" ends without an exit
}

// Signal ends the program that sleeps.
func (h *fakeHost) Signal(_ context.Context, q *hostpb.SignalRequest) (*hostpb.SignalResponse, error) {
	switch {
	case q.GetPid() == 0 || q.GetSignal() == 0:
		return nil, serve.GRPCError(fault.New(fault.InvalidInput, "signal %d to process %d", q.GetSignal(), q.GetPid()))
	case h.signals == nil:
		return nil, serve.GRPCError(fault.New(fault.NotFound, "process %d", q.GetPid()))
	}
	h.signals <- q.GetSignal()
	h.signals = nil
	return &hostpb.SignalResponse{}, nil
}

// ReadFile hands out what WriteFile took.
func (h *fakeHost) ReadFile(q *hostpb.ReadFileRequest, stream hostpb.HostService_ReadFileServer) error {
	h.Lock()
	data, ok := h.files[q.GetPath()]
	h.Unlock()
	if !ok {
		return serve.GRPCError(fault.New(fault.FileNotFound, "%s", q.GetPath()))
	}
	for first := true; first || len(data) > 0; first = false {
		n := min(len(data), 64<<10)
		m := &hostpb.ReadFileResponse{Data: data[:n]}
		if first {
			m.SizeBytes = int64(len(data))
		}
		if err := stream.Send(m); err != nil {
			return err
		}
		data = data[n:]
	}
	return nil
}

// WriteFile keeps a file once it is whole.
func (h *fakeHost) WriteFile(stream hostpb.HostService_WriteFileServer) error {
	var path string
	var data []byte
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			h.count("write_broken")
			return err
		}
		if t := m.GetTarget(); t != nil {
			path = t.GetPath()
		}
		data = append(data, m.GetData()...)
	}
	if path == "/full" {
		return serve.GRPCError(fault.New(fault.SandboxDiskFull, "%s", path))
	}
	h.locked(func(h *fakeHost) { h.files[path] = data })
	return stream.SendAndClose(&hostpb.WriteFileResponse{WrittenBytes: int64(len(data))})
}

// Forward mirrors what comes to port 8080, and refuses the others.
func (h *fakeHost) Forward(stream hostpb.HostService_ForwardServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	if port := first.GetTarget().GetPort(); port != 8080 {
		return serve.GRPCError(fault.New(fault.PortNotOpen, "port %d", port))
	}
	defer h.count("forward_ended")
	if err := stream.Send(&hostpb.ForwardResponse{Message: &hostpb.ForwardResponse_Opened{Opened: &hostpb.ForwardOpened{}}}); err != nil {
		return err
	}
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return stream.Send(&hostpb.ForwardResponse{Message: &hostpb.ForwardResponse_Closed{Closed: true}})
		}
		if err != nil {
			return err
		}
		if string(m.GetData()) == "break" {
			return serve.GRPCError(fault.New(fault.PortNotOpen, "the connection broke off"))
		}
		if err := stream.Send(&hostpb.ForwardResponse{Message: &hostpb.ForwardResponse_Data{Data: m.GetData()}}); err != nil {
			return err
		}
	}
}

func (h *fakeHost) StatSandboxes(_ context.Context, q *hostpb.StatSandboxesRequest) (*hostpb.StatSandboxesResponse, error) {
	answer := &hostpb.StatSandboxesResponse{}
	for _, id := range slices.Sorted(maps.Keys(h.Sandboxes)) {
		if len(q.GetSandboxIds()) == 0 || slices.Contains(q.GetSandboxIds(), id) {
			answer.Sandboxes = append(answer.Sandboxes, &hostpb.SandboxStats{SandboxId: id, CpuUs: 7, MemBytes: 1 << 20})
		}
	}
	return answer, nil
}

// ReadLogs has three lines, and with follow one more that comes later.
func (h *fakeHost) ReadLogs(q *hostpb.ReadLogsRequest, stream hostpb.HostService_ReadLogsServer) error {
	h.Lock()
	_, ok := h.Sandboxes[q.GetSandboxId()]
	h.Unlock()
	if !ok {
		return serve.GRPCError(fault.New(fault.SandboxNotFound, "sandbox %s", q.GetSandboxId()))
	}
	lines := []string{"one\n", "two\n", "three\n"}
	if n := int(q.GetTail()); n > 0 && n < len(lines) {
		lines = lines[len(lines)-n:]
	}
	if q.GetFollow() {
		lines = append(lines, "later\n")
	}
	for _, line := range lines {
		if err := stream.Send(&hostpb.ReadLogsResponse{Data: []byte(line)}); err != nil {
			return err
		}
	}
	return nil
}

// ExportRoot has a root of a few bytes.
func (h *fakeHost) ExportRoot(q *hostpb.ExportRootRequest, stream hostpb.HostService_ExportRootServer) error {
	h.count("export")
	for _, part := range []string{"root of ", q.GetSandboxId(), q.GetSnapshotId()} {
		if err := stream.Send(&hostpb.ExportRootResponse{Data: []byte(part)}); err != nil {
			return err
		}
	}
	return nil
}
