// Package forge uses the APIs of GitHub, GitLab and Gitea (or Forgejo): it opens and updates pull
// requests, and reads discussions. "Pull request" includes GitLab's merge requests.
//
// Everything that a forge sends is untrusted and bounded. The token goes only to the API's own host.
package forge

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

// Kind is the API that a forge serves.
type Kind string

// The kinds of forges.
const (
	GitHub Kind = "github"
	GitLab Kind = "gitlab"
	Gitea  Kind = "gitea"
)

// ParseKind returns the named kind. Forgejo serves Gitea's API.
func ParseKind(name string) (Kind, error) {
	switch kind := Kind(name); kind {
	case GitHub, GitLab, Gitea:
		return kind, nil
	case "forgejo":
		return Gitea, nil
	}
	return "", fault.New(fault.InvalidInput, "forge %.64q must be github, gitlab, gitea or forgejo", name)
}

// Client calls the API for one repository. It is not safe for concurrent use.
type Client struct {
	kind  Kind
	token string
	http  http.Client
	host  string
	path  []string // of the repository's web page
	root  int      // how many elements of path lead to the forge itself
	moved bool     // the API has redirected a request
	id    int64    // of a GitLab project that was renamed
}

// New returns a client for the repository at an https URL. The token may be empty. hc decides which
// addresses are reachable; its redirect policy is not used.
func New(kind Kind, repository, token string, hc *http.Client) (*Client, error) {
	kind, err := ParseKind(string(kind))
	if err != nil {
		return nil, err
	}
	u, path, err := splitURL(repository)
	if err != nil {
		return nil, err
	}
	if len(path) < 2 || kind == GitHub && len(path) > 2 {
		return nil, fault.New(fault.InvalidInput, "%.300q is not a %s repository: expected https://HOST/OWNER/NAME", u.String(), kind)
	}
	path[len(path)-1] = strings.TrimSuffix(path[len(path)-1], ".git")
	c := &Client{kind: kind, token: token, http: *hc, host: u.Host, path: path}
	c.http.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	if kind == Gitea {
		c.root = len(path) - 2
	}
	return c, nil
}

// splitURL returns an https URL without its login, query and fragment, and the elements of its path.
func splitURL(address string) (*url.URL, []string, error) {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "https" || u.Hostname() == "" || len(address) > 2048 {
		return nil, nil, fault.New(fault.InvalidInput, "the address on a forge must be an https:// URL of at most 2048 bytes")
	}
	u = &url.URL{Scheme: u.Scheme, Host: normalHost(u.Host), Path: u.Path}
	path := strings.FieldsFunc(u.Path, func(r rune) bool { return r == '/' })
	if slices.Contains(path, ".") || slices.Contains(path, "..") {
		return nil, nil, fault.New(fault.InvalidInput, "the path of %.300q must not contain . or .. elements", u.String())
	}
	return u, path, nil
}

func normalHost(host string) string { return strings.TrimSuffix(strings.ToLower(host), ":443") }

func webURL(host string, path ...string) string {
	return (&url.URL{Scheme: "https", Host: host, Path: "/" + strings.Join(path, "/")}).String()
}

// apiURL returns the address of the repository in the API.
func (c *Client) apiURL() string {
	root, name := c.path[:c.root], c.path[c.root:]
	switch {
	case c.id != 0:
		return webURL(c.host, slices.Concat(root, []string{"api/v4/projects", strconv.FormatInt(c.id, 10)})...)
	case c.kind == GitLab:
		return webURL(c.host, slices.Concat(root, []string{"api/v4/projects/"})...) + url.PathEscape(strings.Join(name, "/"))
	case c.kind == Gitea:
		return webURL(c.host, slices.Concat(root, []string{"api/v1/repos"}, name)...)
	case c.hostedGitHub():
		return webURL(c.apiHost(), "repos", name[0], name[1])
	}
	return webURL(c.host, "api/v3/repos", name[0], name[1])
}

// hostedGitHub reports whether the API has its own host name, unlike that of GitHub Enterprise Server.
func (c *Client) hostedGitHub() bool {
	return strings.TrimPrefix(c.host, "www.") == "github.com" || strings.HasSuffix(c.host, ".ghe.com")
}

func (c *Client) apiHost() string { return "api." + strings.TrimPrefix(c.host, "www.") }

// pullURL returns the web page of a pull request. The forge's own link is not used, because it could lead anywhere.
func (c *Client) pullURL(number int64) string {
	page := map[Kind]string{GitHub: "/pull/", GitLab: "/-/merge_requests/", Gitea: "/pulls/"}[c.kind]
	return webURL(c.host, c.path...) + page + strconv.FormatInt(number, 10)
}
