package kube

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/test/service"
)

// addNode starts the node "second", which takes only cubelets, and returns a function that ends it abruptly.
func (c *cluster) addNode() (powerOff func()) {
	t := c.t
	second := &cluster{t: t, root: t.TempDir()}
	must(t, os.CopyFS(filepath.Join(second.root, "etc"), os.DirFS(filepath.Join(c.root, "etc"))))
	must(t, os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0o600)) // of this process's own namespace
	c.sh("ip route add 10.79.0.0/24 via " + outsideIP)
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
