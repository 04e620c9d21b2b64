package cubelet

import (
	"context"
	"encoding/base64"
	"io"
	"net/http"
	"net/url"
	"path"
	"strconv"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/envdpb"
	"github.com/paddock-dev/paddock/internal/hostpb"
)

// Where the guest takes and gives files, and directories as tar archives.
const (
	guestFiles   = "/files"
	guestArchive = "/archive"
)

// headerMode has a file's permission bits in octal. Older guests neither send nor read it.
const headerMode = "X-Paddock-Mode"

func fileQuery(place, path, user string) string {
	q := url.Values{"path": {path}}
	if user != "" {
		q.Set("username", user)
	}
	return place + "?" + q.Encode()
}

// read returns the bytes of a file or an archive, and a message with its size and mode.
func (g *guestClient) read(ctx context.Context, r *hostpb.ReadFileRequest) (io.ReadCloser, *hostpb.ReadFileResponse, error) {
	answer, err := g.do(ctx, http.MethodGet, fileQuery(placeOf(r), r.GetPath(), r.GetUser()), nil, "")
	if err != nil {
		return nil, nil, err
	}
	first := &hostpb.ReadFileResponse{SizeBytes: answer.ContentLength}
	if mode, err := strconv.ParseUint(answer.Header.Get(headerMode), 8, 9); err == nil {
		first.Mode = new(uint32(mode))
	} else if !r.GetArchive() {
		if entry := g.stat(ctx, r.GetPath(), r.GetUser()); entry != nil {
			first.Mode = new(entry.GetMode() & 0o777)
		}
	}
	return answer.Body, first, nil
}

// write stores data as a file, or unpacks it.
func (g *guestClient) write(ctx context.Context, t *hostpb.WriteFileTarget, user string, data io.Reader) (*hostpb.WriteFileResponse, error) {
	method, to, header := http.MethodPost, t.GetPath(), http.Header{"Content-Type": {"application/octet-stream"}}
	if t.GetArchive() {
		method = http.MethodPut
	} else if t.GetName() != "" && g.stat(ctx, to, user).GetType() == envdpb.FileType_FILE_TYPE_DIRECTORY {
		to = path.Join(to, t.GetName())
	}
	if t.Mode != nil {
		header.Set(headerMode, strconv.FormatUint(uint64(t.GetMode()), 8))
	}
	answer, err := g.doWith(ctx, method, fileQuery(placeOf(t), to, user), data, header)
	if err != nil {
		return nil, err
	}
	return &hostpb.WriteFileResponse{Path: to, ModeSupported: answer.Header.Get(headerMode) != ""}, answer.Body.Close()
}

// stat describes a file, or returns nil when the guest cannot.
func (g *guestClient) stat(ctx context.Context, path, user string) *envdpb.EntryInfo {
	r := connect.NewRequest(&envdpb.StatRequest{Path: path})
	if user != "" {
		r.Header().Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user+":")))
	}
	files := envdpb.NewFilesystemClient(g.http, g.base, connect.WithReadMaxBytes(messageMax), connect.WithInterceptors(shows(g.token)))
	answer, err := files.Stat(ctx, r)
	if err != nil {
		return nil
	}
	return answer.Msg.GetEntry()
}
