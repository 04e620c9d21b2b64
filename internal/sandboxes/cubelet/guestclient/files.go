package guestclient

import (
	"context"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// The guest's endpoints for single files and for directories as tar archives.
const (
	filesEndpoint   = "/files"
	archiveEndpoint = "/archive"
)

// headerMode has a file's permission bits in octal. Older guests neither send nor read it.
const headerMode = "X-Paddock-Mode"

// headerSparse asks for an upload's blocks of zeros to become holes. Older guests ignore it.
const headerSparse = "X-Paddock-Sparse"

func fileQuery(endpoint, path, user string) string {
	q := url.Values{"path": {path}}
	if user != "" {
		q.Set("username", user)
	}
	return endpoint + "?" + q.Encode()
}

// ReadFile returns the contents of a file or archive, and a message with its size and mode.
func (g *Client) ReadFile(ctx context.Context, r *hostpb.ReadFileRequest) (io.ReadCloser, *hostpb.ReadFileResponse, error) {
	if err := g.Resolve(ctx, &r.Path, r.GetUser()); err != nil {
		return nil, nil, err
	}
	response, err := g.do(ctx, http.MethodGet, fileQuery(endpointFor(r), r.GetPath(), r.GetUser()), nil, "")
	if err != nil {
		return nil, nil, err
	}
	first := &hostpb.ReadFileResponse{SizeBytes: response.ContentLength}
	if mode, err := strconv.ParseUint(response.Header.Get(headerMode), 8, 9); err == nil {
		first.Mode = new(uint32(mode))
	} else if !r.GetArchive() {
		if entry := g.stat(ctx, r.GetPath(), r.GetUser()); entry != nil {
			first.Mode = new(entry.GetMode() & 0o777)
		}
	}
	return response.Body, first, nil
}

// WriteFile stores data as a file, or unpacks it if the target is an archive.
func (g *Client) WriteFile(ctx context.Context, t *hostpb.WriteFileTarget, user string, data io.Reader) (*hostpb.WriteFileResponse, error) {
	if err := g.Resolve(ctx, &t.Path, user); err != nil {
		return nil, err
	}
	method, to, header := http.MethodPost, t.GetPath(), http.Header{"Content-Type": {"application/octet-stream"}, headerSparse: {"true"}}
	if t.GetArchive() {
		method = http.MethodPut
	} else if t.GetName() != "" && g.stat(ctx, to, user).GetType() == envdpb.FileType_FILE_TYPE_DIRECTORY {
		to = strings.TrimSuffix(to, "/") + "/" + t.GetName() // Join would remove ".." before links are resolved
	}
	if t.Mode != nil {
		header.Set(headerMode, strconv.FormatUint(uint64(t.GetMode()), 8))
	}
	response, err := g.doWith(ctx, method, fileQuery(endpointFor(t), to, user), data, header)
	if err != nil {
		return nil, err
	}
	return &hostpb.WriteFileResponse{Path: to, ModeSupported: response.Header.Get(headerMode) != ""}, response.Body.Close()
}

// stat describes a file, or returns nil when the guest cannot.
func (g *Client) stat(ctx context.Context, path, user string) *envdpb.EntryInfo {
	entry, _ := g.Stat(ctx, path, user) // nil stands for any failure
	return entry
}

// Stat describes a file. The texts in the result are not sanitized.
func (g *Client) Stat(ctx context.Context, path, user string) (*envdpb.EntryInfo, error) {
	response, err := g.files().Stat(ctx, requestAs(user, &envdpb.StatRequest{Path: path}))
	if e, ok := errors.AsType[*connect.Error](err); ok && e.Code() == connect.CodeNotFound { // A custom envd sends no fault code.
		return nil, fault.New(fault.FileNotFound, "%s", Sanitize(e.Message()))
	}
	if err != nil {
		return nil, RPCFault(err)
	}
	return response.Msg.GetEntry(), nil
}

func (g *Client) files() envdpb.FilesystemClient {
	return envdpb.NewFilesystemClient(g.http, g.base, connect.WithReadMaxBytes(maxMessageBytes), connect.WithInterceptors(g.token))
}

// requestAs returns a request that acts for user, or for the default user if that is empty.
func requestAs[T any](user string, message *T) *connect.Request[T] {
	r := connect.NewRequest(message)
	if user != "" {
		r.Header().Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user+":")))
	}
	return r
}

// endpointFor returns the guest's endpoint for a file or archive request.
func endpointFor(r interface{ GetArchive() bool }) string {
	if r.GetArchive() {
		return archiveEndpoint
	}
	return filesEndpoint
}
