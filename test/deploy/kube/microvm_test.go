package kube

import "testing"

// The microVM outlives the container from whose files it was started.
func TestMicroVMAcrossARollout(t *testing.T) {
	c := newCluster(t)
	c.addVolume("data", "ReadWriteOnce", "50Gi")
	c.write("/root/values.yaml", `
global: {imageRegistry: "`+registry+`"}
cubelet: {microvm: {enabled: true, accel: tcg}}
config:
  templatecenter: {insecure_registries: ["`+registry+`"]}
  master: {create_timeout: 5m}
  cubelet: {default_driver: microvm, start_timeout: 4m}
`)
	c.sh(guide(t, "Push the image") + `kubectl label node node paddock.dev/compute=true
helm install paddock dist/paddock-*.tgz -n paddock --create-namespace -f values.yaml --wait --timeout 10m`)
	p := c.connect("paddock", "paddock")
	p.buildTemplate("first", registry+"/busybox:latest")
	w := p.startWitness("first")
	c.step("a microVM runs")

	c.sh(`kubectl -n paddock delete pod -l app.kubernetes.io/component=cubelet` + "\n" + awaitWorkloads)
	w.check()
	contains(t, c.sh(guide(t, "Connect")+`id=`+w.id+`
paddock sandbox pause $id
paddock sandbox resume $id
paddock sandbox exec $id -- cat /proc/version`), "-cloud-amd64")
	w.check()
}
