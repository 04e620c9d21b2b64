package kube

import (
	"crypto/tls"
	"net/http/cgi"
	"net/http/httptest"
	"os/exec"
	"path/filepath"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/certs"
	"github.com/paddock-dev/paddock/test/service"
)

// gitValues give the controller the authority of the server that serveGit starts.
const gitValues = `
config: {controller: {upstream_ca_file: /git/ca.crt}}
controller:
  extraVolumes: [{name: git, configMap: {name: git}}]
  extraVolumeMounts: [{name: git, mountPath: /git}]
`

// serveGit serves a repository over HTTPS, and returns its URL.
func (c *cluster) serveGit() string {
	c.t.Helper()
	repositories := service.NewGitServer(c.t) // its own certificate names only loopback
	repositories.Create(c.t, "site.git", map[string]string{"index.html": "from the repository\n"})
	git, err := exec.LookPath("git")
	must(c.t, err)
	authority := certs.Dir(filepath.Join(c.root, "git"))
	must(c.t, authority.Ensure(certs.Options{Hosts: []string{outsideIP}}))
	pair, err := tls.LoadX509KeyPair(authority.Server().Cert, authority.Server().Key)
	must(c.t, err)
	server := httptest.NewUnstartedServer(&cgi.Handler{
		Path: git, Args: []string{"http-backend"}, Env: []string{"GIT_HTTP_EXPORT_ALL=1", "GIT_PROJECT_ROOT=" + filepath.Dir(repositories.Dir("site.git"))},
	})
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}
	server.StartTLS()
	c.t.Cleanup(server.Close)
	c.write("/root/git.yaml", gitValues)
	c.sh(`kubectl create namespace paddock; kubectl -n paddock create configmap git --from-file /git/ca.crt`)
	return "https://" + c.expose(server.Listener.Addr().String(), 8443) + "/site.git"
}

// startWorkspace has the controller check out a repository, and returns the Workspace's sandbox.
func (p *release) startWorkspace(repository string) (sandbox string) {
	p.t.Helper()
	p.sh(guide(p.t, "Connect") + `paddock workspace project create site --repo ` + repository + `
paddock workspace exec site -- cp index.html copy.html`)
	all, err := p.api.ListSandboxes(p.t.Context(), client.SandboxQuery{})
	must(p.t, err)
	for _, s := range all {
		if len(s.NamedVolumes) > 0 {
			return s.SandboxID
		}
	}
	p.t.Fatalf("no sandbox has a volume: %+v", all)
	return ""
}

func (p *release) checkWorkspace() {
	p.t.Helper()
	contains(p.t, p.sh(guide(p.t, "Connect")+`paddock workspace stop site; paddock workspace start site; paddock workspace exec site -- cat copy.html`), "from the repository")
}
