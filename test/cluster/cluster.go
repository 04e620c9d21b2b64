// Package cluster runs the built programs for tests and benchmarks of agent runs: Paddock's roles
// as real processes, with gVisor, a Git server, a scripted model and a scripted agent.
//
// A test package that uses it must call networktest.IsolateProcess. A benchmark gets its
// testing.TB from [Standalone].
package cluster

import (
	"cmp"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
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

// SplitRoles are the roles of `paddock up` that runs need.
var SplitRoles = []string{"master", "templatecenter", "cubelet", "cloud", "controller"}

// Options configures a cluster.
type Options struct {
	// Roles are started as processes, each named after its role. The default is "up".
	Roles []string
	// Env has settings for all processes. They override the cluster's own.
	Env []string
	// TLS sets tls.enabled.
	TLS bool
	// NoExec puts the data directory on a noexec mount.
	NoExec bool
	// Defaults keeps Paddock's own sizes, capacity and intervals, in place of those that make tests fast.
	Defaults bool
}

// Cluster is one data directory, the processes that use it, and the servers that runs talk to.
// It is safe for concurrent use; a subtest calls [Cluster.For] first.
type Cluster struct {
	Dir      string // has the logs and DataDir
	DataDir  string
	Registry string
	Git      *service.GitServer
	Mock     *mockmodel.Server
	ModelURL string
	ModelKey string

	APIKey   string
	CloudURL string
	API      *workspaces.Client
	Master   *client.Client

	tb        testing.TB
	web       *http.Client // trusts the cluster's CA
	program   string
	env       []string
	processes *processes
}

var subnets atomic.Int32

// New starts a cluster and adds a template, an agent, a model, a credential and two repositories.
// When the test ends, it stops the processes and fails the test if they leave anything behind.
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

// Start is [New] without the additions.
func Start(tb testing.TB, o Options) *Cluster {
	tb.Helper()
	c := &Cluster{
		tb: tb, Registry: service.Registry(tb), Git: service.NewGitServer(tb), processes: &processes{},
		ModelKey: "sk-" + rand.Text(), APIKey: "e2b_" + strings.Repeat("ab", 20),
	}
	var err error
	c.program, err = filepath.Abs(filepath.Join(cmp.Or(os.Getenv("PADDOCK_BIN"), service.Tool("..", "bin")), "paddock"))
	c.Check(err)
	if _, err := os.Stat(c.program); err != nil {
		tb.Fatalf("%v: run `make build`", err)
	}
	c.Dir = networktest.TempDir(tb, "data")
	c.DataDir = filepath.Join(c.Dir, "data")
	if o.NoExec {
		c.Check(syscall.Mount(c.Dir, c.Dir, "", syscall.MS_BIND, ""))
		tb.Cleanup(func() { c.Check(syscall.Unmount(c.Dir, syscall.MNT_DETACH)) })
		c.Check(syscall.Mount("", c.Dir, "", syscall.MS_BIND|syscall.MS_REMOUNT|syscall.MS_NOEXEC|syscall.MS_NOSUID|syscall.MS_NODEV, ""))
	}

	c.Mock = mockmodel.New(c.ModelKey)
	model := httptest.NewServer(c.Mock)
	tb.Cleanup(model.Close)
	c.ModelURL = model.URL

	master, cloud, n := service.FreeAddr(tb), service.FreeAddr(tb), subnets.Add(1)
	scheme, trust := "http://", (*tls.Config)(nil)
	if o.TLS {
		dir := config.TLSDir(c.DataDir)
		c.Check(mtls.EnsureCA(dir))
		trust, err = client.TrustCA(filepath.Join(dir, mtls.CAFile))
		c.Check(err)
		scheme, o.Env = "https://", append(o.Env, "PADDOCK_TLS=true")
	}
	c.CloudURL, c.web = scheme+cloud, &http.Client{Transport: &http.Transport{TLSClientConfig: trust}}
	c.API = workspaces.New(c.CloudURL, c.APIKey, "default", workspaces.WithTLSConfig(trust))
	c.Master = client.New(scheme+master, c.APIKey, client.WithTLSConfig(trust))
	c.env = append(os.Environ(),
		"PADDOCK_DATA_DIR="+c.DataDir, "PADDOCK_API_KEY="+c.APIKey, "PADDOCK_MASTER_LISTEN="+master, "CLOUD_CONTROL_HTTP_ADDR="+cloud,
		fmt.Sprintf("PADDOCK_SANDBOX_SUBNET=10.252.%d.0/22", n%64*4), "PADDOCK_ON_STOP=kill",
		"PADDOCK_CONTROLLER_ALLOWED_ADDRESSES="+c.Git.Host, "PADDOCK_CONTROLLER_UPSTREAM_CA_FILE="+c.Git.CAFile,
		"GIT_CONFIG_GLOBAL=/dev/null", "GIT_SSL_CAINFO="+c.Git.CAFile)
	if !o.Defaults {
		c.env = append(c.env, "PADDOCK_HEARTBEAT_INTERVAL=500ms", "PADDOCK_SWEEP_INTERVAL=1s",
			// The sandboxes are mostly idle, so a small machine can admit many.
			"PADDOCK_CPU_OVERCOMMIT=20", "PADDOCK_CONTROLLER_CPU_MILLIS=1000", "PADDOCK_CONTROLLER_MEMORY_MIB=256", "PADDOCK_CONTROLLER_VOLUME_MIB=512")
	}
	for _, name := range []string{
		"CUBE_TEMPLATE_CENTER_LISTEN", "PADDOCK_CUBELET_LISTEN", "PADDOCK_CUBELET_METRICS_LISTEN", "PADDOCK_PROXY_LISTEN",
		"CLOUD_CONTROL_GRPC_ADDR", "PADDOCK_CONTROLLER_LISTEN",
	} {
		c.env = append(c.env, name+"="+service.FreeAddr(tb))
	}
	c.env = append(c.env, o.Env...)

	tb.Cleanup(c.close)
	if len(o.Roles) == 0 {
		o.Roles = []string{"up"}
	}
	for _, role := range o.Roles {
		c.Spawn(role, role)
	}
	c.WaitReady()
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
