// Package rig runs a master, a template center and several real hosts, each with its own network,
// mount and PID namespaces, so that a test can partition a host, cut its power or wipe its disk.
//
// A test package that uses it must call networktest.IsolateProcess.
package rig

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

const (
	// Template is the alias of a BusyBox template that every host has.
	Template = "box"
	// Patience bounds every wait. It is long enough for an overloaded machine.
	Patience = 4 * time.Minute
	// HostToken authenticates calls to a cubelet.
	HostToken = "efefefefefefefefefefefefefefefefefefefefefefefefefefefefefefefef"
	// Impatient is a setting for Master.Start with which a silent host is soon unknown. On a slow
	// machine, so are others now and then: retry every call.
	Impatient = "PADDOCK_HOST_STALE_AFTER=2s"
)

// Options configures a cluster.
type Options struct {
	Hosts int
	// Shared selects MariaDB and S3, in place of SQLite and a directory.
	Shared bool
	// Env has settings for all processes. They override the cluster's own.
	Env []string
	// Disk, such as "2G", gives each host an ext4 file system of that size, which Host.Wipe cannot erase.
	Disk string
}

// Cluster is a running installation.
type Cluster struct {
	Dir      string // has the logs and the data directories
	StoreDir string // has the objects of the store, on S3 too
	API      *client.Client
	URL      string // of the master
	DSN      string // of MariaDB; empty unless Options.Shared
	Master   *Process
	Center   *Process
	Hosts    []*Host
	S3       *Relay // the way to the S3 server; nil unless Options.Shared

	tb     testing.TB
	base   *cluster.Cluster
	bridge string
	subnet string // the first three bytes of the bridge's addresses
}

// serial numbers the links and subnets of a test process.
var serial atomic.Int32

// New starts a cluster and builds Template. The end of the test removes everything.
func New(tb testing.TB, o Options) *Cluster {
	tb.Helper()
	n := serial.Add(1)
	c := &Cluster{tb: tb, bridge: fmt.Sprint("rig", n), subnet: fmt.Sprintf("10.%d.%d", 100+n/256, n%256)}
	var names []string
	for i := range o.Hosts {
		names = append(names, fmt.Sprint("host", i))
	}
	c.Dir = networktest.TempDir(tb, names...)
	c.base = cluster.Prepare(tb, cluster.Options{Dir: c.Dir})
	ip := c.subnet + ".1"
	// Without an address of its own, a bridge takes that of a port, which a partition would change.
	c.run("sh", "-ec", `ip link add $0 address 02:00:00:00:00:01 type bridge; ip address add $1/24 dev $0; ip link set $0 up`, c.bridge, ip)
	tb.Cleanup(func() { c.run("ip", "link", "delete", c.bridge) })

	master, control := net.JoinHostPort(ip, "8089"), filepath.Join(c.Dir, "control")
	c.API, c.StoreDir = client.New("http://"+master, c.base.APIKey, client.WithInsecureHTTP(), client.WithRetryTime(0)), filepath.Join(control, "artifacts")
	c.URL = "http://" + master
	// The roles listen on the bridge, so the harness's loopback settings do not apply.
	c.base.Env = append(os.Environ(), "PADDOCK_INSECURE_HTTP=true",
		"PADDOCK_DATA_DIR="+control, "PADDOCK_API_KEY="+c.base.APIKey, "PADDOCK_HOST_TOKEN="+HostToken, "CUBE_TEMPLATE_CALLBACK_TOKEN="+strings.Repeat("cd", 32),
		"PADDOCK_MASTER_LISTEN="+master, "CUBE_MASTER_ADDR=http://"+master, "PADDOCK_ADDRESS=http://"+master, "CUBE_TEMPLATE_CENTER_LISTEN="+ip+":8090",
		"PADDOCK_HEARTBEAT_INTERVAL=500ms", "PADDOCK_SWEEP_INTERVAL=1s", "PADDOCK_START_TIMEOUT=2m", "PADDOCK_CREATE_TIMEOUT=3m",
		"PADDOCK_HOST_STALE_AFTER=2m", "PADDOCK_CPU_OVERCOMMIT=20", "PADDOCK_WARM_MAX_PER_TEMPLATE=0", "PADDOCK_NETWORK_POOL=0")
	var storage []string // hosts get no credentials for these
	if o.Shared {
		s3 := service.S3(tb)
		c.S3, c.StoreDir = c.newRelay(ip+":9000", strings.TrimPrefix(s3.Endpoint, "http://")), filepath.Join(s3.Dir, s3.Bucket)
		c.base.Setenv("PADDOCK_ALLOWED_REDIRECTS=" + ip + ":9000")
		c.DSN = service.MariaDB(tb)
		storage = []string{
			"PADDOCK_DATABASE_DSN=" + c.DSN, "CUBE_ARTIFACT_STORE_BACKEND=s3", "CUBE_S3_ENDPOINT=http://" + ip + ":9000",
			"CUBE_S3_BUCKET=" + s3.Bucket, "CUBE_S3_ACCESS_KEY=" + s3.AccessKey, "CUBE_S3_SECRET_KEY=" + s3.SecretKey, "CUBE_S3_REGION=" + s3.Region,
		}
	}
	c.base.Setenv(o.Env...)
	image := service.BusyboxImage(tb, service.Registry(tb), "cat", "dd", "head", "httpd", "md5sum", "mkdir", "mv", "pidof", "rm", "sleep", "sync")

	c.Master, c.Center = c.Role("master", storage...), c.Role("templatecenter", storage...)
	for i, name := range names {
		if o.Disk != "" {
			c.mountDisk(filepath.Join(c.Dir, name), o.Disk)
		}
		c.Hosts = append(c.Hosts, c.newHost(name, i))
	}
	for _, h := range c.Hosts {
		h.Await("healthy")
	}
	c.Must("tpl", "create-from-image", "--image", image, "--alias", Template, "--writable-layer-size", "64Mi")
	return c
}

// Host returns the host with that ID, or nil.
func (c *Cluster) Host(id string) *Host {
	if i := slices.IndexFunc(c.Hosts, func(h *Host) bool { return h.ID == id }); i >= 0 {
		return c.Hosts[i]
	}
	return nil
}

// Program returns the path of one of Paddock's programs.
func (c *Cluster) Program(name string) string { return filepath.Join(c.base.Bin, name) }

// Check ends the test if err is not nil.
func (c *Cluster) Check(err error) {
	c.tb.Helper()
	if err != nil {
		c.tb.Fatal(err)
	}
}

// Eventually polls until try succeeds, and ends the test after Patience.
func (c *Cluster) Eventually(what string, try func() error) {
	c.tb.Helper()
	testkit.EventuallySucceeds(c.tb, what, try)
}

// Try runs `paddock` with the arguments.
func (c *Cluster) Try(args ...string) (stdout, stderr string, err error) {
	ctx, cancel := context.WithTimeout(c.tb.Context(), 2*Patience)
	defer cancel()
	var out, errs strings.Builder
	cmd := c.base.CommandContext(ctx, args...)
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err = cmd.Run(); err != nil {
		err = fmt.Errorf("paddock %q: %w\n%s", args, err, errs.String())
	}
	return strings.TrimSpace(out.String()), errs.String(), err
}

// Must is Try for a command that must succeed. It returns the trimmed standard output.
func (c *Cluster) Must(args ...string) string {
	c.tb.Helper()
	out, _, err := c.Try(args...)
	c.Check(err)
	return out
}

// Shell runs a script in a sandbox and returns its trimmed output.
func (c *Cluster) Shell(ctx context.Context, id, script string) (string, error) {
	var out, errs strings.Builder
	exit, err := c.API.Exec(ctx, client.ExecRequest{SandboxID: id, Command: []string{"sh", "-ec", script}, TimeoutMS: Patience.Milliseconds()}, &out, &errs)
	if err == nil && exit.Code != 0 {
		err = fmt.Errorf("%q in sandbox %s: exit %d: %s", script, id, exit.Code, errs.String())
	}
	return strings.TrimSpace(out.String()), err
}

func (c *Cluster) run(args ...string) {
	c.tb.Helper()
	if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
		c.tb.Fatalf("%q: %v: %s", args, err, out)
	}
}
