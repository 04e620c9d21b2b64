package autoscale

import (
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/deploy/render"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

// kubernetes is a control plane in the network namespace of the test. It has no controllers for workloads, so the chart starts no pod.
type kubernetes struct {
	t         *testing.T
	dir, port string
	env       []string
}

var must = testkit.Must

func startKubernetes(t *testing.T) *kubernetes {
	k, cert := &kubernetes{t: t, dir: t.TempDir()}, service.NewCertificate(t)
	address, etcd, token, config := service.FreeAddr(t), "http://"+service.FreeAddr(t), rand.Text(), filepath.Join(k.dir, "kubeconfig")
	_, k.port, _ = net.SplitHostPort(address)
	k.env = []string{
		"HOME=" + k.dir, "KUBECONFIG=" + config, "CHART=" + render.Source("deploy", "helm", "paddock"),
		"PATH=" + service.Tool("kubernetes", "bin") + ":" + service.Tool("bin") + ":" + os.Getenv("PATH"),
	}
	must(t, os.WriteFile(config, fmt.Appendf(nil, `apiVersion: v1
kind: Config
current-context: test
clusters: [{name: test, cluster: {server: "https://%s", certificate-authority: ca.crt}}]
users: [{name: test, user: {token: %q}}]
contexts: [{name: test, context: {cluster: test, user: test}}]
`, address, token), 0o600))
	k.sh("cp " + cert.File + " ca.crt; echo " + token + ",admin,1,system:masters >tokens")
	k.start("etcd", "--unsafe-no-fsync", "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd, "--listen-peer-urls=http://"+service.FreeAddr(t))
	k.start("kube-apiserver", "--etcd-servers="+etcd, "--bind-address=0.0.0.0", "--advertise-address=127.0.0.1", "--secure-port="+k.port,
		"--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/24", "--allow-privileged", "--disable-admission-plugins=TaintNodesByCondition",
		"--authorization-mode=RBAC", "--token-auth-file=tokens", "--tls-cert-file="+cert.File, "--tls-private-key-file="+cert.KeyFile,
		"--service-account-issuer=test", "--service-account-key-file="+cert.File, "--service-account-signing-key-file="+cert.KeyFile)
	k.await("kubectl get --raw /readyz", "ok")
	common := []string{"--kubeconfig=" + config, "--leader-elect=false", "--secure-port=0"}
	k.start("kube-scheduler", common...)
	k.start("kube-controller-manager", append(common, "--controllers=serviceaccount,resourcequota,namespace,disruption")...)
	return k
}

func (k *kubernetes) start(program string, args ...string) {
	var log strings.Builder
	cmd := exec.CommandContext(k.t.Context(), service.Tool("kubernetes", "bin", program), args...)
	cmd.Dir, cmd.Env, cmd.Stderr, cmd.SysProcAttr = k.dir, k.env, &log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		k.t.Fatalf("%v: run scripts/setup.sh kubernetes", err)
	}
	k.t.Cleanup(func() {
		if err := cmd.Wait(); k.t.Failed() {
			k.t.Logf("%s: %v\n%s", program, err, log.String()[max(0, log.Len()-1500):])
		}
	})
}

func (k *kubernetes) try(script string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(k.t.Context(), "sh", "-ec", script)
	cmd.Dir, cmd.Env, cmd.Stderr = k.dir, k.env, &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", script, err, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

func (k *kubernetes) sh(script string) string {
	k.t.Helper()
	out, err := k.try(script)
	must(k.t, err)
	return out
}

// await repeats a script until it prints these words, in any order.
func (k *kubernetes) await(script string, want ...string) {
	k.t.Helper()
	slices.Sort(want)
	for deadline := time.Now().Add(cluster.Patience); ; time.Sleep(time.Second) {
		out, err := k.try(script)
		if err == nil && slices.Equal(slices.Sorted(strings.FieldsSeq(out)), want) {
			k.t.Log(want)
			return
		}
		if time.Now().After(deadline) {
			k.t.Fatalf("got %q, %v, want %q", out, err, want)
		}
	}
}

// awaitPods takes COMPONENT@NODE, or COMPONENT@Unschedulable once the scheduler has said so. If only one node has a
// guard, it expects a second one there.
func (k *kubernetes) awaitPods(want ...string) {
	k.t.Helper()
	guards := slices.DeleteFunc(slices.Clone(want), func(pod string) bool { return !strings.HasPrefix(pod, "guard@") })
	if len(guards) == 1 {
		want = append(want, guards[0])
	}
	k.await(`kubectl -n paddock-nodes get pods -o jsonpath='{range .items[*]}{.metadata.labels.app\.kubernetes\.io/component}@{.spec.nodeName}{.status.conditions[?(@.reason=="Unschedulable")].reason} {end}'`, want...)
}

// addNode adds a node with a finalizer, as Karpenter does. It has no kubelet, so its pods stay pending.
func (k *kubernetes) addNode(name string, compute bool) {
	k.t.Helper()
	k.sh(fmt.Sprintf(`echo 'apiVersion: v1
kind: Node
metadata: {name: %[1]s, labels: {kubernetes.io/hostname: %[1]s, paddock.dev/compute: "%t"}, finalizers: [karpenter.sh/termination]}
spec: {taints: [{key: paddock.dev/compute, effect: NoSchedule}]}
status: {capacity: {cpu: 1, memory: 1Gi, pods: 10}}' | kubectl create --validate=false -f -`, name, compute))
}

// masterEnv returns the identity and the namespace that the chart gives to the master's pod.
func (k *kubernetes) masterEnv() []string {
	const get = "kubectl -n paddock get deployment paddock-master -o jsonpath="
	k.sh("kubectl -n paddock create token $(" + get + "{..serviceAccountName}) >token")
	return []string{
		"KUBERNETES_SERVICE_HOST=127.0.0.1", "KUBERNETES_SERVICE_PORT=" + k.port, "PADDOCK_KUBERNETES_CREDENTIALS=" + k.dir,
		"PADDOCK_KUBERNETES_NAMESPACE=" + k.sh(get+`'{..env[?(@.name=="PADDOCK_KUBERNETES_NAMESPACE")].value}'`),
	}
}
