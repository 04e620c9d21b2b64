package combined

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

const (
	template  = "box"
	hostSlots = 2
	gpuModel  = "NVIDIA H100 PCIe"

	// A sandbox has one or two units of CPU and memory. With two, it has more than one CPU, so a real host pins and unpins it while it runs.
	unitCPU, unitBytes      = 1000, 128 << 20
	layerBytes, volumeBytes = 64 << 20, 16 << 20
	quotaUnits              = 4
)

var (
	hostIDs = []string{"host0", "host1", "host2"}
	quota   = client.TenantQuota{Sandboxes: 5, CPUMillis: quotaUnits * unitCPU, MemoryBytes: quotaUnits * unitBytes, DiskBytes: 640 << 20}
)

// world is an installation and its model. Only the test's goroutine uses it.
type world struct {
	*cluster.Cluster
	model
	t        *testing.T
	ctx      context.Context
	rng      *rand.Rand
	patience time.Duration
	hosts    hosts
	image    string
	hostDir  string // that sandboxes may mount
	operator *client.Client
	coverage *coverage
	events   eventLog
	store    *gatedStore // nil with real hosts
	landlord *tenant     // owns the sandboxes that crowd the disks

	tenant  *tenant  // who acts in this step
	inUse   []string // the objects of this step, which are never removed to make room
	history []entry
	steps   int
	serial  int
	commits int

	slow     []operation // of which a round has only a few
	slowLeft []operation // those that have not had their turn
	crowd    []blocker   // one for each host while the disks are crowded

	draining  bool
	cordoned  string
	helping   bool // helpMoves is running
	crashNext bool // the master is killed during the next call that is safe to repeat
	rewound   bool // until the recovery
	crashed   bool // in this step
	storeHung bool // for longer than the master waits, in some step
	uploads   bool // the master makes copies unasked

	quarantined [][2]string // the host and ID of each item that a recovery has quarantined
}

type entry struct {
	step int
	text string
}

func newWorld(t *testing.T, newHosts func(*world) hosts, env ...string) *world {
	w := &world{t: t, ctx: t.Context(), rng: rand.New(rand.NewPCG(tier.Seed(t), 0)), patience: cluster.Patience, hostDir: t.TempDir()}
	if seconds, err := strconv.Atoi(os.Getenv("TEST_PATIENCE")); err == nil {
		w.patience = time.Duration(seconds) * time.Second
	}
	registry, master := service.Registry(t), service.FreeAddr(t)
	w.Cluster = cluster.Prepare(t, cluster.Options{Dir: networktest.TempDir(t, append(hostIDs, "data")...), Env: []string{
		"PADDOCK_MASTER_LISTEN=" + master, "PADDOCK_HOST_TOKEN=" + hostToken, "PADDOCK_TENANT_REGISTRIES=" + registry,
		"PADDOCK_SWEEP_INTERVAL=250ms", "PADDOCK_DURABLE_STATE=off",
		// No limit of the servers may end a wait before the test's does.
		"PADDOCK_HOST_STALE_AFTER=5m", "PADDOCK_START_TIMEOUT=4m", "PADDOCK_CREATE_TIMEOUT=5m", "PADDOCK_TRANSITION_TIMEOUT=5m",
	}})
	w.Setenv(env...)
	t.Cleanup(w.report)
	w.coverage = newCoverage(t)
	w.operator = w.newClient(w.APIKey)
	w.hosts = newHosts(w)
	for _, role := range []string{"master", "templatecenter", "proxy"} {
		w.WaitStarted(w.Spawn(role, role))
	}
	for _, id := range hostIDs {
		w.startHost(id)
	}
	w.image = service.BusyboxImage(t, registry, "cat", "head", "httpd", "sleep", "sync", "tee", "true")
	w.AddTemplate(template, w.image, "--writable-layer-size", "64Mi")
	w.check(errOf(w.operator.ShareTemplate(w.ctx, template, true)))
	for _, name := range []string{"red", "blue", "landlord"} {
		grants := &client.TenantGrants{Sandboxes: true, Hosts: true, HostMounts: true, Capabilities: true, PrivateNetworks: true, GPUs: true}
		w.check(errOf(w.operator.CreateTenant(w.ctx, client.TenantCreateRequest{Name: name, Grants: grants, Quota: quota})))
		key, err := w.operator.CreateKey(w.ctx, client.KeyCreateRequest{Tenant: name})
		w.check(err)
		w.tenants = append(w.tenants, &tenant{name: name, Client: w.newClient(key.Secret)})
	}
	w.tenants, w.landlord = w.tenants[:2], w.tenants[2]
	w.followEvents()
	return w
}

func (w *world) masterURL() string { return "http://" + w.Getenv("PADDOCK_MASTER_LISTEN") }

func (w *world) newClient(key string) *client.Client {
	return client.New(w.masterURL(), key, client.WithRetryTime(0), client.WithRequestHook(w.coverage.recordRequest))
}

func (w *world) step(o operation) {
	w.steps++
	w.tenant, w.inUse, w.crashed = oneOf(w, w.tenants...), nil, false
	w.logf("== %s: %s", w.tenant.name, o.name)
	o.run(w)
	w.compare()
}

func (w *world) logf(format string, args ...any) {
	e := entry{w.steps, fmt.Sprintf(format, args...)}
	if n := len(w.history); n > 0 && w.history[n-1] == e {
		return
	}
	if w.history = append(w.history, e); testkit.Verbose() {
		fmt.Fprintln(w.t.Output(), time.Now().Format("15:04:05.000"), e.step, e.text)
	}
}

func (w *world) failf(format string, args ...any) {
	w.t.Helper()
	w.logf("FAILED: "+format, args...)
	w.t.Fatalf(format, args...)
}

func (w *world) check(err error) {
	w.t.Helper()
	if err != nil {
		w.failf("%v", err)
	}
}

// report prints the last step, and the history of its objects and of those that the failure names.
func (w *world) report() {
	if !w.t.Failed() || len(w.history) == 0 {
		return
	}
	subjects := append(w.inUse, "operator:")
	for id := range w.events.sandboxes {
		if strings.Contains(w.history[len(w.history)-1].text, id) {
			subjects = append(subjects, id)
		}
	}
	var text strings.Builder
	for _, e := range w.history {
		if e.step == w.steps || slices.ContainsFunc(subjects, func(id string) bool { return strings.Contains(e.text, id) }) {
			fmt.Fprintf(&text, "%4d %s\n", e.step, e.text)
		}
	}
	w.t.Logf("TEST_SEED=%d failed at step %d, after this history:\n%s", tier.Seed(w.t), w.steps, &text)
}

// await polls until try succeeds.
func (w *world) await(what string, try func() error) {
	w.t.Helper()
	delays := backoff.New(10*time.Millisecond, 100*time.Millisecond)
	for deadline := time.Now().Add(w.patience); ; time.Sleep(delays.Next()) {
		err := try()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			w.failf("timed out waiting for %s: %v", what, err)
		}
	}
}

// unique returns a new name or file content.
func (w *world) unique(prefix string) string {
	w.serial++
	return fmt.Sprintf("%s-%06d", prefix, w.serial)
}

func (w *world) oneIn(n int) bool { return w.rng.IntN(n) == 0 }

func oneOf[T any](w *world, values ...T) T { return values[w.rng.IntN(len(values))] }

func errOf[T any](_ T, err error) error { return err }

// unless returns an error if ok is false.
func unless(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}

func filter[T any](list []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(v T) bool { return !keep(v) })
}

func without[T comparable](list []T, gone T) []T {
	return filter(list, func(v T) bool { return v != gone })
}
