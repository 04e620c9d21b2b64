package node_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/cgi"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/test/mockmodel"
	"github.com/paddock-dev/paddock/test/service"
)

const repositoryURL = "https://git.example/team/site.git"

// fakeGateway serves the gateway link from a real repository and a map of objects.
type fakeGateway struct {
	origin string // a repository with a work tree
	git    http.Handler
	model  http.Handler

	tickets chan nodelink.AutosaveTicket // an autosave waits for one

	mu      sync.Mutex
	link    net.Conn
	objects map[string][]byte // packages by digest, Revision objects by key, and "bundle"
	hooks   []hook
}

// hook handles the next request whose method and path contain match. serve is the usual handler.
type hook struct {
	match  string
	handle func(w http.ResponseWriter, r *http.Request, serve http.HandlerFunc)
}

func newFakeGateway(t *testing.T) *fakeGateway {
	git, err := exec.LookPath("git")
	check(t, err)
	g := &fakeGateway{origin: t.TempDir(), objects: map[string][]byte{}, model: mockmodel.New("key"), tickets: make(chan nodelink.AutosaveTicket, 1)}
	g.git = &cgi.Handler{Path: git, Args: []string{"http-backend"}, Stderr: io.Discard, Env: []string{"GIT_PROJECT_ROOT=" + g.origin, "GIT_HTTP_EXPORT_ALL=1"}}
	service.Git(t, g.origin, "init", "--quiet", "--initial-branch=main")
	return g
}

// commit adds a file to the origin's current branch.
func (g *fakeGateway) commit(t *testing.T, name, content string) string {
	check(t, os.WriteFile(filepath.Join(g.origin, name), []byte(content), 0o644))
	service.Git(t, g.origin, "add", name)
	service.Git(t, g.origin, "commit", "--quiet", "-m", "Add "+name)
	return service.Git(t, g.origin, "rev-parse", "HEAD")
}

func (g *fakeGateway) setLink(conn net.Conn) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.link = conn
}

func (g *fakeGateway) cutLink() {
	g.mu.Lock()
	defer g.mu.Unlock()
	_ = g.link.Close()
}

func (g *fakeGateway) put(key string, data []byte) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.objects[key] = data
}

func (g *fakeGateway) get(key string) []byte {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.objects[key]
}

func (g *fakeGateway) once(match string, handle func(http.ResponseWriter, *http.Request, http.HandlerFunc)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.hooks = append(g.hooks, hook{match, handle})
}

// rejectOnce makes the next matching request fail as the gateway's own failures do.
func (g *fakeGateway) rejectOnce(match string, status int, code string) {
	g.once(match, func(w http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) {
		w.Header().Set(nodelink.HeaderError, code)
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(nodelink.Error{Code: code, Message: "said the gateway"})
	})
}

// cutOnce closes the link in the middle of the next matching response, and then closes cut.
func (g *fakeGateway) cutOnce(match string) (cut chan struct{}) {
	cut = make(chan struct{})
	g.once(match, func(w http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
		serve(&halfWriter{ResponseWriter: w}, r)
		g.cutLink()
		close(cut)
	})
	return cut
}

// halfWriter passes on half of the first write, and drops the rest.
type halfWriter struct {
	http.ResponseWriter
	wrote bool
}

func (h *halfWriter) Write(p []byte) (int, error) {
	if !h.wrote {
		h.wrote = true
		_, _ = h.ResponseWriter.Write(p[:len(p)/2])
		_ = http.NewResponseController(h.ResponseWriter).Flush()
	}
	return len(p), nil
}

func (g *fakeGateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	g.mu.Lock()
	for i, h := range g.hooks {
		if strings.Contains(r.Method+" "+r.URL.Path, h.match) {
			g.hooks = append(g.hooks[:i], g.hooks[i+1:]...)
			g.mu.Unlock()
			h.handle(w, r, g.serve)
			return
		}
	}
	g.mu.Unlock()
	g.serve(w, r)
}

func (g *fakeGateway) serve(w http.ResponseWriter, r *http.Request) {
	parts := append(strings.SplitN(r.URL.Path, "/", 4), "")
	route, rest := "/"+parts[1]+"/", parts[3]
	r.URL.Path = "/" + rest
	switch {
	case route == nodelink.GatewayModel && rest == "":
		_ = json.NewEncoder(w).Encode(nodelink.Model{Protocol: "openai", ID: "m"})
	case route == nodelink.GatewayModel:
		r.Header.Set("Authorization", "Bearer key")
		g.model.ServeHTTP(w, r)
	case route == nodelink.GatewayGit && rest == nodelink.GitManifest:
		w.Header().Set(nodelink.HeaderError, "not_found")
		w.WriteHeader(http.StatusNotFound)
	case route == nodelink.GatewayGit && rest != "bundle":
		r.URL.Path = "/.git/" + rest
		g.git.ServeHTTP(w, r)
	case route == nodelink.GatewayAutosave && rest == nodelink.AutosaveBegin:
		select {
		case ticket := <-g.tickets:
			_ = json.NewEncoder(w).Encode(ticket)
		case <-r.Context().Done():
		}
	case r.Method == http.MethodPut:
		data, err := io.ReadAll(r.Body)
		switch {
		case err != nil || r.ContentLength != int64(len(data)) || r.Header.Get(nodelink.HeaderSHA256) != digest(data):
			w.WriteHeader(http.StatusBadRequest)
		case g.get(rest) != nil:
			w.WriteHeader(http.StatusPreconditionFailed)
		default:
			g.put(rest, data)
		}
	case g.get(rest) != nil:
		_, _ = io.Copy(w, bytes.NewReader(g.get(rest)))
	default:
		http.NotFound(w, r)
	}
}

func digest(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}
