package mockforge

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/http/cgi"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/service"
)

// Repo is a repository with its issues and pull requests.
type Repo struct {
	URL string // for Git, with .git
	Dir string // the bare repository

	s       *Server
	id      int
	path    string
	options Options
	items   []*Item
}

// Options are a repository's settings.
type Options struct {
	Private   bool
	NoDrafts  bool              // as for a private repository on GitHub's free plan
	Protected string            // a shell pattern of the branches that refuse every push
	Committer string            // the only email address that may commit what is pushed
	Template  string            // GitLab: the default description in the project's settings
	NoApp     bool              // GitHub: the App is not installed for it
	NoChecks  bool              // GitHub: no token may read its checks
	Files     map[string]string // of the first commit on main; default: a README
}

// Item is an issue or, if it has a Head, a pull request.
type Item struct {
	Number              int
	Title, Body, Author string
	State               string // open, closed or merged
	Head, Base          string
	Draft, Fork         bool
	Confidential        bool // GitLab
	Checks              []Check
	Comments            []Comment
	Commands            []string // the quick actions that GitLab has run from its description
}

// Comment is a comment, a review (with Review) or a comment on a line (with Path).
type Comment struct {
	Author, Body string
	Review       string // GitHub: APPROVED, CHANGES_REQUESTED, COMMENTED or PENDING
	Path         string
	Line         int
	ReplyTo      int  // the position of the thread's first comment, counted from 1
	Outdated     bool // GitHub: the line is no longer in the diff
	Resolved     bool
	Hidden       bool // GitHub: only GraphQL shows that
	System       bool // GitLab: an event, such as a new label
	Internal     bool // GitLab: visible only to members
}

// Create adds a repository, such as "acme/site" or, on GitLab, "acme/web/site".
func (s *Server) Create(tb testing.TB, path string, o Options) *Repo {
	tb.Helper()
	r := &Repo{URL: "https://" + s.Host + "/" + path + ".git", Dir: filepath.Join(s.root, path+".git"), s: s, path: path, options: o}
	service.Git(tb, s.root, "init", "--quiet", "--bare", "--initial-branch=main", r.Dir)
	if o.Files == nil {
		o.Files = map[string]string{"README.md": "# " + path + "\n"}
	}
	r.Commit(tb, "main", o.Files)
	if o.Protected != "" {
		hook := fmt.Sprintf("#!/bin/sh\ncase $1 in refs/heads/%s) [ -z \"$REMOTE_USER\" ] || { echo 'error: the branch is protected'; exit 1; };; esac\n", o.Protected)
		writeFile(tb, filepath.Join(r.Dir, "hooks", "update"), hook, 0o755)
	}
	if o.Committer != "" {
		hook := fmt.Sprintf("#!/bin/sh\nread -r _ new _\n[ -z \"$REMOTE_USER\" ] || ! git log --format=%%ce $new --not --all | grep -qvxF '%s' || "+
			"{ echo 'You can only push commits that were committed with one of your own verified emails.'; exit 1; }\n", o.Committer)
		writeFile(tb, filepath.Join(r.Dir, "hooks", "pre-receive"), hook, 0o755)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r.id = len(s.repos) + len(s.moved) + 1
	s.repos[strings.ToLower(path)] = r
	return r
}

// Commit adds a person's commit with the files to a branch, which starts at main if it is new. It returns its ID.
func (r *Repo) Commit(tb testing.TB, branch string, files map[string]string) string {
	tb.Helper()
	dir := tb.TempDir()
	service.Git(tb, dir, "clone", "--quiet", r.Dir, ".")
	if r.hasBranch(branch) {
		service.Git(tb, dir, "checkout", "--quiet", branch)
	}
	for name, text := range files {
		writeFile(tb, filepath.Join(dir, name), text, 0o644)
	}
	service.Git(tb, dir, "add", ".")
	service.Git(tb, dir, "commit", "--quiet", "--allow-empty", "-m", "Change "+branch)
	service.Git(tb, dir, "push", "--quiet", "origin", "HEAD:refs/heads/"+branch)
	return service.Git(tb, dir, "rev-parse", "HEAD")
}

func writeFile(tb testing.TB, path, text string, mode os.FileMode) {
	tb.Helper()
	if err := cmp.Or(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), mode)); err != nil {
		tb.Fatal(err)
	}
}

// Move transfers the repository to another path. From the old one, GitHub redirects every request, and GitLab only GET.
func (r *Repo) Move(path string) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	delete(r.s.repos, strings.ToLower(r.path))
	r.s.moved[strings.ToLower(r.path)], r.s.repos[strings.ToLower(path)], r.path = r, r, path
}

// Add stores an item without any checks, and returns its web page.
func (r *Repo) Add(item Item) (url string) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	return r.webURL(r.add(item))
}

func (r *Repo) add(item Item) *Item {
	item.Number, item.State, item.Author = len(r.items)+1, cmp.Or(item.State, "open"), cmp.Or(item.Author, "robot")
	if item.Head != "" {
		item.Base = cmp.Or(item.Base, "main")
	}
	r.items = append(r.items, &item)
	return &item
}

// Edit changes an item as a person would.
func (r *Repo) Edit(number int, change func(*Item)) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	change(r.items[number-1])
}

// Pulls returns the pull requests, oldest first.
func (r *Repo) Pulls() (pulls []Item) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	for _, item := range slices.Backward(r.pulls()) {
		pulls = append(pulls, *item)
	}
	return pulls
}

// pulls returns the pull requests, newest first.
func (r *Repo) pulls() (pulls []*Item) {
	for _, item := range slices.Backward(r.items) {
		if item.Head != "" {
			pulls = append(pulls, item)
		}
	}
	return pulls
}

func (r *Repo) item(number int) *Item {
	if number < 1 || number > len(r.items) {
		return nil
	}
	return r.items[number-1]
}

// duplicate returns the open pull request between two branches, or nil. A closed one does not count.
func (r *Repo) duplicate(head, base string) *Item {
	for _, p := range r.pulls() {
		if p.State == "open" && !p.Fork && p.Head == head && p.Base == base {
			return p
		}
	}
	return nil
}

func (r *Repo) sourceID(p *Item) int {
	if p.Fork {
		return r.id + 1000
	}
	return r.id
}

func (r *Repo) webURL(item *Item) string {
	pages := map[string][2]string{"github": {"issues", "pull"}, "gitlab": {"-/issues", "-/merge_requests"}}[r.s.Kind]
	return fmt.Sprintf("https://%s/%s/%s/%d", r.s.Host, r.path, pages[min(len(item.Head), 1)], item.Number)
}

func (r *Repo) gitSucceeds(args ...string) bool {
	return exec.Command(r.s.git, append([]string{"--git-dir", r.Dir}, args...)...).Run() == nil
}

// tip returns the newest commit of a branch, or a made-up one if the branch is not here, as for a fork.
func (r *Repo) tip(branch string) string {
	id, _ := os.ReadFile(filepath.Join(r.Dir, "refs/heads", branch)) // refs are not packed
	return cmp.Or(strings.TrimSpace(string(id)), strings.Repeat("f", 40))
}

func (r *Repo) hasBranch(name string) bool {
	return r.gitSucceeds("show-ref", "--verify", "--quiet", "refs/heads/"+name)
}

// serveGit serves fetches and pushes. The token is the password, with any user name.
func (s *Server) serveGit(w http.ResponseWriter, req *http.Request) {
	path, rest := req.URL.Path[1:], ""
	for _, suffix := range []string{"/info/refs", "/git-upload-pack", "/git-receive-pack"} {
		if before, ok := strings.CutSuffix(path, suffix); ok {
			path, rest = strings.ToLower(strings.TrimSuffix(before, ".git")), suffix
		}
	}
	_, token, _ := req.BasicAuth()
	s.mu.Lock()
	r, may := cmp.Or(s.repos[path], s.moved[path]), s.rightsOf(token)
	s.mu.Unlock()
	push := rest == "/git-receive-pack" || req.URL.Query().Get("service") == "git-receive-pack"
	switch {
	case may == invalid, may == anonymous && (r == nil || r.options.Private || push):
		w.Header().Set("WWW-Authenticate", `Basic realm="git"`)
		http.Error(w, "Invalid username or token.", http.StatusUnauthorized)
	case r == nil || rest == "":
		http.Error(w, "Repository not found.", http.StatusNotFound)
	case push && may < write:
		http.Error(w, "Write access to repository not granted.", http.StatusForbidden)
	default:
		s.backend(w, req, filepath.Base(r.Dir)+rest, filepath.Dir(r.Dir))
	}
}

func (s *Server) backend(w http.ResponseWriter, req *http.Request, path, root string) {
	req = req.Clone(req.Context())
	req.URL.Path = "/" + path
	if req.ContentLength < 0 { // CGI needs the length of a chunked body
		spool, err := os.CreateTemp(s.root, "body")
		if err == nil {
			defer os.Remove(spool.Name())
			defer spool.Close()
			req.ContentLength, err = io.Copy(spool, req.Body)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		req.Body, req.TransferEncoding = io.NopCloser(io.NewSectionReader(spool, 0, req.ContentLength)), nil
	}
	(&cgi.Handler{Path: s.git, Args: []string{"http-backend"}, Stderr: io.Discard, Env: []string{
		"GIT_PROJECT_ROOT=" + root, "GIT_HTTP_EXPORT_ALL=1", "REMOTE_USER=robot", "GIT_CONFIG_GLOBAL=/dev/null", "GIT_CONFIG_NOSYSTEM=1",
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=receive.fsckObjects", "GIT_CONFIG_VALUE_0=true",
	}}).ServeHTTP(w, req)
}
