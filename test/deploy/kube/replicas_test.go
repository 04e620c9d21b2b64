package kube

import (
	"context"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/test/deploy/render"
	"github.com/paddock-dev/paddock/test/service"
)

// outsideServers starts MariaDB, Redis and S3 beside the cluster, and returns Terraform's variables for them.
func (c *cluster) outsideServers() map[string]any {
	db := regexp.MustCompile(`^mysql://(\w+):(\w+)@tcp\((.+)\)/(\w+)$`).FindStringSubmatch(service.MariaDB(c.t))
	c.expose(db[3], 3306)
	s3 := service.S3(c.t)
	endpoint, err := url.Parse(s3.Endpoint)
	must(c.t, err)
	return map[string]any{
		"mysql": map[string]string{"host": outsideIP, "user": db[1], "password": db[2], "database": db[4]},
		"redis": map[string]string{"url": "redis://" + c.expose(service.Redis(c.t), 6379)},
		"s3":    map[string]string{"endpoint": "http://" + c.expose(endpoint.Host, 9000), "bucket": s3.Bucket, "access_key": s3.AccessKey, "secret_key": s3.SecretKey},
	}
}

// load creates sandboxes, writes a file in each, and reads it some rounds later, before the delete.
type load struct {
	*witness
	rounds atomic.Int64
	live   []string
	stop   context.CancelFunc
	done   chan struct{}
	err    error // valid once done is closed
}

func startLoad(w *witness, template string) *load {
	ctx, stop := context.WithCancel(w.t.Context())
	l := &load{witness: w, stop: stop, done: make(chan struct{})}
	w.t.Cleanup(func() { <-l.done })
	go func() {
		defer close(l.done)
		for l.err == nil && backoff.Sleep(ctx, time.Second) == nil {
			l.err = l.round(template)
			l.rounds.Add(1)
		}
	}()
	return l
}

func (l *load) round(template string) error {
	sandbox, err := l.create(template)
	if err != nil {
		return err
	}
	l.live = append(l.live, sandbox)
	if _, err := l.exec(sandbox, "echo "+sandbox+" >/root/file"); err != nil {
		return err
	}
	if len(l.live) > 2 {
		oldest := l.live[0]
		if text, err := l.exec(oldest, "cat /root/file"); text != oldest {
			return fmt.Errorf("sandbox %s lost its file: %q, %w", oldest, text, err)
		}
		l.live = l.live[1:]
		if err := l.retry("delete", func(ctx context.Context) error { return l.api.DeleteSandbox(ctx, oldest) }); err != nil {
			return err
		}
	}
	return l.unchanged()
}

// awaitRound returns when a whole round has passed since the call.
func (l *load) awaitRound() {
	l.t.Helper()
	for want := l.rounds.Load() + 2; l.rounds.Load() < want; {
		select {
		case <-l.done:
			l.t.Fatal(l.err)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// finish stops the load, and checks that the retries have not created further sandboxes.
func (l *load) finish(others ...string) {
	l.t.Helper()
	l.stop()
	<-l.done
	must(l.t, l.err)
	all, err := l.api.ListSandboxes(l.t.Context(), client.SandboxQuery{})
	must(l.t, err)
	var got []string
	for _, s := range all {
		if s.Status != client.SandboxTerminated && s.Status != client.SandboxTerminating {
			got = append(got, s.SandboxID)
		}
	}
	if want := slices.Sorted(slices.Values(slices.Concat(l.live, others, []string{l.id}))); !slices.Equal(slices.Sorted(slices.Values(got)), want) {
		l.t.Errorf("the sandboxes are %q, want %q", got, want)
	}
	l.step(fmt.Sprintf("%d rounds of load needed %d retries", l.rounds.Load(), l.retries.Load()))
}

const awaitWorkloads = `for workload in $(kubectl -n paddock get deployments,daemonsets,statefulsets -o name); do kubectl -n paddock rollout status $workload; done`

func TestReplicasUnderLoad(t *testing.T) {
	c := newCluster(t)
	variables := c.outsideServers()
	variables["secrets"] = render.Secrets()
	variables["settings"] = map[string]any{
		"templatecenter": map[string]any{"insecure_registries": []string{registry}},
		"cubelet":        map[string]any{"cpu_overcommit": 20},
		"controller":     map[string]any{"template": "git", "allowed_addresses": []string{outsideIP}, "memory_mib": 256, "volume_mib": 64},
	}
	variables["kubernetes"] = map[string]any{"image_registry": registry, "replicas": map[string]int{"master": 2, "templatecenter": 2, "cloud": 2}}
	repository := c.serveGit()
	c.write("/root/values.yaml", render.Terraform(t, variables).HelmValues)
	c.sh(guide(t, "Push the image") + `kubectl label node node paddock.dev/compute=true
helm install paddock dist/paddock-*.tgz -n paddock -f values.yaml -f git.yaml --set tests.image=$IMAGE --set cubelet.resources.limits.memory=4Gi --wait --timeout 10m`)
	c.step("installed")
	contains(t, c.sh(`helm test paddock -n paddock --logs`), "a sandbox runs commands")
	contains(t, c.sh(guide(t, "Connect", "Run a sandbox")), "-gvisor")
	c.step("helm test and the main job ran")

	p := c.connect("paddock", "paddock")
	p.checkMetrics(10)
	host, err := p.api.GetHost(t.Context(), "node")
	must(t, err)
	if host.HostIP != nodeIP || host.Capacity.MemBytes > 4<<30 {
		t.Errorf("the host has the address %s and %d bytes of memory, want the node's address and the pod's limit", host.HostIP, host.Capacity.MemBytes)
	}
	p.buildTemplate("git", strings.Replace(service.GitImage(t, c.registry), c.registry, registry, 1))
	workspace := p.startWorkspace(repository)
	paused := p.startWitness("first")
	_, err = p.api.PauseSandbox(t.Context(), client.PauseRequest{SandboxID: paused.id})
	must(t, err)
	l := startLoad(p.startWitness("first"), "first")
	l.awaitRound()

	// The upgrade changes the image's tag, so it replaces every pod.
	const pods = `kubectl -n paddock get pods -l paddock.dev/plane -o name`
	old := strings.Fields(c.sh(pods))
	c.sh(`skopeo copy oci-archive:$(ls dist/paddock-*-image-$(dpkg --print-architecture).tar) docker://$REGISTRY/paddock:next
helm upgrade paddock dist/paddock-*.tgz -n paddock --reuse-values --set image.tag=next --wait --timeout 10m
kubectl -n paddock wait --for=delete --timeout=10m ` + strings.Join(old, " "))
	l.awaitRound()
	c.step("upgraded")

	for _, pod := range strings.Fields(c.sh(pods)) {
		c.sh(`kubectl -n paddock delete ` + pod + "\n" + awaitWorkloads)
		l.awaitRound()
		c.step("replaced " + pod)
	}
	for _, role := range []string{"master", "cubelet"} {
		c.kill(role)
		l.awaitRound()
		c.step("killed a " + role)
	}
	l.finish(paused.id, workspace)

	l.check()
	_, err = p.api.ResumeSandbox(t.Context(), client.ResumeRequest{SandboxID: paused.id})
	must(t, err)
	paused.check()
	p.checkWorkspace()
	p.buildTemplate("later", strings.Replace(service.BusyboxImage(t, c.registry, "sleep"), c.registry, registry, 1))
	if zombies := c.sh(`grep -l '^State:.Z' /proc/[0-9]*/status 2>/dev/null || :`); len(strings.Fields(zombies)) > 3 { // a few are about to be reaped
		t.Errorf("zombies: %s", zombies)
	}
}

// kill ends one process of a role with SIGKILL, and waits until the kubelet has restarted it.
func (c *cluster) kill(role string) {
	c.t.Helper()
	c.sh(`pid=$(pgrep -o -x -f 'paddock ` + role + `'); kill -KILL $pid
until kubectl -n paddock get pods -l app.kubernetes.io/component=` + role + ` -o jsonpath='{.items[*].status.containerStatuses[0].lastState.terminated.exitCode}' | grep -q 137; do sleep 1; done
kubectl -n paddock wait --for=condition=Ready pod -l app.kubernetes.io/component=` + role + ` --timeout=10m`)
}
