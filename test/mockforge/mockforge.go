// Package mockforge imitates GitHub Enterprise Server and GitLab on loopback: the parts of their APIs
// that Paddock uses, written from their documentation, and Git's smart HTTP protocol. It refuses what
// they refuse. For Gitea, use the real one in test/service.
package mockforge

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// Server is one forge.
type Server struct {
	Kind   string       // github or gitlab
	Host   string       // 127.0.0.1:port
	CAFile string       // also valid for any other httptest server
	Client *http.Client // trusts it
	// WriteToken can do everything. ReadToken can fetch, and read the API. FetchToken can only fetch.
	WriteToken, ReadToken, FetchToken string

	git, root string

	mu        sync.Mutex
	repos     map[string]*Repo // by lowercase path
	moved     map[string]*Repo
	limited   int
	until     time.Time // when the rate limit ends by itself, if it does
	lag       int
	noGraphQL bool
	appKey    *rsa.PublicKey
	appTokens map[string]rights
	appScopes map[string][]int // by token: the IDs of its repositories; none: all
	lose      bool
	requests  []string
}

// New starts a forge of kind github or gitlab, without repositories.
func New(tb testing.TB, kind string) *Server {
	tb.Helper()
	tier.Integration(tb)
	git, err := service.Program("git")
	api := map[string]func(*Server, *call){"github": (*Server).serveGitHub, "gitlab": (*Server).serveGitLab}[kind]
	if err != nil || api == nil {
		tb.Fatalf("mock of %q: %v", kind, err)
	}
	s := &Server{
		Kind: kind, WriteToken: "write-" + rand.Text(), ReadToken: "read-" + rand.Text(), FetchToken: "fetch-" + rand.Text(),
		git: git, root: tb.TempDir(), repos: map[string]*Repo{}, moved: map[string]*Repo{}, appTokens: map[string]rights{}, appScopes: map[string][]int{},
	}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, "/api/") {
			s.serveGit(w, r)
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.requests = append(s.requests, r.Method+" "+r.URL.RequestURI())
		if !s.until.IsZero() && time.Now().After(s.until) {
			s.limited, s.until = 0, time.Time{}
		}
		api(s, &call{w, r})
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0) // clients that distrust the certificate
	server.StartTLS()
	tb.Cleanup(server.Close)
	s.Host, s.Client, s.CAFile = server.Listener.Addr().String(), server.Client(), filepath.Join(s.root, "ca.pem")
	if err := os.WriteFile(s.CAFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o644); err != nil {
		tb.Fatal(err)
	}
	return s
}

// RateLimit makes the API refuse every request, with a limit that ends in that many seconds. 0 lifts it.
func (s *Server) RateLimit(seconds int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.limited, s.until = seconds, time.Time{}
}

// Throttle is RateLimit for a limit that ends by itself.
func (s *Server) Throttle(seconds int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.limited, s.until = seconds, time.Now().Add(time.Duration(seconds)*time.Second)
}

// Lag makes the next requests that open a pull request miss its branch, as they do right after a push.
func (s *Server) Lag(requests int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lag = requests
}

func (s *Server) lags() bool {
	s.lag = max(s.lag-1, -1)
	return s.lag >= 0
}

// BreakGraphQL makes GitHub's query for hidden comments fail.
func (s *Server) BreakGraphQL() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noGraphQL = true
}

// LoseNextCreate makes the next pull request that is opened succeed, but with HTTP 502 as the response.
func (s *Server) LoseNextCreate() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lose = true
}

// Requests returns "METHOD URI" for each API request so far.
func (s *Server) Requests() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.requests)
}

// rights are what a token may do. Each includes those before it.
type rights int

const (
	invalid rights = iota
	anonymous
	fetch
	read
	write
)

func (s *Server) rightsOf(token string) rights {
	return max(s.appTokens[token], map[string]rights{"": anonymous, s.FetchToken: fetch, s.ReadToken: read, s.WriteToken: write}[token])
}

type object = map[string]any

// call is one API request.
type call struct {
	w http.ResponseWriter
	*http.Request
}

func (c *call) reply(status int, body any) {
	c.w.Header().Set("Content-Type", "application/json")
	c.w.WriteHeader(status)
	_ = json.NewEncoder(c.w).Encode(body) // the client may have gone
}

func (c *call) refuse(status int, message any) { c.reply(status, object{"message": message}) }

// created responds to the creation of a pull request.
func (s *Server) created(c *call, pull object) {
	if s.lose {
		s.lose = false
		http.Error(c.w, "<h1>Bad Gateway</h1>", http.StatusBadGateway)
		return
	}
	c.reply(http.StatusCreated, pull)
}

func (s *Server) page(c *call, items []object) { c.reply(http.StatusOK, s.pageOf(c, items)) }

// pageOf returns the requested page of items, and links to the next. Both forges lower a page size above 100.
func (s *Server) pageOf(c *call, items []object) []object {
	query := c.URL.Query()
	number, _ := strconv.Atoi(query.Get("page"))
	size, _ := strconv.Atoi(query.Get("per_page"))
	if size <= 0 {
		size = map[string]int{"github": 30, "gitlab": 20}[s.Kind]
	}
	number, size = max(number, 1), min(size, 100)
	if number*size < len(items) {
		query.Set("page", strconv.Itoa(number+1))
		c.w.Header().Set("Link", fmt.Sprintf(`<https://%s%s?%s>; rel="next"`, s.Host, c.URL.EscapedPath(), query.Encode()))
		if s.Kind == "gitlab" {
			c.w.Header().Set("X-Next-Page", query.Get("page"))
		}
	}
	return append([]object{}, items[min((number-1)*size, len(items)):min(number*size, len(items))]...)
}

// route returns the method and the path with its number replaced by N, and that number.
func (c *call) route(path []string) (route string, number int) {
	if path = slices.Clone(path); len(path) > 1 {
		number, _ = strconv.Atoi(path[1])
		path[1] = "N"
	}
	return strings.TrimSpace(c.Method + " " + strings.Join(path, "/")), number
}

// orNull returns nil for the zero value.
func orNull[T comparable](v T) any {
	if v == *new(T) {
		return nil
	}
	return v
}
