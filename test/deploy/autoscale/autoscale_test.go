package autoscale

import (
	"context"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

const (
	upgrade = "helm upgrade paddock $CHART -n paddock --no-hooks --reuse-values --set "
	pending = "placeholder@Unschedulable"
)

func TestNodesFollowTheWork(t *testing.T) {
	tier.Long(t)
	k := startKubernetes(t)
	k.addNode("control", false)
	k.addNode("host0", true)
	k.sh("helm install paddock $CHART -n paddock --create-namespace --no-hooks")
	c := cluster.Prepare(t, cluster.Options{Hosts: 2, Env: append(k.masterEnv(),
		"PADDOCK_CAPACITY_CPU_MILLI=1000", "PADDOCK_CPU_OVERCOMMIT=1", "PADDOCK_WARM_MAX_PER_TEMPLATE=0", "PADDOCK_NETWORK_POOL=0",
		"PADDOCK_START_TIMEOUT=2m", "PADDOCK_CREATE_TIMEOUT=3m")})
	for _, name := range []string{"master", "templatecenter", "host0"} {
		c.WaitStarted(c.Launch(name))
	}
	c.WaitReady()
	c.AddTemplate("box", service.BusyboxImage(t, service.Registry(t), "cat", "sleep"), "--writable-layer-size", "64Mi")
	// A sandbox fills a host.
	create := func(ctx context.Context) (await func() string) {
		var id string
		done := make(chan error, 1)
		go func() {
			created, err := c.Master.CreateSandbox(ctx, client.SandboxCreateRequest{
				TemplateID: "box", Wait: 600, Containers: []client.Container{{Resources: &client.ResourceSpec{CPU: "1000m"}}},
			})
			id = created.SandboxID
			done <- err
		}()
		return func() string { must(t, <-done); return id }
	}
	expect := func(id, status, host string) {
		t.Helper()
		if s, err := c.Master.GetSandboxWithTokens(t.Context(), id); err != nil || s.Status != status || s.HostID != host {
			t.Fatalf("want %s on %s, got %+v, %v", status, host, s, err)
		}
	}

	// The defaults protect a node, and a guard that has ended is replaced.
	k.awaitPods("guard@host0")
	k.sh(`kubectl -n paddock-nodes patch $(kubectl -n paddock-nodes get pods -o name) --subresource=status -p '{"status": {"phase": "Failed"}}'`)
	k.await(`kubectl -n paddock-nodes get pods -o jsonpath='{..phase} {..cluster-autoscaler\.kubernetes\.io/safe-to-evict} {..karpenter\.sh/do-not-disrupt}'`,
		"Pending", "false", "true", "Pending", "false", "true")
	checkPermissions(k)
	c.Must("volume", "create", "data", "--size", "16Mi")
	first := strings.TrimSpace(c.Must("sandbox", "create", "box", "--cpu", "1", "--memory", "128Mi", "--volume", "data:/data", "--wait", "3m"))
	c.Must("sandbox", "exec", first, "--", "sh", "-c", "echo kept >/data/file")

	// Waiting creates request nodes, until they start or their callers leave.
	k.sh(upgrade + "autoscaling.enabled=true,autoscaling.idleAfter=1s")
	impatient, leave := context.WithCancel(t.Context())
	defer leave()
	create(impatient)
	waiting := create(t.Context())
	k.awaitPods("guard@host0", pending, pending)
	k.addNode("host1", true)
	k.awaitPods("guard@host0", "placeholder@host1", pending)
	leave()
	k.awaitPods("guard@host0", "placeholder@host1")
	c.Launch("host1")
	second := waiting()
	k.awaitPods("guard@host0", "guard@host1")

	// An idle host is released once its paused sandbox and its volume have moved.
	c.Must("sandbox", "pause", first)
	k.awaitPods("guard@host1")
	expect(first, "PAUSED", "host1")

	// A restarted master takes that host back for new work.
	c.WaitStarted(c.Launch("master"))
	third := create(t.Context())()
	expect(third, "RUNNING", "host0")
	k.awaitPods("guard@host0", "guard@host1")

	// A node that is being deleted keeps its guard, and requests a replacement, until its sandboxes have room.
	k.sh("kubectl delete node host1 --wait=false")
	k.awaitPods("guard@host0", "guard@host1", pending)
	c.Must("sandbox", "delete", third)
	k.awaitPods("guard@host0")
	expect(second, "RUNNING", "host0")
	c.Stop("host1")
	k.sh(`kubectl patch node host1 --type=merge -p '{"metadata": {"finalizers": null}}'`)
	c.Eventually("the removal of host1", func() bool {
		hosts, err := c.Master.ListHosts(t.Context())
		return err == nil && len(hosts) == 1
	})
	c.Must("sandbox", "delete", second)
	c.Must("sandbox", "resume", first)
	if got := c.Must("sandbox", "exec", first, "--", "cat", "/data/file"); got != "kept\n" {
		t.Errorf("the volume has %q", got)
	}

	// An operator's drain releases the node too. A placeholder that lands there requests nothing.
	c.Must("sandbox", "delete", first)
	c.Must("volume", "delete", "data")
	c.Must("host", "drain", "host0", "--move", "--wait")
	k.awaitPods("placeholder@host0", pending)
	k.sh(upgrade + "autoscaling.enabled=false")
	k.awaitPods()
	c.Must("host", "uncordon", "host0")
	k.awaitPods("guard@host0")

	k.sh("helm uninstall paddock -n paddock --wait; helm install paddock $CHART -n paddock --no-hooks")
	k.masterEnv() // the new account's token
	k.awaitPods("guard@host0")
	c.Stop("host0")
	c.Must("host", "cordon", "host0")
	c.Must("host", "remove", "host0")
	k.awaitPods()
}

func checkPermissions(k *kubernetes) {
	const master, cubelet = "kubectl --token=$(cat token) ", "kubectl --as=system:serviceaccount:paddock:default "
	for script, refusal := range map[string]string{
		master + "-n paddock run p --image=none":                    "cannot create",
		master + "-n paddock-nodes run p --image=none --privileged": "violates PodSecurity",
		master + "-n paddock get secrets":                           "cannot list",
		master + "delete node host0":                                "cannot delete",
		cubelet + "-n paddock-nodes delete pod p":                   "cannot delete",
	} {
		if _, err := k.try(script); err == nil || !strings.Contains(err.Error(), refusal) {
			k.t.Errorf("%s: got %v, want %q", script, err, refusal)
		}
	}
}
