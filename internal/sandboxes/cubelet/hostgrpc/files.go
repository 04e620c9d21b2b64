package hostgrpc

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// ReadFile streams one file out of a sandbox.
func (s *Server) ReadFile(r *hostpb.ReadFileRequest, stream hostpb.HostService_ReadFileServer) error {
	return serve.GRPCError(s.readFile(r, stream))
}

func (s *Server) readFile(r *hostpb.ReadFileRequest, stream hostpb.HostService_ReadFileServer) error {
	i, err := s.c.FindRunning(r.GetSandboxId())
	if err != nil {
		return err
	}
	ctx, cancel := i.Use(stream.Context())
	defer cancel()
	body, head, err := i.Guest().ReadFile(ctx, r)
	if err != nil {
		return i.Explain(err)
	}
	defer body.Close()
	return i.Explain(sendFile(stream, r.GetPath(), body, head))
}

// sendFile streams body to the client. The first message has the size and mode from head, and is
// sent even for an empty file.
func sendFile(stream hostpb.HostService_ReadFileServer, path string, body io.Reader, head *hostpb.ReadFileResponse) error {
	buffer := make([]byte, cubelet.ChunkSize)
	for first := true; ; first = false {
		n, err := body.Read(buffer)
		if n > 0 || first {
			m := &hostpb.ReadFileResponse{Data: buffer[:n]}
			if first {
				m.SizeBytes, m.Mode = head.GetSizeBytes(), head.Mode
			}
			if err := stream.Send(m); err != nil {
				return fault.Wrap(fault.Cancelled, err, "read")
			}
		}
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fault.Wrap(fault.GuestUnreachable, err, "reading %s", path)
		}
	}
}

// ListDirectory returns one page of a sandbox directory's entries.
func (s *Server) ListDirectory(ctx context.Context, r *hostpb.ListDirectoryRequest) (*hostpb.ListDirectoryResponse, error) {
	i, err := s.c.FindRunning(r.GetSandboxId())
	if err != nil {
		return nil, serve.GRPCError(err)
	}
	ctx, cancel := i.Use(ctx)
	defer cancel()
	page, err := i.Guest().ListDirectory(ctx, r)
	return page, serve.GRPCError(i.Explain(err))
}

// StatFile describes the file that a path leads to.
func (s *Server) StatFile(ctx context.Context, r *hostpb.StatFileRequest) (*hostpb.StatFileResponse, error) {
	response := &hostpb.StatFileResponse{}
	return response, s.callGuest(ctx, r.GetSandboxId(), func(ctx context.Context, i *cubelet.Runner) (err error) {
		response.Entry, err = i.Guest().StatFile(ctx, r.GetPath(), r.GetUser())
		return err
	})
}

// RemoveFile removes a file, a link or a directory.
func (s *Server) RemoveFile(ctx context.Context, r *hostpb.RemoveFileRequest) (*hostpb.RemoveFileResponse, error) {
	return &hostpb.RemoveFileResponse{}, s.callGuest(ctx, r.GetSandboxId(), func(ctx context.Context, i *cubelet.Runner) error {
		return i.Guest().RemoveFile(ctx, r)
	})
}

// MakeDirectory creates a directory and its parents.
func (s *Server) MakeDirectory(ctx context.Context, r *hostpb.MakeDirectoryRequest) (*hostpb.MakeDirectoryResponse, error) {
	return &hostpb.MakeDirectoryResponse{}, s.callGuest(ctx, r.GetSandboxId(), func(ctx context.Context, i *cubelet.Runner) error {
		return i.Guest().MakeDirectory(ctx, r.GetPath(), r.GetUser())
	})
}

// GetPaths returns the default directories of a user.
func (s *Server) GetPaths(ctx context.Context, r *hostpb.GetPathsRequest) (*hostpb.GetPathsResponse, error) {
	var paths *hostpb.GetPathsResponse
	err := s.callGuest(ctx, r.GetSandboxId(), func(ctx context.Context, i *cubelet.Runner) (err error) {
		paths, err = i.Guest().Paths(ctx, r.GetUser())
		return err
	})
	return paths, err
}

// WriteFile streams one file into a sandbox.
func (s *Server) WriteFile(stream hostpb.HostService_WriteFileServer) error {
	return serve.GRPCError(s.writeFile(stream))
}

func (s *Server) writeFile(stream hostpb.HostService_WriteFileServer) error {
	first, err := stream.Recv()
	if err != nil {
		return fault.Wrap(fault.Cancelled, err, "write")
	}
	target := first.GetTarget()
	if target == nil {
		return fault.New(fault.InvalidInput, "write: the first message must specify the file")
	}
	i, err := s.c.FindRunning(target.GetSandboxId())
	if err != nil {
		return err
	}
	data := &uploadReader[*hostpb.WriteFileRequest]{receive: stream.Recv}
	ctx, cancel := i.Use(stream.Context())
	defer cancel()
	response, err := i.Guest().WriteFile(ctx, target, i.UploadUser(target), data)
	if err != nil {
		return i.Explain(err)
	}
	response.WrittenBytes = data.total
	return stream.SendAndClose(response)
}

// uploadReader reads the data messages of a stream.
type uploadReader[M interface{ GetData() []byte }] struct {
	receive func() (M, error)
	rest    []byte
	total   int64
}

func (r *uploadReader[M]) Read(b []byte) (int, error) {
	for len(r.rest) == 0 {
		m, err := r.receive()
		if errors.Is(err, io.EOF) {
			return 0, io.EOF
		}
		if err != nil {
			return 0, fmt.Errorf("the client disconnected: %w", err)
		}
		r.rest = m.GetData()
	}
	n := copy(b, r.rest)
	r.rest, r.total = r.rest[n:], r.total+int64(n)
	return n, nil
}
