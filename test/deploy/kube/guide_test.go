package kube

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/deploy/render"
)

var shellBlock = regexp.MustCompile("(?s)```sh\n(.*?)```")

// guide returns the commands of sections of docs/guides/kubernetes.md.
func guide(t *testing.T, headings ...string) (script string) {
	t.Helper()
	text, err := os.ReadFile(render.Source("docs", "guides", "kubernetes.md"))
	must(t, err)
	for _, heading := range headings {
		_, section, _ := strings.Cut(string(text), "# "+heading+"\n")
		section, _, _ = strings.Cut(section, "\n##")
		blocks := shellBlock.FindAllStringSubmatch(section, -1)
		if len(blocks) == 0 {
			t.Fatalf("the guide has no commands under %q", heading)
		}
		for _, block := range blocks {
			script += block[1]
		}
	}
	return script
}

func TestGuideOnOneVolume(t *testing.T) {
	c := newCluster(t)
	c.addVolume("data", "ReadWriteOnce", "50Gi")
	c.sh(guide(t, "Push the image"))
	c.step("the image is pushed")

	for bad, name := range map[string]string{
		"cubelet.subnet=10.96.0.0/16":        "cubelet.subnet: 10.96.0.0/16 overlaps 10.96.0.0/24 (the Service range)",
		"config.master.sweep_intervall=1s":   "master.sweep_interval",
		"config.cubelet.cpu_overcommit=1000": "cubelet.cpu_overcommit",
	} {
		out, err := c.try(`helm install bad dist/paddock-*.tgz --set global.imageRegistry=$REGISTRY --set ` + bad)
		if err == nil {
			t.Fatalf("%s is accepted", bad)
		}
		contains(t, out, name)
		if left := c.sh(`kubectl get deployments,daemonsets,pvc -o name; helm uninstall bad --ignore-not-found >/dev/null`); left != "" {
			t.Errorf("%s left %s", bad, left)
		}
	}

	contains(t, c.sh(guide(t, "Install")), "the Workspace API accepts the key")
	c.step("installed and tested")
	// The guide's registry has TLS, and the test's has not.
	c.sh(`helm upgrade paddock dist/paddock-*.tgz -n paddock --reuse-values --set "config.templatecenter.insecure_registries={$REGISTRY}" --wait`)
	contains(t, c.sh(guide(t, "Connect", "Run a sandbox")), "-gvisor")
	c.step("the main job ran")

	p := c.connect("paddock", "paddock")
	w := p.startWitness("first")
	const secrets = `kubectl -n paddock get secret paddock paddock-ca -o jsonpath='{.items[*].data}'`
	before := c.sh(secrets)
	c.sh(guide(t, "Upgrade"))
	if c.sh(secrets) != before {
		t.Error("the upgrade changed the secrets")
	}
	w.check()
	p.checkMetrics(7)
	c.step("upgraded")

	c.sh(guide(t, "Diagnose"))
	report := c.sh(`cat paddock-report.txt`)
	contains(t, report, "paddock-master", "paddock-cubelet", "packet filter")
	if strings.Contains(report, p.key) {
		t.Error("the report has the API key")
	}

	c.sh(guide(t, "Connect", "Uninstall"))
	c.sh(`kubectl -n paddock wait --for=delete pod -l paddock.dev/plane --timeout=5m`)
	if left := c.sh(`grep -l 'runs[c]' /proc/[0-9]*/cmdline || :`); left != "" {
		t.Errorf("sandbox processes remain: %s", left)
	}
	install, _, _ := strings.Cut(guide(t, "Install"), "helm test")
	c.sh(install + guide(t, "Connect") + "paddock host uncordon $NODE; helm test paddock -n paddock")
	if c.sh(secrets) != before {
		t.Error("a new install did not adopt the secrets")
	}
	_, err := c.connect("paddock", "paddock").api.GetTemplate(t.Context(), "first")
	must(t, err)
	c.step("uninstalled, and installed over the same data")
}
