package everyday_test

import (
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/http/cgi"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime/runtimetest"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/egress/rig"
	"github.com/paddock-dev/paddock/test/service"
)

// egress runs common HTTPS clients, without any configuration, against a server that requires a secret.
func egress(t *testing.T, c *cluster.Cluster, internet *rig.Internet) {
	const host = "api." + rig.Domain
	secret := rand.Text()
	internet.Serve(privateServer(t, c, "Bearer "+secret))
	set := c.Command("secret", "set", "key", "--value-stdin")
	set.Stdin = strings.NewReader(secret)
	if r := c.Exec(set); r.Code != 0 {
		t.Fatalf("%+v", r)
	}
	s := create(t, c, "tools", "--timeout", "1h", "--allow-out", host, "--inject", host+":Authorization=Bearer ${secrets.key}")

	// The image has the interpreters of pip and npm, but not their code.
	pip, err := exec.Command("/usr/bin/python3", "-c", "import pip; print(pip.__path__[0], end='')").Output()
	c.Check(err)
	npm, err := filepath.EvalSymlinks(service.Tool("node", "bin", "npm"))
	c.Check(err)
	c.Must("sandbox", "cp", string(pip), s.id+":/opt/pip")
	c.Must("sandbox", "cp", filepath.Join(npm, "../.."), s.id+":/opt/npm")
	c.Must("sandbox", "cp", runtimetest.Build(t, "test/egress/load"), s.id+":/opt/load")

	s.script("egress-start", "https://"+host)
	s.script("egress", "https://"+host)
	s.pauseAndResume()
	s.script("egress", "https://"+host)
	snapshot := strings.TrimSpace(c.Must("sandbox", "snapshot", s.id))
	c.Must("sandbox", "pause", s.id) // frees its CPU
	create(t, c, snapshot, "--timeout", "1h").script("egress", "https://"+host)
}

// privateServer serves the Git repository /git/app, and the files that are PUT anywhere else.
func privateServer(t *testing.T, c *cluster.Cluster, authorization string) http.Handler {
	git, err := service.Program("git")
	c.Check(err)
	root := t.TempDir()
	service.Git(t, root, "init", "--quiet", "--bare", "--initial-branch=main", "app")
	backend := &cgi.Handler{Path: git, Root: "/git", Args: []string{"http-backend"}, Env: []string{"GIT_PROJECT_ROOT=" + root, "GIT_HTTP_EXPORT_ALL=1", "REMOTE_USER=test"}}
	var files sync.Map
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch file, exists := files.Load(r.URL.Path); {
		case r.Header.Get("Authorization") != authorization:
			http.Error(w, "no secret", http.StatusUnauthorized)
		case strings.HasPrefix(r.URL.Path, "/git/"):
			backend.ServeHTTP(w, r)
		case r.Method == http.MethodPut:
			body, _ := io.ReadAll(r.Body) // the download of a partial file fails
			files.Store(r.URL.Path, string(body))
		case exists:
			fmt.Fprint(w, file)
		default:
			http.NotFound(w, r)
		}
	})
}
