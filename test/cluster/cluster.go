// Package cluster runs Paddock's roles as real processes, for tests and benchmarks. [Prepare]
// configures a cluster, [Start] also runs it, and [New] also adds what agent runs need.
//
// A test package that uses it must call networktest.IsolateProcess. A benchmark gets its
// testing.TB from [Standalone] or [NewTB].
package cluster

import (
	"crypto/rand"
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/test/mockmodel"
	"github.com/paddock-dev/paddock/test/scriptagent"
	"github.com/paddock-dev/paddock/test/service"
)

// The names of what [New] adds.
const (
	Template    = "base"    // has git and a shell
	Agent       = "script"  // test/scriptagent
	Model       = "mock"    // test/mockmodel, with the OpenAI protocol
	Credential  = "git"     // for PrivateRepo
	Repo        = "app"     // a public repository on the Git server, with README.md on the branch main
	PrivateRepo = "private" // the same, but it needs Credential
)

// Cluster is an installation: its directories, its processes, and the servers that they talk to.
// It is safe for concurrent use while Env does not change; a subtest calls [Cluster.For] first.
type Cluster struct {
	Dir     string // has the logs and the data directories
	DataDir string
	Bin     string           // has the programs
	Env     []string         // of later processes and commands
	S3      service.S3Config // only with replicas of the master or the template center

	// Prepare leaves these empty.
	Registry string
	Git      *service.GitServer
	Mock     *mockmodel.Server
	ModelURL string
	ModelKey string

	APIKey   string
	CloudURL string
	API      *workspaces.Client
	Master   *client.Client // through the balancer, if there is one

	tb         testing.TB
	web        *http.Client // trusts the cluster's CA
	current    string       // has the programs of this build
	members    []member
	replicaEnv map[string][]string // by name
	processes  *processes
}

// New starts a cluster and adds a template, an agent, a model, a credential and two repositories.
func New(tb testing.TB, o Options) *Cluster {
	tb.Helper()
	c := Start(tb, o)
	c.AddTemplate(Template, service.GitImage(tb, c.Registry))
	c.Must("agent", "add", Agent, "--dir", scriptagent.Build(tb), "--", "scriptagent")
	c.AddModel(Model, "openai", c.ModelURL, c.ModelKey)
	_, err := c.API.PutCredential(tb.Context(), Credential, workspaces.CredentialRequest{Host: c.Git.Host, Username: c.Git.Username, Password: c.Git.Password})
	c.Check(err)
	for _, name := range []string{Repo, PrivateRepo} {
		c.Git.Create(tb, name, map[string]string{"README.md": "# App\n"})
	}
	return c
}

// Start runs a cluster with a registry, a Git server and a scripted model. When the test ends, it
// stops the processes and fails the test if they leave anything behind.
func Start(tb testing.TB, o Options) *Cluster {
	tb.Helper()
	registry, git := service.Registry(tb), service.NewGitServer(tb)
	o.Env = append([]string{
		"PADDOCK_CONTROLLER_ALLOWED_ADDRESSES=" + git.Host, "PADDOCK_CONTROLLER_UPSTREAM_CA_FILE=" + git.CAFile,
		"GIT_CONFIG_GLOBAL=/dev/null", "GIT_SSL_CAINFO=" + git.CAFile,
	}, o.Env...)
	c := Prepare(tb, o)
	c.Registry, c.Git, c.ModelKey = registry, git, "sk-"+rand.Text()
	c.Mock = mockmodel.New(c.ModelKey)
	model := httptest.NewServer(c.Mock)
	tb.Cleanup(model.Close)
	c.ModelURL = model.URL
	tb.Cleanup(c.stopAndCheck)
	c.Up()
	return c
}

// Prepare configures a cluster and starts its storage and balancers, but no role. When the test
// ends, it stops the processes that still run, and prints the logs if the test has failed.
func Prepare(tb testing.TB, o Options) *Cluster {
	tb.Helper()
	switch {
	case o.TLS && (o.hasReplicas() || o.Balancer != ""):
		tb.Fatal("cluster: TLS excludes replicas and a balancer")
	case o.Masters+o.Centers > 0 && o.Database != MariaDB:
		tb.Fatal("cluster: replicas of the master or the template center need MariaDB")
	}
	c := &Cluster{
		Dir: o.Dir, Env: os.Environ(), APIKey: "e2b_" + strings.Repeat("ab", 20),
		tb: tb, members: o.members(), replicaEnv: map[string][]string{}, processes: &processes{},
	}
	if c.Dir == "" {
		c.Dir = networktest.TempDir(tb, append(c.hostReplicas(), "data")...)
	}
	c.DataDir = filepath.Join(c.Dir, "data")
	if o.NoExec {
		c.Check(syscall.Mount(c.Dir, c.Dir, "", syscall.MS_BIND, ""))
		tb.Cleanup(func() { c.Check(syscall.Unmount(c.Dir, syscall.MNT_DETACH)) })
		c.Check(syscall.Mount("", c.Dir, "", syscall.MS_BIND|syscall.MS_REMOUNT|syscall.MS_NOEXEC|syscall.MS_NOSUID|syscall.MS_NODEV, ""))
	}
	c.choosePrograms(o)
	c.addSettings(o)
	c.addStorage(o)
	master := c.connect(o)

	scheme, trust := "http://", (*tls.Config)(nil)
	if o.TLS {
		dir := config.TLSDir(c.DataDir)
		c.Check(mtls.EnsureCA(dir))
		var err error
		trust, err = client.TrustCA(filepath.Join(dir, mtls.CAFile))
		c.Check(err)
		scheme = "https://"
		c.Setenv("PADDOCK_TLS=true")
	}
	c.CloudURL, c.web = scheme+c.Getenv("CLOUD_CONTROL_HTTP_ADDR"), &http.Client{Transport: &http.Transport{TLSClientConfig: trust}}
	c.API = workspaces.New(c.CloudURL, c.APIKey, "default", workspaces.WithTLSConfig(trust))
	c.Master = client.New(scheme+master, c.APIKey, client.WithTLSConfig(trust))
	c.Setenv(o.Env...)
	tb.Cleanup(c.close)
	return c
}

// For returns the same cluster, but it reports failures to tb.
func (c *Cluster) For(tb testing.TB) *Cluster {
	bound := *c
	bound.tb = tb
	return &bound
}

// AddTemplate builds a template. The flags go to `paddock tpl create-from-image`.
func (c *Cluster) AddTemplate(alias, image string, flags ...string) {
	c.tb.Helper()
	c.Must(append([]string{"tpl", "create-from-image", "--image", image, "--alias", alias}, flags...)...)
}

// AddModel adds a model as the operator. The flags go to `paddock model add`.
func (c *Cluster) AddModel(name, protocol, url, key string, flags ...string) {
	c.tb.Helper()
	cmd := c.Command(append([]string{"model", "add", name, "--protocol", protocol, "--url", url, "--model", "scripted", "--key-stdin"}, flags...)...)
	cmd.Stdin = strings.NewReader(key + "\n")
	c.succeed(c.Exec(cmd))
}

// Check ends the test or benchmark if err is not nil.
func (c *Cluster) Check(err error) {
	c.tb.Helper()
	if err != nil {
		c.tb.Fatal(err)
	}
}
