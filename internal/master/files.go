package master

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/cubeapi"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/host"
	"github.com/paddock-dev/paddock/internal/hostpb"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

func (m *Master) serveRead(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	var client hostpb.HostServiceClient
	var id host.ID
	audited := func() {}
	err := checkPath(q.Get("path"))
	if err == nil {
		var done func()
		if client, id, done, err = m.use(r.Context(), q.Get("sandbox_id")); err == nil {
			defer done()
			audited = m.auditAccess(r.Context(), actFileRead, q.Get("sandbox_id"), "path", q.Get("path"), "user", q.Get("user"))
		}
	}
	var stream hostpb.HostService_ReadFileClient
	if err == nil {
		stream, err = client.ReadFile(r.Context(), &hostpb.ReadFileRequest{SandboxId: q.Get("sandbox_id"), Path: q.Get("path"), User: q.Get("user"), Archive: q.Get("archive") == "true"})
		err = hostFault(r.Context(), err, id)
	}
	var first *hostpb.ReadFileResponse
	if err == nil {
		first, err = stream.Recv()
		err = hostFault(r.Context(), err, id)
	}
	audited()
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	if n := first.GetSizeBytes(); n >= 0 {
		w.Header().Set("Content-Length", strconv.FormatInt(n, 10))
	}
	for e := first; ; {
		if _, err := w.Write(e.GetData()); err != nil {
			return // the caller went away
		}
		if e, err = stream.Recv(); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			panic(http.ErrAbortHandler) // a file cut short must not look whole
		}
	}
}

func checkPath(path string) error {
	if path == "" || strings.Contains(path, "\x00") {
		return fault.New(fault.InvalidInput, "path %.100q", path)
	}
	return nil
}

func (m *Master) serveWrite(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	n, err := m.write(r.Context(), &hostpb.WriteFileTarget{SandboxId: q.Get("sandbox_id"), Path: q.Get("path"), User: q.Get("user"), Archive: q.Get("archive") == "true"}, r.Body)
	if err != nil {
		serve.WriteError(w, r, err)
		return
	}
	serve.WriteJSON(w, http.StatusOK, cubeapi.FileAnswer{Envelope: cubeapi.OK(requestID(r)), Path: q.Get("path"), WrittenBytes: n})
}

func (m *Master) write(ctx context.Context, target *hostpb.WriteFileTarget, data io.Reader) (int64, error) {
	if err := checkPath(target.GetPath()); err != nil {
		return 0, err
	}
	client, id, done, err := m.use(ctx, target.GetSandboxId())
	if err != nil {
		return 0, err
	}
	defer done()
	defer m.auditAccess(ctx, actFileWrite, target.GetSandboxId(), "path", target.GetPath(), "user", target.GetUser())()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // an upload that breaks off must not look whole
	stream, err := client.WriteFile(ctx)
	if err != nil {
		return 0, hostFault(ctx, err, id)
	}
	err = stream.Send(&hostpb.WriteFileRequest{Message: &hostpb.WriteFileRequest_Target{Target: target}})
	buffer := make([]byte, chunk)
	for err == nil {
		n, end := data.Read(buffer)
		if n > 0 {
			err = stream.Send(&hostpb.WriteFileRequest{Message: &hostpb.WriteFileRequest_Data{Data: buffer[:n]}})
		}
		if end == io.EOF { //nolint:errorlint // a body cut short ends otherwise, and must not look whole
			break
		}
		if end != nil {
			return 0, fault.Wrap(fault.CallCancelled, end, "upload of %s", target.GetPath())
		}
	}
	// The reason for a failed send is in the answer.
	answer, err := stream.CloseAndRecv()
	return answer.GetWrittenBytes(), hostFault(ctx, err, id)
}
