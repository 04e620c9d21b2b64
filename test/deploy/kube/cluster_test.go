package kube

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/test/deploy/render"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

const (
	nodeIP    = "10.77.0.1"
	outsideIP = "10.77.0.2" // this process, and the servers that it starts
	registry  = outsideIP + ":5000"
	patience  = 15 * time.Minute
)

// environment is that of the node's processes and of the commands that a test runs there.
const environment = `export HOME=/root KUBECONFIG=/etc/kubernetes/super-admin.conf REGISTRY=` + registry + ` NODE=node IMAGE=` + registry + `/busybox:latest
export PATH=/root/bin:/tools/kubernetes/bin:/tools/debian/containerd/usr/bin:/tools/bin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
`

// cluster is a node that has the release files in /root/dist and the paddock command in its PATH.
type cluster struct {
	t        *testing.T
	root     string // the node's root directory
	pid      string // of its process 1
	registry string // on this process's loopback; the node reaches it as the constant registry
	began    time.Time
}

func dist(t *testing.T) string {
	t.Helper()
	dir := os.Getenv("PADDOCK_DIST")
	if dir == "" {
		t.Skip("deploy test: run make test-deploy")
	}
	return dir
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	files := dist(t)
	c := &cluster{t: t, root: t.TempDir(), registry: service.Registry(t), began: time.Now()}
	c.pushTestImages()
	c.installCLI(files)
	c.addDisk("var/lib/paddock", "64G")
	c.boot("testdata/node.sh", outsideIP, service.Tool()+":/tools", files+":/root/dist", render.Source("deploy")+":/root/deploy")
	t.Cleanup(func() {
		if t.Failed() {
			c.describe()
		}
	})
	ip(t, "route add 10.96.0.0/24 via "+nodeIP)
	ip(t, "route add 10.244.0.0/24 via "+nodeIP)
	c.expose(c.registry, 5000)
	c.awaitNode()
	return c
}

// addDisk mounts an empty file system on the node. The chart keeps a share of the cubelet's disk free, which this
// machine's own may lack.
func (c *cluster) addDisk(path, size string) {
	path = filepath.Join(c.root, path)
	const script = `mkdir -p "$1"; truncate -s $2 "$0"; mke2fs -q -t ext4 -m0 -O ^has_journal "$0"; mount -o loop,noinit_itable "$0" "$1"`
	if out, err := exec.CommandContext(c.t.Context(), "sh", "-ec", script, filepath.Join(c.t.TempDir(), "disk"), path, size).CombinedOutput(); err != nil {
		c.t.Fatalf("%v: %s", err, out)
	}
	c.t.Cleanup(func() { must(c.t, syscall.Unmount(path, syscall.MNT_DETACH)) })
}

// boot starts the node, and connects it to this process's network, which gets the address gateway.
func (c *cluster) boot(initScript, gateway string, mounts ...string) (powerOff func()) {
	t, link := c.t, fmt.Sprintf("node%d", time.Now().UnixMilli()%1e9)
	script, err := os.ReadFile(initScript)
	must(t, err)
	c.write("/node.sh", string(script))
	c.write("/environment", environment)

	// The node ends with its standard input, so also if this process is killed.
	var stderr bytes.Buffer
	node := exec.Command("bash", append([]string{"testdata/enter.sh", c.root}, mounts...)...) // see above
	node.Env, node.Stderr, node.SysProcAttr = append(os.Environ(), "LINK="+link), &stderr, &syscall.SysProcAttr{Setpgid: true}
	stdin, err := node.StdinPipe()
	must(t, err)
	stdout, err := node.StdoutPipe()
	must(t, err)
	must(t, node.Start())
	powerOff = sync.OnceFunc(func() {
		_ = exec.Command("ip", "link", "delete", link).Run() // the test's context has ended; the link is missing after a failed start
		_ = stdin.Close()                                    // the timeout may have closed it
		if err := node.Wait(); err != nil {
			t.Errorf("node: %v\n%s", err, &stderr)
		}
	})
	t.Cleanup(powerOff)
	timeout := time.AfterFunc(patience, func() { _ = stdin.Close() })
	defer timeout.Stop()
	if line, err := bufio.NewReader(stdout).ReadString('\n'); line != "started\n" {
		c.describe()
		t.Fatalf("the node did not start: %q, %v", line, err)
	}
	pid, err := os.ReadFile(filepath.Join(c.root, "pid"))
	must(t, err)
	c.pid = strings.TrimSpace(string(pid))
	ip(t, "address add "+gateway+"/24 dev "+link)
	ip(t, "link set "+link+" up")
	return powerOff
}

func ip(t *testing.T, args string) {
	t.Helper()
	if out, err := exec.Command("ip", strings.Fields(args)...).CombinedOutput(); err != nil { // also for cleanups
		t.Fatalf("ip %s: %v: %s", args, err, out)
	}
}

func (c *cluster) awaitNode() {
	c.sh(`until kubectl get node/node serviceaccount/default; do sleep 1; done; kubectl wait --for=condition=Ready node/node --timeout=10m`)
	c.step("the node is ready")
}

// addVolume offers one persistent volume in the default storage class.
func (c *cluster) addVolume(name, accessMode, size string) {
	c.sh(fmt.Sprintf(`mkdir -p /var/volumes/%[1]s; kubectl apply -f - <<EOF
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: %[1]s}
spec:
  storageClassName: local
  accessModes: [%[2]s]
  capacity: {storage: %[3]s}
  local: {path: /var/volumes/%[1]s}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}
EOF`, name, accessMode, size))
}

// expose makes a server on this process's loopback reachable from the cluster, and returns its address there.
func (c *cluster) expose(server string, port int) string {
	l, err := (&net.ListenConfig{}).Listen(c.t.Context(), "tcp", net.JoinHostPort(outsideIP, strconv.Itoa(port)))
	must(c.t, err)
	ctx, stop := context.WithCancel(context.Background())
	var relays sync.WaitGroup
	c.t.Cleanup(func() { stop(); must(c.t, l.Close()); relays.Wait() })
	relays.Go(func() {
		for in, err := l.Accept(); err == nil; in, err = l.Accept() {
			relays.Go(func() {
				defer in.Close()
				defer context.AfterFunc(ctx, func() { _ = in.Close() })()
				out, err := (&net.Dialer{}).DialContext(ctx, "tcp", server)
				if err != nil {
					return
				}
				relays.Go(func() { _, _ = io.Copy(out, in); _ = out.Close() })
				_, _ = io.Copy(in, out)
			})
		}
	})
	return l.Addr().String()
}

func (c *cluster) write(path, text string) {
	path = filepath.Join(c.root, path)
	must(c.t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(c.t, os.WriteFile(path, []byte(text), 0o755))
}

// try runs a script on the node, ends its background jobs, and returns all of its output.
func (c *cluster) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "nsenter", "--target", c.pid, "--mount", "--net", "--pid", "--uts", "--", "env", "-i", "bash", "-euo", "pipefail", "-c",
		environment+"trap 'kill $(jobs -p) 2>/dev/null || :' EXIT\ncd\n"+script)
	cmd.WaitDelay = time.Minute
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (c *cluster) sh(script string) string {
	c.t.Helper()
	out, err := c.try(script)
	if err != nil {
		c.t.Fatalf("%s\n%v\n%s", script, err, out)
	}
	return out
}

func (c *cluster) step(what string) {
	c.t.Helper()
	c.t.Logf("%4.0f s: %s", time.Since(c.began).Seconds(), what)
}

// describe logs the state of the cluster after a failure. TEST_HOLD=1 then keeps the node until
// the file /hold is removed from it.
func (c *cluster) describe() {
	logs, _ := filepath.Glob(filepath.Join(c.root, "var/log/*.log")) // the pattern is valid
	for _, path := range logs {
		text, _ := os.ReadFile(path) // the node may be half started
		c.t.Logf("%s ends with:\n%s", filepath.Base(path), text[max(0, len(text)-600):])
	}
	if c.pid == "" {
		return
	}
	out, err := c.try(`kubectl get pods -A -o wide; kubectl get events -A --field-selector type=Warning | tail -n 20; tail -n 15 /var/log/pods/*/*/*.log`)
	c.t.Log(out, err)
	if os.Getenv("TEST_HOLD") != "" {
		c.t.Logf("nsenter --target %s --mount --net --pid --uts bash --rcfile /environment", c.pid)
		_, _ = c.try(`touch /hold; while [ -e /hold ]; do sleep 1; done`)
	}
}

var must = testkit.Must

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing from:\n%s", part, text)
		}
	}
}
