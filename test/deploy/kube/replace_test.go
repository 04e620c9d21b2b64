package kube

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/service"
)

// addNode starts the node "second", which takes only cubelets, and returns a function that ends it abruptly.
// Its kubelet has the default eviction thresholds, and shares a small disk with the cubelet.
func (c *cluster) addNode() (powerOff func()) {
	t := c.t
	second := &cluster{t: t, root: t.TempDir()}
	must(t, os.CopyFS(filepath.Join(second.root, "etc"), os.DirFS(filepath.Join(c.root, "etc"))))
	second.addDisk("var/lib", "4G")
	must(t, os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0o600)) // of this process's own namespace
	c.sh("ip route replace 10.79.0.0/24 via " + outsideIP)
	powerOff = second.boot("testdata/second.sh", "10.79.0.1", service.Tool()+":/tools")
	c.sh(`until kubectl get node second; do sleep 1; done; kubectl wait --for=condition=Ready node/second --timeout=10m`)
	return powerOff
}

func TestReplaceANode(t *testing.T) {
	c := newCluster(t)
	c.addVolume("data", "ReadWriteOnce", "50Gi")
	c.sh(guide(t, "Push the image") + `kubectl label node node paddock.dev/compute=true
helm install paddock dist/paddock-*.tgz -n paddock --create-namespace --wait --timeout 10m --set global.imageRegistry=$REGISTRY \
  --set "config.templatecenter.insecure_registries={$REGISTRY}"`)
	p := c.connect("paddock", "paddock")
	p.buildTemplate("first", registry+"/busybox:latest")
	w := p.startWitness("first")
	c.step("a sandbox runs")

	powerOff := c.addNode()
	contains(t, c.sh("NEW_NODE=second\n"+guide(t, "Connect", "Replace a node")), "host drained: node", "host removed: node")
	w.check()
	c.step("it runs on the new node")

	c.sh(guide(t, "Connect") + `paddock sandbox pause ` + w.id + `
until paddock sandbox info ` + w.id + ` | grep '^durable: *yes'; do sleep 1; done`)
	powerOff()
	contains(t, c.sh("NODE=second\n"+guide(t, "Connect", "Give up a lost node")), "kept paused sandbox "+w.id)
	c.sh(guide(t, "Connect") + `paddock host readmit node; kubectl label node node paddock.dev/compute=true
until paddock sandbox resume ` + w.id + `; do sleep 2; done`)
	w.check()
	c.step("it survived the loss of that node")
}

func TestAProviderReplacesANode(t *testing.T) {
	c := newCluster(t)
	c.addVolume("data", "ReadWriteOnce", "50Gi")
	c.sh(guide(t, "Push the image") + `kubectl label node node paddock.dev/compute=true
helm install paddock dist/paddock-*.tgz -n paddock --create-namespace --wait --timeout 10m --set global.imageRegistry=$REGISTRY \
  --set "config.templatecenter.insecure_registries={$REGISTRY}"`)
	p := c.connect("paddock", "paddock")
	p.buildTemplate("first", registry+"/busybox:latest")
	w := p.startWitness("first")
	connect := guide(t, "Connect")
	// The first node also runs the control roles, which must stay.
	const drain = "kubectl drain node --pod-selector app.kubernetes.io/component=guard "
	out, err := c.try(`until kubectl -n paddock-nodes wait --for=condition=ContainersReady pod --all; do sleep 1; done; ` + drain + "--timeout 15s")
	if err == nil {
		t.Fatalf("the only host's node was drained: %s", out)
	}
	contains(t, out, "disruption budget")
	must(t, p.retry("the metric", func(context.Context) error {
		if !strings.Contains(p.get(p.url("master", 8089)+"/metrics", "", ""), `paddock_node_eviction_blocked{host_id="node"} 1`) {
			return &client.Error{ErrorDetail: client.ErrorDetail{Code: "missing", Retryable: true}}
		}
		return nil
	}))
	c.step("a sandbox blocks the eviction")

	powerOff := c.addNode()
	c.sh("kubectl label node second paddock.dev/compute=true; " + drain + "--timeout 10m")
	contains(t, c.sh(connect+"paddock sandbox info "+w.id), "second")
	w.check()
	c.step("it moved before the eviction")

	fillTheDisk(p, connect)

	powerOff()
	c.addNode()
	contains(t, c.sh(connect+`until paddock host list | grep '^second_.* healthy'; do sleep 1; done
until paddock host info second | grep '^health: *unknown'; do sleep 1; done # the new machine can join within the heartbeat timeout
paddock sandbox list`), w.id)
	c.step("a new machine with that node's name has joined, and the old host is still known")
}

// fillTheDisk fills the second node's disk through Paddock, and then from outside.
func fillTheDisk(p *release, connect string) {
	const cubelet = `pod() { kubectl -n paddock get pod -l app.kubernetes.io/component=cubelet --field-selector spec.nodeName=second -o jsonpath="{.items[0].$1}"; }
on_node() { kubectl -n paddock exec $(pod metadata.name) -- "$@"; }
`
	out := p.sh(connect + cubelet + `n=0
for size in 512 128 32; do
  while paddock volume create v$((++n)) --size ${size}Mi && id=$(paddock sandbox create first --memory 256Mi --volume v$n:/data); do
    paddock sandbox exec $id -- sh -c 'cat /dev/zero >/data/full' || :
    paddock sandbox delete $id
  done
done
on_node df --output=pcent /var/lib/paddock | tail -n 1`)
	var used int
	if _, err := fmt.Sscan(strings.TrimSuffix(out[strings.LastIndexByte(out, '\n')+1:], "%"), &used); err != nil || used < 55 || used > 80 {
		p.t.Fatalf("Paddock must use the disk, up to 80%%: %v\n%s", err, out)
	}
	p.step(fmt.Sprintf("full volumes bring the disk to %d%%", used))

	p.sh(connect + cubelet + `kubectl wait --for=condition=DiskPressure=False node/second --timeout 0
on_node sh -c 'fallocate -l $(($(df -B1 --output=avail /var/lib/paddock | tail -n 1) - 200000000)) /var/lib/paddock/other'
kubectl wait --for=condition=DiskPressure node/second --timeout 5m
until paddock host info second | grep min_free_disk_percent; do sleep 1; done
kubectl -n paddock delete pod $(pod metadata.name)
until [ "$(pod status.phase)" = Running ]; do sleep 1; done
kubectl -n paddock-nodes get pods --field-selector spec.nodeName=second,status.phase=Running -o name | grep guard`)
	p.step("under disk pressure, the guard stays and a new cubelet is admitted")
}
