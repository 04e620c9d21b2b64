// Package rig prepares published projects for tests and benchmarks of agent runs: Paddock with its
// default settings and the starter template, a package mirror, and a repository of each project.
package rig

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

const (
	mirror = "http://" + service.OutsideAddress

	pipInstall = "pip install --no-index --find-links " + mirror + "/wheels/ --trusted-host " + service.OutsideAddress + " -r requirements.txt -e .\n"
	aptInstall = "sudo sed -i -e '/^$/,$d' -e 's|^URIs:.*|URIs: " + mirror + "/debian|' -e 's/ [a-z]*-updates//' /etc/apt/sources.list.d/debian.sources\n" +
		"sudo apt-get update -o Acquire::Languages=none\nsudo apt-get install -y --no-install-recommends "
)

// Project is a download of scripts/real-projects.sh.
type Project struct {
	Name  string
	files map[string]string // what a developer adds to the package's own
}

var (
	// Node is light-my-request, with which Fastify injects HTTP requests.
	Node = Project{"node", map[string]string{
		".paddock/setup.sh": "npm ci\n",
		".npmrc":            "registry=" + mirror + "\n",
		".gitignore":        "node_modules\ncoverage\n",
	}}
	// Python is Flask.
	Python = Project{"python", map[string]string{
		".paddock/setup.sh": pipInstall,
		".gitignore":        "__pycache__\n",
	}}
	// Go is Cobra.
	Go = Project{"go", map[string]string{
		".paddock/setup.sh": aptInstall + "golang-go\nGOPROXY=" + mirror + "/go go mod download\n",
	}}
	// Postgres is pgspecial, which has the backslash commands of pgcli. Its tests need a server and an English locale.
	Postgres = Project{"postgres", map[string]string{
		".paddock/setup.sh": aptInstall + "locales postgresql\nsudo localedef -i en_US -f UTF-8 en_US.UTF-8\n" +
			`echo LANG=en_US.UTF-8 >>"$PADDOCK_ENV"` + "\n" + pipInstall,
		".paddock/start.sh": "sudo service postgresql start\nsudo -u postgres psql -c \"ALTER USER postgres PASSWORD 'postgres'\"\n",
		".gitignore":        "__pycache__\n",
	}}
)

// Rig is `paddock up` with the starter template.
type Rig struct {
	*cluster.Cluster
	// MirrorRequests counts what sandboxes have asked of the package mirror.
	MirrorRequests atomic.Int64
}

// Start starts a rig with additional settings. The process must have a network namespace of its own.
func Start(tb cluster.TB, env ...string) *Rig { return StartRoles(tb, nil, env...) }

// StartRoles is Start with a process for each role, in place of `paddock up`.
func StartRoles(tb cluster.TB, roles []string, env ...string) *Rig {
	r := &Rig{}
	files := http.FileServer(http.Dir(filepath.Join(service.Downloaded(tb, "real-projects.sh"), "mirror")))
	service.ServeOutside(tb, http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		r.MirrorRequests.Add(1)
		files.ServeHTTP(w, req)
	}))
	r.Cluster = cluster.Start(tb, cluster.Options{Roles: roles, Defaults: true, Env: append([]string{
		"DEBIAN_MIRROR=" + service.DebianMirror(tb), "DEBIAN_SECURITY_MIRROR=none", "XDG_CACHE_HOME=" + service.AgentCache(tb),
	}, env...)})
	r.MustSlowly(r.Dir, "tpl", "starter", "base")
	return r
}

// Repository returns a new repository with one commit on main. Its history is unrelated to any other's.
func (p Project) Repository(tb cluster.TB) (dir string) {
	dir = filepath.Join(tb.TempDir(), p.Name)
	check(tb, os.CopyFS(dir, os.DirFS(filepath.Join(service.Downloaded(tb, "real-projects.sh"), p.Name))))
	check(tb, os.Mkdir(filepath.Join(dir, ".paddock"), 0o755))
	for name, text := range p.files {
		check(tb, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	if p.Name == Node.Name {
		resolveAtMirror(tb, filepath.Join(dir, "package-lock.json"))
	}
	service.Git(tb, dir, "init", "-b", "main")
	service.Git(tb, dir, "add", "-A")
	service.Git(tb, dir, "commit", "-m", "Import into "+dir)
	return dir
}

// resolveAtMirror gives each package of a lock file the address of its tarball.
func resolveAtMirror(tb cluster.TB, path string) {
	var lock struct {
		Version  int                       `json:"lockfileVersion"`
		Packages map[string]map[string]any `json:"packages"`
	}
	text, err := os.ReadFile(path)
	check(tb, err)
	check(tb, json.Unmarshal(text, &lock))
	for _, p := range lock.Packages {
		if integrity, ok := p["integrity"].(string); ok {
			sum, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(integrity, "sha512-"))
			check(tb, err)
			p["resolved"] = fmt.Sprintf("%s/npm/%x/%x/%x", mirror, sum[:1], sum[1:2], sum[2:])
		}
	}
	text, err = json.MarshalIndent(lock, "", "  ")
	check(tb, err)
	check(tb, os.WriteFile(path, text, 0o600))
}

func check(tb cluster.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}
