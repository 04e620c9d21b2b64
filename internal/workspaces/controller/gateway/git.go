package gateway

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/gitsource"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

const (
	uploadPack        = "git-upload-pack"
	advertisementType = "application/x-git-upload-pack-advertisement"
	packRequestType   = "application/x-git-upload-pack-request"
	packResultType    = "application/x-git-upload-pack-result"
	// Some hosts serve the smart protocol only to user agents that start with "git/".
	gitUserAgent = "git/2 (paddock)"
)

// repository is a Project's repository, or a submodule of it, on a Git server.
type repository struct {
	url  *url.URL
	base *atomic.Pointer[url.URL] // where it is after redirects
	// The credential is for the host of home, the Project's URL.
	home               *url.URL
	username, password string
}

func (g *Gateway) serveGit(r *request) error {
	e := r.exec
	if e.input.GetClone() == nil && e.input.GetAgentSession() == nil {
		return r.noRoute()
	}
	source, err := call(r.Context(), g.support.GetRepository, &supportpb.GetRepositoryRequest{Epoch: e.Epoch, WorkspaceId: e.WorkspaceID})
	if err != nil {
		if strings.HasPrefix(fault.Of(err).Name, "forge_") || errors.Is(err, fault.AddressForbidden) || errors.Is(err, fault.CertificateUntrusted) {
			g.recordClone(r, time.Now(), err) // the cloud role got no token for a GitHub App
		}
		return err
	}
	if digest, uploaded := strings.CutPrefix(source.GetUrl(), uploadScheme); uploaded {
		return g.serveUploadedRepository(r, digest)
	}
	start := time.Now()
	home, err := url.Parse(source.GetUrl())
	if err != nil || home.Scheme != "https" {
		err = &fault.Error{
			Code: fault.Unsupported, Message: "clone: the built-in controller supports only https repository URLs",
			Remedy: "use the repository's https URL with a credential, or pass the path of a local clone",
		}
		g.recordClone(r, start, err)
		return err
	}
	repo := repository{url: home, base: &e.gitBase, home: home, username: source.GetUsername(), password: source.GetPassword()}
	rest, anonymous := strings.CutPrefix(r.rest, nodelink.GitAnonymous)
	if anonymous {
		repo.username, repo.password = "", ""
	}
	rest, submodule := strings.CutPrefix(rest, nodelink.GitRemote)
	if submodule {
		// A clone ends before any program of the repository or the agent starts, so those cannot choose a URL.
		encoded, below, _ := strings.Cut(rest, "/")
		address, err := base64.RawURLEncoding.DecodeString(encoded)
		if err != nil || e.input.GetClone() == nil {
			return r.noRoute()
		}
		if repo.url, err = namedURL(string(address)); err != nil {
			return err
		}
		rest, repo.base = below, new(atomic.Pointer[url.URL])
	}
	switch route := r.Method + " " + rest; {
	case route == "POST "+nodelink.GitLFS:
		return g.serveLFS(r, repo)
	case route == "POST "+uploadPack, route == "GET info/refs" && r.URL.Query().Get("service") == uploadPack:
	default:
		return r.noRoute()
	}
	resp, contentType, err := g.fetch(r, repo)
	if !submodule {
		g.recordClone(r, start, err)
	}
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return relay(r.w, resp, contentType)
}

// recordClone records the outcome of a request that a clone depends on. A session's requests do not
// count, because a failed `git fetch` does not explain how the session ends.
func (g *Gateway) recordClone(r *request, start time.Time, err error) {
	switch {
	case r.exec.input.GetClone() == nil:
	case err != nil:
		g.failed(r, start, err)
	default:
		r.exec.succeeded(start)
	}
}

// namedURL parses an address from a repository's files, and drops its login and query.
func namedURL(address string) (*url.URL, error) {
	if address = gitsource.HTTPS(address); address == "" || len(address) > 2048 {
		return nil, fault.New(fault.Unsupported, "the repository names a server that has no https URL")
	}
	return url.Parse(strings.TrimRight(address, "/") + "/")
}

// fetch sends r to the Git server, and returns a successful response with its content type.
func (g *Gateway) fetch(r *request, repo repository) (*http.Response, string, error) {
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
	resp, final, err := g.get(r.Context(), u, func(req *http.Request) {
		if !sameHost(req.URL, repo.home) { // another host must not direct the credential by a redirect
			repo.username, repo.password = "", ""
		}
		repo.prepare(req, r)
	})
	if err := repo.check(resp, err, advertisementType); err != nil {
		return nil, err
	}
	repo.base.Store(final.JoinPath("../.."))
	return resp, nil
}

func (g *Gateway) negotiate(r *request, repo repository) (*http.Response, error) {
	body, err := r.readBody()
	if err != nil {
		return nil, err
	}
	if repo.base.Load() == nil { // a submodule, or another controller served the advertisement
		resp, err := g.advertise(r, repo)
		if err != nil {
			return nil, err
		}
		resp.Body.Close()
	}
	u := repo.base.Load().JoinPath(uploadPack)
	u.RawQuery, u.User = "", nil
	req, err := http.NewRequestWithContext(r.Context(), http.MethodPost, u.String(), bytes.NewReader(body))
	if err != nil {
		return nil, repo.check(nil, err, "")
	}
	repo.prepare(req, r)
	copyHeaders(req.Header, r.Header, "Content-Encoding")
	req.Header.Set("Content-Type", packRequestType)
	req.Header.Set("Accept", packResultType)
	resp, err := send(g.transports, req, transferTimeout)
	if err := repo.check(resp, err, packResultType); err != nil {
		return nil, err
	}
	return resp, nil
}

// prepare sets the headers of req.
func (repo repository) prepare(req *http.Request, from *request) {
	req.Header.Set("User-Agent", gitUserAgent)
	copyHeaders(req.Header, from.Header, "Git-Protocol")
	repo.authorize(req)
}

// authorize adds the credential, if req goes to the credential's own host and port.
func (repo repository) authorize(req *http.Request) {
	if repo.hasCredential() && sameHost(req.URL, repo.home) {
		req.SetBasicAuth(repo.username, repo.password)
	}
}

func sameHost(a, b *url.URL) bool {
	return strings.EqualFold(strings.TrimSuffix(a.Host, ":443"), strings.TrimSuffix(b.Host, ":443"))
}

func (repo repository) hasCredential() bool {
	return (repo.username != "" || repo.password != "") && sameHost(repo.url, repo.home)
}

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
		return &fault.Error{
			Code: fault.RepositoryAuthFailed, Message: fmt.Sprintf("%s: the server rejected the credential (HTTP %d)", what, status),
			Remedy: "check the URL, and store a valid credential with `paddock credential add`; some hosts, such as Bitbucket, also check its --username",
		}
	case denied && !sameHost(repo.url, repo.home):
		return fault.New(fault.RepositoryAuthFailed, "%s: HTTP %d; a run logs in only to its repository's host, so start it from a local clone", what, status)
	case denied:
		return fault.New(fault.RepositoryAuthFailed, "%s: the repository is private or does not exist (HTTP %d)", what, status)
	case status == http.StatusOK:
		return fault.New(fault.RepositoryNotFound, "%s: the server does not use Git's smart HTTP protocol", what)
	case status >= 500 || status == http.StatusTooManyRequests:
		return fault.New(fault.RepositoryUnreachable, "%s: HTTP %d", what, status)
	}
	return fault.New(fault.RepositoryNotFound, "%s: HTTP %d", what, status)
}
