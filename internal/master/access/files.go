package access

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/audit"
	"github.com/paddock-dev/paddock/internal/master/hostconn"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

func (svc *Service) serveRead(w http.ResponseWriter, r *http.Request) error {
	return svc.Hosts.HintRetry(r.Context(), r.URL.Query().Get("sandbox_id"), svc.read(w, r))
}

func (svc *Service) read(w http.ResponseWriter, r *http.Request) error {
	ctx, q := r.Context(), r.URL.Query()
	if err := checkFileQuery(q); err != nil {
		return err
	}
	client, s, done, err := svc.use(ctx, q.Get("sandbox_id"))
	if err != nil {
		return err
	}
	defer done()
	svc.Audit.RecordAccess(audit.For(ctx, s.Tenant), audit.ActionFileRead,
		q.Get("sandbox_id"), "path", q.Get("path"), "user", q.Get("user"))
	stream, err := client.ReadFile(ctx, &hostpb.ReadFileRequest{
		SandboxId: q.Get("sandbox_id"), Path: q.Get("path"), User: q.Get("user"), Archive: q.Get("archive") == "true",
	})
	if err != nil {
		return hostconn.Error(ctx, err, s.HostID)
	}
	first, err := stream.Recv()
	if err != nil {
		return hostconn.Error(ctx, err, s.HostID)
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	if first.Mode != nil {
		w.Header().Set(roleapi.HeaderFileMode, strconv.FormatUint(uint64(first.GetMode()), 8))
	}
	if n := first.GetSizeBytes(); n >= 0 {
		w.Header().Set("Content-Length", strconv.FormatInt(n, 10))
	}
	for e := first; ; {
		if _, err := w.Write(e.GetData()); err != nil {
			return nil //nolint:nilerr // the client disconnected
		}
		if e, err = stream.Recv(); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			panic(http.ErrAbortHandler) // A truncated file must not look complete.
		}
	}
}

// checkFileQuery checks the parameters that go to a host as protobuf strings.
func checkFileQuery(q url.Values) error { return checkText(q, "path", "user", "name", "cursor") }

func checkText(q url.Values, keys ...string) error {
	for _, key := range keys {
		switch value := q.Get(key); {
		case key == "path" && value == "", strings.Contains(value, "\x00"):
			return fault.New(fault.InvalidInput, "%s %.100q", key, value)
		case !utf8.ValidString(value):
			return fault.New(fault.InvalidInput, "%s %.100q is not valid UTF-8", key, value)
		}
	}
	return nil
}

func writeTarget(q url.Values) (*hostpb.WriteFileTarget, error) {
	if err := checkFileQuery(q); err != nil {
		return nil, err
	}
	t := &hostpb.WriteFileTarget{
		SandboxId: q.Get("sandbox_id"), Path: q.Get("path"), User: q.Get("user"), Archive: q.Get("archive") == "true", Name: q.Get("name"),
	}
	if name := t.GetName(); name == "." || name == ".." || strings.Contains(name, "/") {
		return nil, fault.New(fault.InvalidInput, "name %.100q: give a file name without a directory", name)
	}
	if text := q.Get("mode"); text != "" {
		mode, err := strconv.ParseUint(text, 8, 9)
		if err != nil {
			return nil, fault.New(fault.InvalidInput, "mode %.20q: give permission bits in octal, 0 to 777", text)
		}
		t.Mode = new(uint32(mode))
	}
	return t, nil
}

func (svc *Service) serveWrite(r *http.Request) (resp client.FileResponse, err error) {
	target, err := writeTarget(r.URL.Query())
	if err != nil {
		return resp, err
	}
	written, err := svc.write(r.Context(), target, r.Body)
	return client.FileResponse{
		Envelope: httpapi.OK(r, ""), Path: cmp.Or(written.GetPath(), target.GetPath()),
		WrittenBytes: written.GetWrittenBytes(), ModeSupported: written.GetModeSupported(),
	}, svc.Hosts.HintRetry(r.Context(), target.GetSandboxId(), err)
}

func (svc *Service) write(ctx context.Context, target *hostpb.WriteFileTarget, data io.Reader) (*hostpb.WriteFileResponse, error) {
	client, s, done, err := svc.use(ctx, target.GetSandboxId())
	if err != nil {
		return nil, err
	}
	defer done()
	svc.Audit.RecordAccess(audit.For(ctx, s.Tenant), audit.ActionFileWrite, target.GetSandboxId(),
		"path", target.GetPath(), "name", target.GetName(), "user", target.GetUser())
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // An interrupted upload must not look complete.
	stream, err := client.WriteFile(ctx)
	if err != nil {
		return nil, hostconn.Error(ctx, err, s.HostID)
	}
	if stream.Send(&hostpb.WriteFileRequest{Message: &hostpb.WriteFileRequest_Target{Target: target}}) == nil {
		err := sendChunks(data, func(b []byte) bool {
			return stream.Send(&hostpb.WriteFileRequest{Message: &hostpb.WriteFileRequest_Data{Data: b}}) == nil
		})
		if err != nil {
			return nil, fault.Wrap(fault.Cancelled, err, "upload of %s", target.GetPath())
		}
	}
	if serve.MayBeAbandoned(ctx) {
		panic(http.ErrAbortHandler) // It could overwrite a later write; a client that still waits repeats it.
	}
	// The response carries the cause of a failed send.
	resp, err := stream.CloseAndRecv()
	return resp, hostconn.Error(ctx, err, s.HostID)
}

// sendChunks passes data to send until that returns false. It returns only errors of reading.
func sendChunks(data io.Reader, send func([]byte) bool) error {
	for buffer := make([]byte, chunkSize); ; {
		n, err := data.Read(buffer)
		if n > 0 && !send(buffer[:n]) || err == io.EOF { //nolint:errorlint // a body cut short ends otherwise, and must not look whole
			return nil
		}
		if err != nil {
			return err
		}
	}
}
