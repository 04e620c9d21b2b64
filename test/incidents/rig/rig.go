// Package rig causes each kind of incident for real, for the tests of the list and of the harnesses that read it.
package rig

import (
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/test/cluster"
	egress "github.com/paddock-dev/paddock/test/egress/rig"
	"github.com/paddock-dev/paddock/test/hostdisk"
	"github.com/paddock-dev/paddock/test/testkit"
)

// Mirror is the name of the server outside. It answers /busy with status 503, and never ends /endless.
const Mirror = "mirror." + egress.Domain

// World surrounds a cluster whose hosts have disks of their own, and reach the Internet through a proxy.
type World struct {
	// Cluster is set by the caller, who starts it with Env and Dir.
	Cluster  *cluster.Cluster
	Env      []string
	Dir      string
	Internet *egress.Internet

	hosts []string // their data directories in Dir
	proxy *upstream
}

// New prepares a world whose hosts have sparse disks of the given size. Without the names of replicas, it has one host.
func New(tb testing.TB, diskSize string, replicas ...string) *World {
	w := &World{Internet: egress.NewInternet(tb), proxy: newUpstream(tb), hosts: replicas, Dir: networktest.TempDir(tb, append(replicas, "data")...)}
	if len(replicas) == 0 {
		w.hosts = []string{"data"}
	}
	w.Env = append(w.Internet.Env, "PADDOCK_EGRESS_UPSTREAM_PROXY=http://"+w.proxy.address)
	w.Internet.Serve(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/busy":
			out.WriteHeader(http.StatusServiceUnavailable)
		case "/endless":
			_, _ = io.WriteString(out, "the beginning\n") // The client may have left.
			_ = http.NewResponseController(out).Flush()
			<-r.Context().Done()
		}
	}))
	const script = `mkdir -p "$0"; truncate -s "$1" "$2"; mke2fs -q -t ext4 -m0 -E lazy_itable_init=1,lazy_journal_init=1 "$2"
mount -o loop,noinit_itable "$2" "$0"; chmod 700 "$0" "$0/.."`
	for _, host := range w.hosts {
		if out, err := exec.CommandContext(tb.Context(), "sh", "-ec", script, w.disk(host), diskSize, w.Dir+"/disk-"+host).CombinedOutput(); err != nil {
			tb.Fatalf("%v: %s", err, out)
		}
		tb.Cleanup(func() { testkit.Must(tb, unix.Unmount(w.disk(host), unix.MNT_DETACH)) })
	}
	return w
}

func (w *World) disk(host string) string { return filepath.Join(w.Dir, host, "cubelet") }

// Downloads is how a sandbox must use a recording for an injection.
type Downloads string

// A sandbox replays either a task that the recording has, or one that it lacks.
const (
	Record        Downloads = "record"
	Replay        Downloads = "replay"
	ReplayUnknown Downloads = "replay-unknown"
)

// Injection causes one kind of incident.
type Injection struct {
	Kind string // empty if nothing that happens is an incident
	// Work is a shell command that fails because of the incident. It needs curl, and a sandbox of at most 3 GiB.
	Work      string
	Downloads Downloads
	// Fatal says that the incident ends the sandbox.
	Fatal bool
	// Inject, unless it is nil, runs before Work, while the sandboxes exist.
	Inject func(tb testing.TB, w *World, ids []string) (undo func())
}

// Download fetches a file that exists.
const Download = "curl -fsS https://" + Mirror + "/file"

// Injections has every kind of incident but a lost host, which ends the world.
var Injections = []Injection{
	{Kind: client.IncidentCrash, Work: "false", Fatal: true, Inject: crash},
	{Kind: client.IncidentHostDiskFull, Work: "head -c 20000000 /dev/urandom >/result", Inject: func(tb testing.TB, w *World, _ []string) func() {
		return w.FillDisk(tb, w.hosts[0])
	}},
	{Kind: client.IncidentEgressProxy, Work: "false", Downloads: Record, Inject: killEgressProxy},
	{Kind: client.IncidentResolver, Work: Download, Downloads: Record, Inject: func(_ testing.TB, w *World, _ []string) func() {
		w.Internet.NamesDown.Store(true)
		return func() { w.Internet.NamesDown.Store(false) }
	}},
	{Kind: client.IncidentUpstreamProxy, Work: Download, Downloads: Record, Inject: func(_ testing.TB, w *World, _ []string) func() {
		return w.StopUpstream()
	}},
	{Kind: client.IncidentMemoryLimit, Work: "dd if=/dev/zero of=/dev/null bs=4000M count=1 iflag=fullblock"},
	{Kind: client.IncidentDiskLimit, Work: "{ cat /dev/zero >/filler || { rm /filler; false; }; }"}, // It leaves no trace on the disk.
	{Kind: client.IncidentDownloadMissed, Work: Download + "-unknown", Downloads: Replay},
	{Kind: client.IncidentDownloadFailed, Work: Download, Downloads: ReplayUnknown},
}

// StopUpstream ends the company's proxy, until undo starts it again.
func (w *World) StopUpstream() (undo func()) {
	w.proxy.stop()
	return w.proxy.start
}

func crash(tb testing.TB, w *World, ids []string) func() {
	for _, id := range ids {
		w.Crash(tb, w.hosts[0], id)
	}
	return func() {}
}

// Crash kills the runtime of a sandbox.
func (w *World) Crash(tb testing.TB, host, id string) {
	_, e := hostdisk.Disk{TB: tb, Dir: w.disk(host)}.Sandbox(id)
	testkit.Must(tb, e.Kernel.Kill())
	testkit.Must(tb, e.Kernel.Wait(tb.Context()))
}

// FillDisk takes all space of a host, as another program would.
func (w *World) FillDisk(tb testing.TB, host string) (undo func()) {
	f, err := os.Create(filepath.Join(w.disk(host), "filler"))
	testkit.Must(tb, err)
	if err := unix.Fallocate(int(f.Fd()), 0, 0, 1<<40); !errors.Is(err, unix.ENOSPC) {
		tb.Fatalf("filling the disk: %v", err)
	}
	testkit.Must(tb, f.Close())
	return func() {
		testkit.Must(tb, os.Remove(f.Name()))
		testkit.Eventually(tb, "the host is ready again", func() bool {
			hosts, err := w.Cluster.Master.ListHosts(tb.Context())
			return err == nil && !slices.ContainsFunc(hosts, func(h client.Host) bool { return h.Health != "healthy" })
		})
	}
}

func killEgressProxy(tb testing.TB, w *World, _ []string) func() {
	out, err := exec.CommandContext(tb.Context(), "pgrep", "-P", strconv.Itoa(w.Cluster.Process("up").PID), "-xf", "paddock-egress").Output()
	testkit.Must(tb, err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(out)))
	testkit.Must(tb, err)
	testkit.Must(tb, unix.Kill(pid, unix.SIGKILL))
	return func() {}
}
