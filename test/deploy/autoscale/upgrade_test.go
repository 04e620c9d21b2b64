package autoscale

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestAProviderReplacesNodes(t *testing.T) {
	tier.Long(t)
	k := startKubernetes(t)
	powerOff := k.startNode("host0")
	k.addNode("host1", true)
	k.sh("kubectl create namespace paddock; " + createSecret + "-n paddock pull")
	k.sh("helm install paddock $CHART -n paddock --no-hooks --set " + privateImage)
	c := cluster.Prepare(t, cluster.Options{Hosts: 2, Env: append(k.masterEnv(),
		"PADDOCK_WARM_MAX_PER_TEMPLATE=0", "PADDOCK_NETWORK_POOL=0", "PADDOCK_START_TIMEOUT=2m", "PADDOCK_CREATE_TIMEOUT=3m")})
	for _, name := range []string{"master", "templatecenter", "host0"} {
		c.WaitStarted(c.Launch(name))
	}
	c.WaitReady()
	c.AddTemplate("box", service.BusyboxImage(t, service.Registry(t), "cat", "sleep"), "--writable-layer-size", "64Mi")
	id := strings.TrimSpace(c.Must("sandbox", "create", "box", "--memory", "128Mi", "--wait", "3m"))
	c.Must("sandbox", "exec", id, "--", "sh", "-c", "echo kept >/file")
	awaitHost := func(name, what string, ok func(client.Host) bool) {
		t.Helper()
		c.Eventually(name+" "+what, func() bool {
			h, err := c.Master.GetHost(t.Context(), name)
			return err == nil && ok(*h)
		})
	}
	awaitBlocked := func(want float64) {
		t.Helper()
		c.Eventually("the metric", func() bool {
			return c.Metric(c.Getenv("PADDOCK_MASTER_LISTEN"), `paddock_node_eviction_blocked{host_id="host0"}`) == want
		})
	}
	expect := func(host string) {
		t.Helper()
		if s, err := c.Master.GetSandboxWithTokens(t.Context(), id); err != nil || s.Status != "RUNNING" || s.HostID != host {
			t.Fatalf("want a running sandbox on %s, got %+v, %v", host, s, err)
		}
	}
	// newMachine has a node's name and address, and an empty disk.
	newMachine := func(name string) []string {
		return []string{"PADDOCK_NODE_ID=", "PADDOCK_NODE_NAME=" + name, "PADDOCK_DATA_DIR=" + filepath.Join(c.Dir, name+"-new"), c.HostEnv()[0]}
	}

	// With nowhere to go, the sandbox blocks the eviction.
	k.awaitGuards("Running/False", "Running/False")
	k.sh("kubectl cordon host0")
	awaitBlocked(1)
	if _, err := k.try("kubectl drain host0 --timeout 3s"); err == nil || !strings.Contains(err.Error(), "disruption budget") {
		t.Fatalf("the drain: %v", err)
	}
	expect("host0")
	k.sh("kubectl uncordon host0")
	awaitHost("host0", "to be healthy", func(h client.Host) bool { return h.Health == "healthy" })
	awaitBlocked(0)

	// An operator's cordon outlasts that of the node, which here is a taint, as on EKS.
	c.Must("host", "cordon", "host0")
	k.sh("kubectl taint node host0 eks.amazonaws.com/nodegroup=unschedulable:NoSchedule")
	awaitBlocked(1)
	k.sh("kubectl taint node host0 eks.amazonaws.com/nodegroup-")
	awaitHost("host0", "to be only cordoned", func(h client.Host) bool { return h.Health == "cordoned" && h.Drain == nil })
	c.Must("host", "uncordon", "host0")
	k.sh("kubectl cordon host0")
	awaitBlocked(1)
	c.Must("host", "cordon", "host0")
	k.sh("kubectl uncordon host0")
	awaitHost("host0", "to keep a later cordon", func(h client.Host) bool { return h.Health == "cordoned" && h.Drain == nil })
	c.Must("host", "uncordon", "host0")

	// An upgrade waits for the move, and then reuses the node's name.
	c.WaitStarted(c.Launch("host1"))
	k.sh("kubectl drain host0 --timeout 5m")
	expect("host1")
	if got := c.Must("sandbox", "exec", id, "--", "cat", "/file"); got != "kept\n" {
		t.Errorf("the file has %q", got)
	}
	k.awaitPods("guard@host1")
	c.Stop("host0")
	powerOff()
	k.sh("kubectl delete node host0")
	c.Eventually("the removal of the empty host", func() bool {
		_, err := c.Master.GetHost(t.Context(), "host0")
		return errors.Is(err, fault.HostUnknown)
	})
	k.addNode("host0", true)
	c.Launch("host0", newMachine("host0")...)
	awaitHost("host0", "to join again", func(h client.Host) bool { return h.Health == "healthy" })
	k.awaitPods("guard@host0", "guard@host1")

	// A machine is replaced without notice. Its sandbox is unreachable, not gone, and holds no node.
	c.Must("sandbox", "pause", id)
	c.Stop("host1")
	awaitHost("host1", "to be unknown", func(h client.Host) bool { return h.Health == "unknown" })
	c.Launch("host1", newMachine("host1")...)
	var successor string
	c.Eventually("the successor of host1", func() bool {
		hosts, _ := c.Master.ListHosts(t.Context()) // a failure lists none
		for _, h := range hosts {
			if strings.HasPrefix(h.NodeID, "host1_") && h.Health == "healthy" {
				successor = h.NodeID
			}
		}
		return successor != ""
	})
	k.sh("kubectl drain host1 --timeout 5m")
	awaitHost(successor, "to be drained", func(h client.Host) bool { return h.Cordoned })
	k.sh("kubectl uncordon host1")
	awaitHost(successor, "to be healthy", func(h client.Host) bool { return h.Health == "healthy" })
	k.awaitPods("guard@host0", "guard@host1")
	awaitHost("host1", "to stay registered", func(h client.Host) bool { return h.Health == "unknown" && !h.Cordoned })
	if s, err := c.Master.GetSandboxWithTokens(t.Context(), id); err != nil || s.HostID != "host1" || s.Status == "TERMINATED" {
		t.Errorf("the old host's sandbox: %+v, %v", s, err)
	}

	// A dead host that is empty lets its node go.
	c.Stop("host0")
	awaitHost("host0", "to be unknown", func(h client.Host) bool { return h.Health == "unknown" })
	k.sh("kubectl drain host0 --timeout 5m")
	k.awaitPods("guard@host1")
}
