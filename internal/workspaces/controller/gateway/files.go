package gateway

import (
	"cmp"
	"context"
	"encoding/json"
	"encoding/xml"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

const (
	uploadScheme = "paddock-upload://"
	binaryType   = "application/octet-stream"
	maxObject    = 5 << 30 // the most that S3 accepts in one PUT
)

// grant is a presigned request to the cloud role's store. Its URL is a credential.
type grant interface {
	GetUrl() string
	GetHeaders() map[string]string
}

func (g *Gateway) servePackage(r *request) error {
	download := findPackage(r.exec.input.GetInstallPlugins(), r.rest)
	if r.Method != http.MethodGet || download == nil {
		return r.noRoute()
	}
	if digest, ok := strings.CutPrefix(download.GetUrl(), uploadScheme); ok {
		return g.serveUpload(r, digest)
	}
	start := time.Now()
	resp, err := g.getPackage(r.Context(), download.GetUrl())
	if err != nil {
		g.failed(r, start, err)
		return err
	}
	defer resp.Body.Close()
	r.exec.succeeded(start)
	return relay(r.w, resp, binaryType)
}

func findPackage(spec *controlpb.InstallPluginsSpec, digest string) *controlpb.PluginDownload {
	for _, plugin := range spec.GetPlugins() {
		if d := plugin.GetUniversal(); d != nil && d.GetSha256() == digest {
			return d
		}
		for _, target := range plugin.GetTargets() {
			if d := target.GetDownload(); d != nil && d.GetSha256() == digest {
				return d
			}
		}
	}
	return nil
}

func (g *Gateway) getPackage(ctx context.Context, address string) (*http.Response, error) {
	u, err := url.Parse(address)
	if err != nil {
		return nil, fault.New(fault.PackageUnavailable, "download a package: the URL is malformed")
	}
	what := "download a package from " + u.Host // the rest of the URL may be signed
	resp, _, err := g.get(ctx, u, func(*http.Request) {})
	if err != nil {
		return nil, connectError(err, fault.PackageUnavailable, what)
	}
	if resp.StatusCode != http.StatusOK {
		resp.Body.Close()
		return nil, fault.New(fault.PackageUnavailable, "%s: HTTP %d", what, resp.StatusCode)
	}
	return resp, nil
}

// serveUpload streams a file that the Workspace's tenant uploaded.
func (g *Gateway) serveUpload(r *request, digest string) error {
	resp, err := g.openUpload(r, digest)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return relay(r.w, resp, binaryType)
}

func (g *Gateway) openUpload(r *request, digest string) (*http.Response, error) {
	e := r.exec
	granted, err := call(r.Context(), g.support.GrantUploadedFile, &supportpb.GrantUploadedFileRequest{Epoch: e.Epoch, WorkspaceId: e.WorkspaceID, Sha256: digest})
	if err != nil {
		return nil, err
	}
	return g.openGranted(r.Context(), granted, "uploaded file "+digest)
}

func (g *Gateway) serveObject(r *request) error {
	e, key := r.exec, r.rest
	delivery := e.input.GetDeliverRevision()
	switch {
	case key == "":
	case r.Method == http.MethodPut && (key == delivery.GetBundleKey() || key == delivery.GetHistoryKey()):
		start := time.Now()
		if err := g.upload(r, key); err != nil {
			g.failed(r, start, err)
			return err
		}
		e.succeeded(start)
		return nil
	case r.Method == http.MethodGet && key == e.input.GetAgentSession().GetPriorRevision().GetBundle().GetKey():
		resp, err := call(r.Context(), g.runs.GrantRevisionDownload, &controlpb.GrantRevisionDownloadRequest{Epoch: e.Epoch, ExecutionId: e.id})
		if err != nil {
			return err
		}
		for _, granted := range resp.GetGrants() {
			if granted.GetObjectKey() == key {
				return g.download(r, granted, "object "+key)
			}
		}
	}
	return r.noRoute()
}

func (g *Gateway) download(r *request, granted grant, what string) error {
	resp, err := g.openGranted(r.Context(), granted, what)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return relay(r.w, resp, binaryType)
}

func (g *Gateway) openGranted(ctx context.Context, granted grant, what string) (*http.Response, error) {
	req, err := grantedRequest(ctx, http.MethodGet, granted)
	if err != nil {
		return nil, err
	}
	resp, err := send(g.transports.forGrant(req.URL), req, transferTimeout)
	if err != nil {
		return nil, connectError(err, fault.ObjectStoreUnavailable, "read "+what)
	}
	if resp.StatusCode != http.StatusOK {
		defer resp.Body.Close()
		return nil, storeError(resp, "read "+what)
	}
	return resp, nil
}

func (g *Gateway) upload(r *request, key string) error {
	if r.ContentLength < 0 || r.ContentLength > maxObject {
		return fault.New(fault.InvalidInput, "store %s: needs a Content-Length of at most %d GiB", key, maxObject>>30)
	}
	grants, err := call(r.Context(), g.runs.GrantRevisionUpload, &controlpb.GrantRevisionUploadRequest{
		Epoch: r.exec.Epoch, ExecutionId: r.exec.id, Checksums: map[string]string{key: r.Header.Get(nodelink.HeaderSHA256)},
	})
	if err != nil {
		return err
	}
	if len(grants.GetGrants()) != 1 {
		return fault.New(fault.ObjectStoreUnavailable, "store %s: the cloud role sent %d grants", key, len(grants.GetGrants()))
	}
	return g.put(r, grants.GetGrants()[0], key)
}

// put streams r's body to the store.
func (g *Gateway) put(r *request, granted grant, key string) error {
	req, err := grantedRequest(r.Context(), http.MethodPut, granted)
	if err != nil {
		return err
	}
	if req.ContentLength = r.ContentLength; req.ContentLength > 0 {
		req.Body = io.NopCloser(r.Body)
	}
	if req.ContentLength > 64<<10 {
		// Otherwise a store that already has the object may close the connection before its 412 is read.
		req.Header.Set("Expect", "100-continue")
	}
	resp, err := send(g.transports.forGrant(req.URL), req, transferTimeout)
	if err != nil {
		return connectError(err, fault.ObjectStoreUnavailable, "store "+key)
	}
	defer resp.Body.Close()
	// A 412 means that an earlier attempt stored the object. The cloud role verifies its content.
	if resp.StatusCode/100 != 2 && resp.StatusCode != http.StatusPreconditionFailed {
		return storeError(resp, "store "+key)
	}
	return nil
}

func grantedRequest(ctx context.Context, method string, granted grant) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, method, granted.GetUrl(), nil)
	if err != nil {
		return nil, fault.New(fault.ObjectStoreUnavailable, "the cloud role granted a malformed URL")
	}
	for name, value := range granted.GetHeaders() {
		req.Header.Set(name, value)
	}
	return req, nil
}

// storeError describes a store's response by its code, without its text, which may quote the grant.
func storeError(resp *http.Response, what string) error {
	var body struct{ Error fault.Detail }
	var s3 struct{ Code string }
	text, _ := io.ReadAll(io.LimitReader(resp.Body, maxErrorBody)) // the status is enough
	_, _ = json.Unmarshal(text, &body), xml.Unmarshal(text, &s3)   // the directory store sends JSON
	code := fault.ObjectStoreUnavailable
	switch status := resp.StatusCode; {
	case status == http.StatusInsufficientStorage, body.Error.Code == fault.DiskFull.Name:
		code = fault.DiskFull
	case status == http.StatusNotFound:
		code = fault.NotFound
	case status == http.StatusRequestEntityTooLarge:
		code = fault.ObjectTooLarge
	case status == http.StatusBadRequest:
		code = fault.InvalidInput
	}
	return fault.New(code, "%s: the object store returned HTTP %d (%s)", what, resp.StatusCode, cmp.Or(fault.Clip(s3.Code, 100), code.Meaning))
}
