package gateway

import (
	"bytes"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/supportpb"
)

const (
	uploadPack        = "git-upload-pack"
	advertisementType = "application/x-git-upload-pack-advertisement"
	packRequestType   = "application/x-git-upload-pack-request"
	packResultType    = "application/x-git-upload-pack-result"
	// Some hosts serve the smart protocol only to user agents that start with "git/".
	gitUserAgent = "git/2 (paddock)"
)

// repository is a Project's repository on a Git server.
type repository struct {
	url                *url.URL
	username, password string
}

func (g *Gateway) serveGit(r *request) error {
	e := r.exec
	route := r.Method + " " + r.rest
	known := route == "GET info/refs" && r.URL.Query().Get("service") == uploadPack || route == "POST "+uploadPack || route == "GET bundle"
	if !known || e.input.GetClone() == nil && e.input.GetAgentSession().GetPriorRevision() == nil {
		return r.noRoute()
	}
	source, err := call(r.Context(), g.support.GetRepository, &supportpb.GetRepositoryRequest{Epoch: e.Epoch, WorkspaceId: e.WorkspaceID})
	if err != nil {
		return err
	}
	digest, uploaded := strings.CutPrefix(source.GetUrl(), uploadScheme)
	if uploaded != (r.rest == "bundle") {
		return r.noRoute()
	}
	if uploaded {
		return g.serveUpload(r, digest)
	}

	start := time.Now()
	resp, contentType, err := g.fetch(r, source)
	if err != nil {
		g.failed(r, start, err)
		return err
	}
	defer resp.Body.Close()
	e.succeeded(start)
	return relay(r.w, resp, contentType)
}

// fetch sends r to the Git server, and returns a successful response with its content type.
func (g *Gateway) fetch(r *request, source *supportpb.GetRepositoryResponse) (*http.Response, string, error) {
	u, err := url.Parse(source.GetUrl())
	if err != nil || u.Scheme != "https" {
		return nil, "", &fault.Error{
			Code: fault.Unsupported, Message: "clone: the built-in controller supports only https repository URLs",
			Remedy: "use the repository's https URL with a credential, or pass the path of a local clone",
		}
	}
	repo := repository{u, source.GetUsername(), source.GetPassword()}
	if r.Method == http.MethodGet {
		resp, err := g.advertise(r, repo)
		return resp, advertisementType, err
	}
	resp, err := g.negotiate(r, repo)
	return resp, packResultType, err
}

// advertise requests the repository's refs. As in Git, only this request follows redirects, and
// its final URL becomes the base of later requests.
func (g *Gateway) advertise(r *request, repo repository) (*http.Response, error) {
	u := repo.url.JoinPath("info/refs")
	u.RawQuery = "service=" + uploadPack
	resp, final, err := g.get(r.Context(), u, func(req *http.Request) { repo.prepare(req, r) })
	if err := repo.check(resp, err, advertisementType); err != nil {
		return nil, err
	}
	r.exec.gitBase.Store(final.JoinPath("../.."))
	return resp, nil
}

func (g *Gateway) negotiate(r *request, repo repository) (*http.Response, error) {
	body, err := r.readBody()
	if err != nil {
		return nil, err
	}
	if r.exec.gitBase.Load() == nil { // another controller served the advertisement
		resp, err := g.advertise(r, repo)
		if err != nil {
			return nil, err
		}
		resp.Body.Close()
	}
	u := r.exec.gitBase.Load().JoinPath(uploadPack)
	u.RawQuery, u.User = "", nil
	req, err := http.NewRequestWithContext(r.Context(), http.MethodPost, u.String(), bytes.NewReader(body))
	if err != nil {
		return nil, repo.check(nil, err, "")
	}
	repo.prepare(req, r)
	copyHeaders(req.Header, r.Header, "Content-Encoding")
	req.Header.Set("Content-Type", packRequestType)
	req.Header.Set("Accept", packResultType)
	resp, err := send(g.guard, req, transferTimeout)
	if err := repo.check(resp, err, packResultType); err != nil {
		return nil, err
	}
	return resp, nil
}

// prepare sets the headers of req. The credential goes only to the repository's own host and port.
func (repo repository) prepare(req *http.Request, from *request) {
	req.Header.Set("User-Agent", gitUserAgent)
	copyHeaders(req.Header, from.Header, "Git-Protocol")
	if repo.hasCredential() && strings.EqualFold(strings.TrimSuffix(req.URL.Host, ":443"), strings.TrimSuffix(repo.url.Host, ":443")) {
		req.SetBasicAuth(repo.username, repo.password)
	}
}

func (repo repository) hasCredential() bool { return repo.username != "" || repo.password != "" }

// check turns anything but a response of the smart protocol into a coded error, and then closes the
// body. The server's own text is dropped, because it may quote the credential.
func (repo repository) check(resp *http.Response, err error, contentType string) error {
	what := "fetch " + repo.url.Redacted()
	if err != nil {
		return connectError(err, fault.RepositoryUnreachable, what)
	}
	status := resp.StatusCode
	if status == http.StatusOK && strings.HasPrefix(resp.Header.Get("Content-Type"), contentType) {
		return nil
	}
	resp.Body.Close()
	denied := status == http.StatusUnauthorized || status == http.StatusForbidden
	switch {
	case denied && repo.hasCredential():
		return fault.New(fault.RepositoryAuthFailed, "%s: the server rejected the credential (HTTP %d)", what, status)
	case denied:
		return fault.New(fault.RepositoryAuthFailed, "%s: the repository is private or does not exist (HTTP %d)", what, status)
	case status == http.StatusOK:
		return fault.New(fault.RepositoryNotFound, "%s: the server does not use Git's smart HTTP protocol", what)
	case status >= 500 || status == http.StatusTooManyRequests:
		return fault.New(fault.RepositoryUnreachable, "%s: HTTP %d", what, status)
	}
	return fault.New(fault.RepositoryNotFound, "%s: HTTP %d", what, status)
}
