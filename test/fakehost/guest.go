package fakehost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// Port is where each running sandbox serves its /tmp over HTTP.
const Port = 8000

var addresses atomic.Uint32

// guest is one generation of a running sandbox.
type guest struct {
	h       *Host
	s       *Sandbox
	server  *http.Server
	stopped chan struct{}
	signals chan int32
}

// startGuest returns the address of a new guest of s.
func (h *Host) startGuest(s *Sandbox) (ip string, _ error) {
	g := &guest{h: h, s: s, stopped: make(chan struct{}), signals: make(chan int32, 1)}
	if !h.o.Guests {
		s.guest = g
		return fmt.Sprint("10.0.0.", 2+s.starts%250), nil // Nothing connects to it.
	}
	n := addresses.Add(1)
	ip = fmt.Sprintf("127.%d.%d.%d", 1+n>>16, byte(n>>8), byte(n))
	l, err := net.Listen("tcp", net.JoinHostPort(ip, strconv.Itoa(Port)))
	if err != nil {
		return "", err
	}
	g.server = &http.Server{Addr: l.Addr().String(), Handler: g}
	go func() { _ = g.server.Serve(l) }() // It ends at stopGuest.
	s.guest = g
	h.touch(s, time.Second) // The call that it was started for needs time to arrive.
	return ip, nil
}

func (s *Sandbox) stopGuest() {
	if s.guest == nil {
		return
	}
	if s.guest.server != nil {
		_ = s.guest.server.Close() // Its clients see the end.
	}
	close(s.guest.stopped)
	s.guest = nil
}

// touch lets the idle time of s begin after a delay.
func (h *Host) touch(s *Sandbox, delay time.Duration) {
	s.usedAt = time.Now().Add(delay)
	if h.o.Guests && s.idleAfter() > 0 {
		time.AfterFunc(delay+s.idleAfter(), h.early.Fire)
	}
}

func (s *Sandbox) idleAfter() time.Duration {
	return time.Duration(s.Spec.GetIdlePauseMs()) * time.Millisecond
}

// unused reports whether the idle pause of a guest is due.
func (s *Sandbox) unused() bool {
	return s.idleAfter() > 0 && s.guest != nil && s.uses == 0 && time.Since(s.usedAt) >= s.idleAfter()
}

var errNotRunning = fault.New(fault.SandboxNotReady, "the sandbox is paused")

func (h *Host) findRunning(id string) (*Sandbox, error) {
	s, err := h.find(id)
	if err == nil && (s.guest == nil || s.GetState() != running) {
		err = errNotRunning
	}
	return s, err
}

// use serves a stream, during which the sandbox is not idle.
func (h *Host) use(id string, do func(*guest) error) error {
	h.Lock()
	defer h.Unlock()
	s, err := h.findRunning(id)
	if err == nil {
		g := s.guest
		s.uses++
		h.Unlock()
		err = do(g)
		h.Lock()
		s.uses--
		h.touch(s, 0)
	}
	return serve.GRPCError(err)
}

func (g *guest) read(name string) (data []byte, _ error) {
	g.h.Lock()
	defer g.h.Unlock()
	if g.s.guest != g {
		return nil, errNotRunning
	}
	in, name := g.h.resolve(g.s, name)
	return []byte(in[name]), nil
}

func (g *guest) write(data []byte, names ...string) error {
	g.h.Lock()
	defer g.h.Unlock()
	if g.s.guest != g {
		return errNotRunning
	}
	for _, name := range names {
		in, name := g.h.resolve(g.s, name)
		in[name] = string(data)
	}
	return nil
}

func (g *guest) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	data, err := g.read("/tmp" + r.URL.Path)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	_, _ = w.Write(data) // the client sees a failure
}

// HoldSandbox prevents an idle pause.
func (h *Host) HoldSandbox(r *hostpb.HoldSandboxRequest, stream hostpb.HostService_HoldSandboxServer) error {
	return h.use(r.GetSandboxId(), func(g *guest) error {
		err := stream.Send(&hostpb.HoldSandboxResponse{})
		select {
		case <-stream.Context().Done():
		case <-g.stopped:
		}
		return err
	})
}

// Attach fails as it does for a guest that cannot reattach commands, so the master uses Exec.
func (*Host) Attach(hostpb.HostService_AttachServer) error {
	return serve.GRPCError(fault.New(fault.GuestOutdated, "a fake guest cannot reattach commands"))
}

// Exec knows cat, tee, and a sleep that lasts until a signal. Other commands succeed at once.
func (h *Host) Exec(stream hostpb.HostService_ExecServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	start := first.GetStart()
	return h.use(start.GetSandboxId(), func(g *guest) error {
		err := stream.Send(&hostpb.ExecResponse{Message: &hostpb.ExecResponse_Started{Started: &hostpb.ExecStarted{Pid: 2}}})
		if err != nil || start.GetDetach() {
			return err
		}
		exit := &hostpb.ExecExited{}
		switch args := start.GetCommand()[1:]; start.GetCommand()[0] {
		case "cat":
			for _, name := range args {
				data, failed := g.read(name)
				err = cmp.Or(err, failed, stream.Send(&hostpb.ExecResponse{Message: &hostpb.ExecResponse_Stdout{Stdout: data}}))
			}
		case "tee": // its input fits one message
			var input *hostpb.ExecRequest
			if input, err = stream.Recv(); err == nil {
				err = g.write(input.GetStdin(), args...)
			}
		case "sleep":
			select {
			case exit.SignalNumber = <-g.signals:
			case <-stream.Context().Done():
			case <-g.stopped:
				err = errNotRunning
			}
		}
		if err != nil {
			return err
		}
		return stream.Send(&hostpb.ExecResponse{Message: &hostpb.ExecResponse_Exited{Exited: exit}})
	})
}

// Signal ends a sleep.
func (h *Host) Signal(_ context.Context, r *hostpb.SignalRequest) (*hostpb.SignalResponse, error) {
	s, err := h.findRunning(r.GetSandboxId())
	if err == nil && len(s.guest.signals) == 0 {
		s.guest.signals <- r.GetSignal()
	}
	return &hostpb.SignalResponse{}, err
}

// ResizeTerminal succeeds for a running sandbox.
func (h *Host) ResizeTerminal(_ context.Context, r *hostpb.ResizeTerminalRequest) (*hostpb.ResizeTerminalResponse, error) {
	_, err := h.findRunning(r.GetSandboxId())
	return &hostpb.ResizeTerminalResponse{}, err
}

// ReadFile sends a file. A missing one is empty.
func (h *Host) ReadFile(r *hostpb.ReadFileRequest, stream hostpb.HostService_ReadFileServer) error {
	return h.use(r.GetSandboxId(), func(g *guest) error {
		data, err := g.read(r.GetPath())
		if err != nil {
			return err
		}
		return stream.Send(&hostpb.ReadFileResponse{Data: data, SizeBytes: int64(len(data))})
	})
}

// WriteFile stores a file.
func (h *Host) WriteFile(stream hostpb.HostService_WriteFileServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	name := first.GetTarget().GetPath()
	return h.use(first.GetTarget().GetSandboxId(), func(g *guest) error {
		var data []byte
		for part := first; err == nil; part, err = stream.Recv() {
			data = append(data, part.GetData()...)
		}
		if errors.Is(err, io.EOF) {
			err = g.write(data, name)
		}
		if err != nil {
			return err
		}
		return stream.SendAndClose(&hostpb.WriteFileResponse{WrittenBytes: int64(len(data)), Path: name})
	})
}

// ListDirectory lists the files of a directory outside volumes.
func (h *Host) ListDirectory(_ context.Context, r *hostpb.ListDirectoryRequest) (*hostpb.ListDirectoryResponse, error) {
	s, err := h.findRunning(r.GetSandboxId())
	if err != nil {
		return nil, err
	}
	list := &hostpb.ListDirectoryResponse{}
	for name := range s.Files {
		if path.Dir(name) == r.GetPath() {
			list.Entries = append(list.Entries, &hostpb.DirectoryEntry{Name: path.Base(name), Type: "file"})
		}
	}
	return list, nil
}

// MakeDirectory stores a directory as an empty file.
func (h *Host) MakeDirectory(_ context.Context, r *hostpb.MakeDirectoryRequest) (*hostpb.MakeDirectoryResponse, error) {
	s, err := h.findRunning(r.GetSandboxId())
	if err == nil {
		s.Files[r.GetPath()] = ""
	}
	return &hostpb.MakeDirectoryResponse{}, err
}

// StatFile gives the name and the size of a file outside volumes.
func (h *Host) StatFile(_ context.Context, r *hostpb.StatFileRequest) (*hostpb.StatFileResponse, error) {
	s, err := h.findFile(r.GetSandboxId(), r.GetPath())
	if err != nil {
		return nil, err
	}
	return &hostpb.StatFileResponse{Entry: &hostpb.DirectoryEntry{Name: path.Base(r.GetPath()), SizeBytes: int64(len(s.Files[r.GetPath()]))}}, nil
}

// RemoveFile removes a file outside volumes.
func (h *Host) RemoveFile(_ context.Context, r *hostpb.RemoveFileRequest) (*hostpb.RemoveFileResponse, error) {
	s, err := h.findFile(r.GetSandboxId(), r.GetPath())
	if err == nil {
		delete(s.Files, r.GetPath())
	}
	return &hostpb.RemoveFileResponse{}, err
}

// findFile returns a running sandbox if it has the file.
func (h *Host) findFile(id, name string) (*Sandbox, error) {
	s, err := h.findRunning(id)
	if err != nil {
		return nil, err
	}
	if _, exists := s.Files[name]; !exists {
		return nil, fault.New(fault.FileNotFound, "path %q", name)
	}
	return s, nil
}

// GetPaths gives root's directories for a running sandbox.
func (h *Host) GetPaths(_ context.Context, r *hostpb.GetPathsRequest) (*hostpb.GetPathsResponse, error) {
	_, err := h.findRunning(r.GetSandboxId())
	return &hostpb.GetPathsResponse{Home: "/root", WorkingDir: "/root"}, err
}

// ListCommands lists nothing for a running sandbox.
func (h *Host) ListCommands(_ context.Context, r *hostpb.ListCommandsRequest) (*hostpb.ListCommandsResponse, error) {
	_, err := h.findRunning(r.GetSandboxId())
	return &hostpb.ListCommandsResponse{}, err
}

// WatchCommand reports that the command has succeeded without output.
func (h *Host) WatchCommand(r *hostpb.WatchCommandRequest, stream hostpb.HostService_WatchCommandServer) error {
	return h.use(r.GetSandboxId(), func(*guest) error {
		return cmp.Or(
			stream.Send(&hostpb.ExecResponse{Message: &hostpb.ExecResponse_Attached{Attached: &hostpb.ExecAttached{Pid: r.GetPid()}}}),
			stream.Send(&hostpb.ExecResponse{Message: &hostpb.ExecResponse_Exited{Exited: &hostpb.ExecExited{}}}))
	})
}

// Forward connects to Port.
func (h *Host) Forward(stream hostpb.HostService_ForwardServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	return h.use(first.GetTarget().GetSandboxId(), func(g *guest) error {
		conn, err := net.Dial("tcp", g.server.Addr)
		if err != nil {
			return errNotRunning
		}
		go func() {
			defer conn.Close()
			for part, err := stream.Recv(); err == nil; part, err = stream.Recv() {
				_, _ = conn.Write(part.GetData()) // the read below fails too
			}
		}()
		err = stream.Send(&hostpb.ForwardResponse{Message: &hostpb.ForwardResponse_Opened{Opened: &hostpb.ForwardOpened{}}})
		for err == nil {
			data := make([]byte, 4096)
			n, _ := conn.Read(data)
			if n == 0 {
				return stream.Send(&hostpb.ForwardResponse{Message: &hostpb.ForwardResponse_Closed{Closed: true}})
			}
			err = stream.Send(&hostpb.ForwardResponse{Message: &hostpb.ForwardResponse_Data{Data: data[:n]}})
		}
		return err
	})
}

// ReadLogs sends an empty log.
func (h *Host) ReadLogs(*hostpb.ReadLogsRequest, hostpb.HostService_ReadLogsServer) error { return nil }

// StatSandboxes reports no usage.
func (h *Host) StatSandboxes(context.Context, *hostpb.StatSandboxesRequest) (*hostpb.StatSandboxesResponse, error) {
	return &hostpb.StatSandboxesResponse{}, nil
}

// GetIncidents returns an empty list.
func (h *Host) GetIncidents(context.Context, *hostpb.GetIncidentsRequest) (*hostpb.GetIncidentsResponse, error) {
	return &hostpb.GetIncidentsResponse{Incidents: &hostpb.Incidents{}}, nil
}

// GetEgressLog returns an empty log.
func (h *Host) GetEgressLog(context.Context, *hostpb.GetEgressLogRequest) (*hostpb.GetEgressLogResponse, error) {
	return &hostpb.GetEgressLogResponse{}, nil
}
