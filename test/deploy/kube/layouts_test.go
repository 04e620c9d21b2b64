package kube

import "testing"

// The control plane has bundled servers and two template centers on a shared volume. A second
// release has the cubelet.
func TestBundledServersAndComputeRelease(t *testing.T) {
	c := newCluster(t)
	c.pushServerImage("library/mariadb:11.4", "library/redis:7.2")
	c.addVolume("artifacts", "ReadWriteMany", "50Gi")
	c.addVolume("mysql", "ReadWriteOnce", "10Gi")
	c.write("/root/values.yaml", `
global: {imageRegistry: "`+registry+`"}
config: {templatecenter: {insecure_registries: ["`+registry+`"]}}
mysql: {bundled: {enabled: true}, password: "a'b\"c\\ $(d) é"}
redis: {bundled: {enabled: true}, password: "a'b\"c\\ $(d) é"}
persistence: {accessMode: ReadWriteMany}
templatecenter: {replicas: 2}
cubelet: {enabled: false}
ingress: {enabled: true, apiHost: paddock.test}
`)
	c.sh(guide(t, "Push the image") + `kubectl label node node paddock.dev/compute=true
helm install paddock dist/paddock-*.tgz -n paddock --create-namespace -f values.yaml --wait --timeout 10m`)
	if out, err := c.try(`helm test paddock -n paddock`); err == nil {
		t.Errorf("helm test passes without a host:\n%s", out)
	}
	c.sh(`helm install hosts dist/paddock-*.tgz -n paddock --wait --timeout 10m --set global.imageRegistry=$REGISTRY --set control.enabled=false \
  --set cubelet.masterUrl=https://paddock-master.paddock.svc.cluster.local:8089 --set auth.existingSecret=paddock --set tls.existingSecret=paddock-ca \
  --set 'cubelet.nameServers={192.0.2.53}' --set cubelet.capacity.memoryMiB=3072`)
	c.step("installed")

	p := c.connect("paddock", "paddock")
	p.buildTemplate("first", registry+"/busybox:latest")
	w := p.startWitness("first")
	c.sh(`kubectl -n paddock delete pod -l 'app.kubernetes.io/component in (mysql, redis, templatecenter)'` + "\n" + awaitWorkloads)
	w.check()
	contains(t, c.sh(guide(t, "Connect")+`paddock tpl compat
paddock sandbox exec $(paddock sandbox create first --allow-out 192.0.2.53) -- cat /etc/resolv.conf`), "nameserver 192.0.2.53")
	c.sh(`until kubectl -n paddock exec deployment/paddock-redis -- sh -c 'REDISCLI_AUTH=$PASSWORD redis-cli keys "*"' | grep -q bypass_host_proxy; do sleep 1; done`)
	c.step("the servers were replaced")
}

func TestHostPathWithoutTLS(t *testing.T) {
	c := newCluster(t)
	c.sh(guide(t, "Push the image") + `kubectl label node node paddock.dev/compute=true
helm install paddock dist/paddock-*.tgz -n paddock --create-namespace --wait --timeout 10m --set global.imageRegistry=$REGISTRY \
  --set tls.enabled=false --set controller.enabled=false --set "config.templatecenter.insecure_registries={$REGISTRY}" --set tests.image=$IMAGE \
  --set persistence.hostPath=/srv/paddock --set 'control.nodeSelector.kubernetes\.io/hostname=node'`)
	contains(t, c.sh(`helm test paddock -n paddock --logs; ls /srv/paddock/data`), "a sandbox runs commands", "paddock.db")
}
