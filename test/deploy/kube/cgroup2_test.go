package kube

import (
	"io"
	"net"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/test/machine"
	"github.com/paddock-dev/paddock/test/service"
)

const workerGateway = "10.78.0.1"

// The compute node is an emulated machine, which has cgroup v2 whatever this one has.
func TestRolloutOnCgroupV2(t *testing.T) {
	if machine.Inside() {
		t.Run("worker", runWorker)
		return
	}
	c := newCluster(t)
	c.addVolume("data", "ReadWriteOnce", "50Gi")
	// Unpacking the images under emulation takes minutes, so the machine gets a copy of this node's.
	c.sh(guide(t, "Push the image") + `for image in paddock:$version pause:latest; do ctr -n k8s.io images pull --plain-http $REGISTRY/$image >/dev/null; done`)
	defer c.startWorker()() // a subtest must end before its parent returns
	c.write("/root/values.yaml", `
global: {imageRegistry: "`+registry+`"}
config:
  templatecenter: {insecure_registries: ["`+registry+`"]}
  master: {host_stale_after: 2m, create_timeout: 10m}
  cubelet: {start_timeout: 5m, heartbeat_interval: 10s, network_pool: 0, warm: {max_per_template: 0}}
controller: {enabled: false}
cubelet:
  probes: {startup: {periodSeconds: 10, timeoutSeconds: 60}, readiness: {periodSeconds: 10, timeoutSeconds: 60}, liveness: {periodSeconds: 600, timeoutSeconds: 60}}
`)
	c.sh(`until kubectl get node worker; do sleep 5; done
helm install paddock dist/paddock-*.tgz -n paddock --create-namespace -f values.yaml --wait --timeout 14m`)
	c.step("installed")
	p := c.connect("paddock", "paddock")
	p.buildTemplate("first", registry+"/busybox:latest")
	w := p.startWitness("first")
	c.step("a sandbox runs")

	const cubelet = `kubectl -n paddock get pods -l app.kubernetes.io/component=cubelet -o name`
	old := c.sh(cubelet)
	c.sh(`helm upgrade paddock dist/paddock-*.tgz -n paddock --reuse-values --set config.cubelet.max_sandboxes=10 --wait --timeout 14m` + "\n" + awaitWorkloads)
	if c.sh(cubelet) == old {
		t.Fatal("the cubelet was not replaced")
	}
	w.check()
	c.step("the sandbox survived the rollout")
	contains(t, c.sh(`kubectl -n paddock exec daemonset/paddock-cubelet -- sh -c 'stat -f -c %T /sys/fs/cgroup; grep "[0-9]" /sys/fs/cgroup/paddock-*/*/memory.max -H'`), "cgroup2fs", w.id)
	p.startWitness("first")
}

// startWorker boots the machine. It runs until the connection that it opens to this process ends.
func (c *cluster) startWorker() (stop func()) {
	t := c.t
	for _, args := range []string{"tuntap add worker mode tap", "address add " + workerGateway + "/24 dev worker", "link set worker up"} {
		ip(t, args)
	}
	must(t, os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0o600)) // of this process's own namespace
	c.sh("ip route add 10.78.0.0/24 via " + outsideIP)
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", workerGateway+":7000")
	must(t, err)

	containerd := func(name string) string { return service.Tool("debian", "containerd", "usr", "bin", name) }
	o := machine.Options{
		MemoryMiB: 3072, Tap: "worker", Timeout: 4 * patience,
		Programs: []string{service.Tool("kubernetes", "bin", "kubelet"), containerd("containerd"), containerd("containerd-shim-runc-v2"), "runc", "ip", "mount", "umount"},
		Env:      []string{"PADDOCK_TEST_ISOLATED_PID=0"}, // the machine's only link ends in this process's namespace
		Prepare: func(root string) {
			const script = `cp -r "$1/etc/kubernetes" "$1/etc/containerd" testdata/worker.sh "$2/etc"; mkdir "$2/var/lib"; cp -a "$1/var/lib/containerd" "$2/var/lib"`
			if out, err := exec.CommandContext(t.Context(), "sh", "-ec", script, "-", c.root, root).CombinedOutput(); err != nil {
				t.Errorf("%v: %s", err, out)
			}
		},
	}
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		t.Run("worker", func(t *testing.T) { machine.Emulated(t, o) })
	}()
	return func() {
		must(t, l.Close()) // resets the connection, which was never accepted
		<-stopped
		ip(t, "link delete worker")
	}
}

func runWorker(t *testing.T) {
	if out, err := exec.CommandContext(t.Context(), "sh", "/etc/worker.sh").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if conn, err := (&net.Dialer{Timeout: time.Minute}).DialContext(t.Context(), "tcp", workerGateway+":7000"); err == nil {
		_, _ = io.Copy(io.Discard, conn) // ends with a reset
		must(t, conn.Close())
	}
	for _, name := range []string{"containerd", "kubelet"} {
		text, err := os.ReadFile("/var/log/" + name + ".log")
		must(t, err)
		t.Logf("%s.log ends with:\n%s", name, text[max(0, len(text)-2000):])
	}
}
