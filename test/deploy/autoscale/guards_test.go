package autoscale

import (
	"regexp"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/tier"
)

// evict asks the API server whether it would evict a guard of a node that is in a phase.
func (k *kubernetes) evict(node, phase string) error {
	_, err := k.try(`pod=$(kubectl -n paddock-nodes get pods --field-selector spec.nodeName=` + node + `,status.phase=` + phase + ` -o jsonpath='{.items[0].metadata.name}')
echo '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "'$pod'"}}' | kubectl create --raw /api/v1/namespaces/paddock-nodes/pods/$pod/eviction?dryRun=All -f -`)
	return err
}

func (k *kubernetes) wantProtected(node string) {
	k.t.Helper()
	if err := k.evict(node, "Running"); err == nil || !strings.Contains(err.Error(), "disruption budget") {
		k.t.Fatalf("the eviction of the guard of %s: %v", node, err)
	}
}

// awaitGuards takes the phase of each pod and whether it is ready, such as Running/False.
func (k *kubernetes) awaitGuards(want ...string) {
	k.t.Helper()
	k.await(`kubectl -n paddock-nodes get pods -o jsonpath='{range .items[*]}{.status.phase}/{.status.conditions[?(@.type=="Ready")].status} {end}'`, want...)
}

func (k *kubernetes) awaitBudget(want ...string) {
	k.t.Helper()
	k.await(`kubectl -n paddock-nodes get pdb paddock -o jsonpath='min={.spec.minAvailable} pods={.status.expectedPods} allowed={.status.disruptionsAllowed}'`, want...)
}

// refuseGuards is a policy that admits no pod that names its node. The dry runs of doctor name none.
const refuseGuards = `apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: refuse}
spec:
  matchConstraints: {resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]}
  validations: [{expression: "!has(object.spec.nodeName)"}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: refuse}
spec: {policyName: refuse, validationActions: [Deny]}`

func wantDoctor(t *testing.T, c *cluster.Cluster, want string, env ...string) {
	t.Helper()
	cmd := c.Command("doctor", "--services")
	cmd.Env = append(cmd.Env, env...)
	if r := c.Exec(cmd); !regexp.MustCompile(want).MatchString(r.Stdout) {
		t.Errorf("doctor: want %s in\n%s%s", want, r.Stdout, r.Stderr)
	}
}

func TestANodeIsProtectedOrTheOperatorKnows(t *testing.T) {
	tier.Long(t)
	const (
		running, starting, ready = "Running/False", "Pending/False", "Running/True"
		unprotected, unknown     = `paddock_node_unprotected{host_id="host0"}`, "paddock_node_protection_unknown"
		doctorOK                 = `(?m)^ok +kubernetes`
	)
	k := startKubernetes(t)
	k.startNode("host0")
	if notes := k.sh("helm install paddock $CHART -n paddock --create-namespace --no-hooks --set " + privateImage); !strings.Contains(notes, "pull secret pull") {
		t.Errorf("the notes do not mention the missing Secret:\n%s", notes)
	}
	c := cluster.Prepare(t, cluster.Options{Hosts: 2, Env: append(k.masterEnv(), "PADDOCK_NETWORK_POOL=0")})
	for _, name := range []string{"master", "templatecenter", "host0"} {
		c.WaitStarted(c.Launch(name))
	}
	c.WaitReady()
	awaitMetric := func(series string, want float64) {
		t.Helper()
		c.Eventually(series, func() bool { return c.Metric(c.Getenv("PADDOCK_MASTER_LISTEN"), series) == want })
	}

	// Without the Secret, the guards cannot pull their image, and nothing stops an eviction.
	k.await(`kubectl -n paddock-nodes get pods -o jsonpath='{..waiting.reason}' | grep -o ImagePull`, "ImagePull", "ImagePull")
	must(t, k.evict("host0", "Pending"))
	wantDoctor(t, c, `(?s)FAILED +kubernetes.*node host0 is not protected.*ImagePull`)
	awaitMetric(unprotected, 1)

	// The chart copies the Secret.
	k.sh(createSecret + "-n paddock pull; " + upgrade + "image.tag=latest")
	k.awaitGuards(running, running)
	awaitMetric(unprotected, 0)
	k.wantProtected("host0")
	wantDoctor(t, c, doctorOK)
	// AKS refuses to upgrade unless the minimum is below the number of pods.
	k.awaitBudget("min=1", "pods=2", "allowed=0")

	// The operator can then keep a Secret there, which an upgrade leaves alone. Guards that run stay until their successors do.
	const ownSecret = "kubectl -n paddock-nodes get secret pull -o yaml"
	own := k.sh("kubectl -n paddock-nodes delete secret pull --ignore-not-found >&2; " + createSecret + "-n paddock-nodes pull >&2; " + ownSecret)
	k.sh(upgrade + "image.tag=missing")
	if got := k.sh(ownSecret); got != own {
		t.Errorf("the operator's Secret has changed from\n%s\nto\n%s", own, got)
	}
	k.await("kubectl -n paddock-nodes get podtemplate guard -o jsonpath='{..imagePullSecrets[*].name}'", "pull", "paddock-copy-of-pull")
	k.awaitGuards(running, running, starting, starting)
	k.wantProtected("host0")
	wantDoctor(t, c, doctorOK)
	k.sh(upgrade + "image.tag=latest")
	k.awaitGuards(running, running)

	// Doctor notices guards that someone has made evictable.
	k.sh(`kubectl -n paddock-nodes patch podtemplate guard -p '{"template": {"spec": {"readinessGates": null}}}'`)
	k.awaitGuards(ready, ready)
	k.awaitBudget("min=1", "pods=2", "allowed=1")
	wantDoctor(t, c, `(?s)FAILED +kubernetes.*would evict`)
	k.sh(upgrade + "image.tag=latest")
	k.awaitGuards(running, running)
	k.awaitBudget("min=1", "pods=2", "allowed=0")
	k.wantProtected("host0")

	// A node that gets no guard at all fails doctor, unless its host is drained.
	k.sh("echo '" + refuseGuards + "' | kubectl create -f -")
	k.await(`kubectl -n paddock-nodes get pods -o json | jq '.items[0] | {apiVersion, kind, spec, metadata: {name: "probe"}}' |
kubectl -n paddock-nodes create --dry-run=server -f - 2>&1 | grep -o denied`, "denied")
	k.sh("kubectl -n paddock-nodes delete pods --all")
	awaitMetric(unprotected, 1)
	wantDoctor(t, c, `(?s)FAILED +kubernetes.*node host0 is not protected, because it has no guard`)
	c.Must("host", "drain", "host0", "--wait")
	wantDoctor(t, c, doctorOK)

	// A master that cannot see the guards says so.
	wantDoctor(t, c, `(?s)FAILED +kubernetes.*cannot list resource "podtemplates".*cannot delete`, "PADDOCK_KUBERNETES_NAMESPACE=default")
	k.sh("kubectl -n paddock-nodes delete rolebinding paddock")
	awaitMetric(unknown, 1)
	k.sh(upgrade + "image.tag=latest")
	awaitMetric(unknown, 0)
}
