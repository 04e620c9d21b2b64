package cubelet_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/guestclient"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runtime/runtimetest"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/machine"
	"github.com/paddock-dev/paddock/test/tier"
)

// size is a sandbox's size, with memory in MiB.
type size struct{ milliCPU, mem, shm int64 }

func (s size) apply(r *hostpb.CreateSandboxRequest) *hostpb.CreateSandboxRequest {
	r.Resources.MilliCpu, r.Resources.MemBytes, r.ShmBytes, r.Generation = s.milliCPU, s.mem<<20, s.shm<<20, 1
	return r
}

// mustSeeSize checks the CPUs and memory that programs in a runsc sandbox see, and which cores run them.
func (f *fixture) mustSeeSize(what, id string, s size) {
	f.t.Helper()
	cpus, online := min(int(s.milliCPU+999)/1000, runtime.NumCPU()), "0"
	if cpus > 1 {
		online = fmt.Sprint("0-", cpus-1)
	}
	want := fmt.Sprintf("meminfo=%d shm=%d sysinfo=%[1]d affinity=%[3]d cpuinfo=%[3]d stat=%[3]d online=%s present=%d cgroup=[%d %d 100000 %[4]s]\n",
		s.mem, s.shm, cpus, online, min(max(2, cpus), runtime.NumCPU()), s.mem<<20, s.milliCPU*100)
	if got := f.exec(id, "probe", "size"); got.out != want {
		f.t.Errorf("%s sandbox: %+v, want %s", what, got, want)
	}
	if got := f.exec(id, "probe", "cat", "/proc/sys/kernel/hostname"); got.out != id+"\n" {
		f.t.Errorf("%s sandbox %s has the hostname %+v", what, id, got)
	}
	if got := f.guestCPUs(id); got != cpus {
		f.t.Errorf("the guest of %s sandbox reports %d CPUs, want %d", what, got, cpus)
	}
	if s.milliCPU <= 1000 {
		f.mustUseCores(what, id, 1)
	} else {
		f.awaitCores(what, id, 2, runtime.NumCPU())
	}
}

func (f *fixture) guestCPUs(id string) int {
	f.t.Helper()
	s, err := f.get(id)
	check(f.t, err)
	r, err := http.NewRequestWithContext(f.ctx(), http.MethodGet, fmt.Sprintf("http://%s:%d/metrics", s.GetIp(), guestclient.GuestPort), nil)
	check(f.t, err)
	r.Close = true // a later sandbox may have the same address
	response, err := http.DefaultClient.Do(r)
	check(f.t, err)
	defer response.Body.Close()
	var usage struct {
		CPUs int `json:"cpu_count"`
	}
	check(f.t, json.NewDecoder(response.Body).Decode(&usage))
	return usage.CPUs
}

var mediumSize = size{2000, 192, 100}

// mustSeeSizeOnRunsc checks a cold, a warm and a cloned sandbox. It returns a sandbox of mediumSize and a
// snapshot of it.
func (f *fixture) mustSeeSizeOnRunsc() (id, snapshot string) {
	small := size{500, 96, 8}
	cold := f.create(small.apply(request())).GetSandboxId()
	f.mustRunOutOfMemory(cold, "killed", "hog", "touch", "512")
	f.mustSeeSize("a cold", cold, small)
	f.delete(cold)

	f.awaitWarm(1)
	warm := f.create(mediumSize.apply(request()))
	id = warm.GetSandboxId()
	if !wasWarm(warm) {
		f.t.Error("the warm sandbox was not used")
	}
	f.mustSeeSize("a warm", id, mediumSize)

	snapshot = f.snapshot(id, true).GetSnapshotId()
	f.mustSeeSizeInClone(snapshot, size{2500, 320, 200})
	return id, snapshot
}

func (f *fixture) mustSeeSizeInClone(snapshot string, s size) {
	clone := s.apply(request())
	clone.SnapshotId = snapshot
	f.mustSeeSize("a cloned", f.create(clone).GetSandboxId(), s)
	f.delete(clone.GetSandboxId())
}

func TestASandboxSeesItsOwnSize(t *testing.T) {
	t.Parallel()
	f := newFixture(t).withWarmPool(1).open().withImage()
	id, snapshot := f.mustSeeSizeOnRunsc()
	check(t, f.rollback(id, snapshot, 2))
	f.mustSeeSize("a restored", id, mediumSize)
	f.mustSeeSizeInClone(snapshot, size{1000, 192, 16})
	f.dropSnapshot(snapshot)
}

func (f *fixture) mustSeeSizeOnOCI() {
	for i, s := range []size{{1500, 160, 8}, {500, 192, 100}} {
		if i > 0 {
			f.awaitWarm(1)
		}
		created := f.create(s.apply(requestOn(host.DriverOCI)))
		id := created.GetSandboxId()
		if got := f.exec(id, "probe", "size"); wasWarm(created) != (i > 0) || !strings.HasPrefix(got.out, fmt.Sprintf("meminfo=%d shm=%d ", s.mem, s.shm)) {
			f.t.Errorf("size %v, warm %t: %+v", s, wasWarm(created), got)
		}
		var limits string
		for _, file := range []string{"memory.max", "cpu.max", "memory/memory.limit_in_bytes", "cpu/cpu.cfs_quota_us"} { // v2, v1
			limits += f.exec(id, "probe", "cat", "/sys/fs/cgroup/"+file).out
		}
		if !strings.HasPrefix(limits, fmt.Sprintf("%d\n%d", s.mem<<20, s.milliCPU*100)) {
			f.t.Errorf("size %v: the cgroup files hold %q", s, limits)
		}
		f.delete(id)
	}
}

func TestOCIShowsItsSize(t *testing.T) {
	t.Parallel()
	newFixture(t).withWarmPool(1).open().withImage().mustSeeSizeOnOCI()
}

func TestLimitsOnFourCPUsAndCgroupV2(t *testing.T) {
	tier.Long(t)
	const image = "/image.ext4"
	if !machine.Emulated(t, machine.Options{
		CPUs: 4, MemoryMiB: 3072, Programs: []string{"runsc", "runc", "nft", "ip", "mke2fs"},
		Prepare: func(root string) {
			makeTemplate(t)
			check(t, os.WriteFile(filepath.Join(root, image), template.bytes, 0o600))
		},
	}) {
		return
	}
	if runtime.NumCPU() != 4 {
		t.Fatalf("the machine has %d CPUs", runtime.NumCPU())
	}
	b, err := os.ReadFile(image)
	check(t, err)
	template.once.Do(func() { template.bytes, template.sum = b, sumOf(b) })
	runtimetest.StepTimeout = 5 * time.Minute
	f := newFixture(t).withWarmPool(1)
	f.open().withImage().mustSeeSizeOnOCI()
	f.drainWarmPool()
	_, snapshot := f.withImage().mustSeeSizeOnRunsc()
	f.dropSnapshot(snapshot)
}

// mustRunOutOfMemory runs the probe and expects an OOM report. signal is empty if the probe itself should
// survive.
func (f *fixture) mustRunOutOfMemory(id, signal string, args ...string) result {
	f.t.Helper()
	got := f.exec(id, append([]string{"probe"}, args...)...)
	if got.signal != signal || !strings.HasPrefix(got.reason, "oom: ") {
		f.t.Errorf("%v: %+v", args, got)
	}
	return got
}

func TestRunningOutOfMemoryKillsProcessesOnly(t *testing.T) {
	t.Parallel()
	f, r := newFixture(t).open().withImage(), size{2000, 128, 1024}.apply(counterRequest())
	r.WritableBytes, r.Resources.DiskBytes = 512<<20, 512<<20
	id := f.create(r).GetSandboxId()
	for _, args := range [][]string{{"fill", "/root/big", "256"}, {"hog", "read", "64"}} {
		if got := f.exec(id, append([]string{"probe"}, args...)...); got.code != 0 || got.reason != "" {
			t.Errorf("%v, which fits: %+v", args, got)
		}
	}
	for _, how := range []string{"touch", "populate", "shared", "read", "random"} {
		f.mustRunOutOfMemory(id, "killed", "hog", how, "1024")
	}
	for _, how := range []string{"vmread", "vmwrite", "aio", "mincore"} {
		f.mustRunOutOfMemory(id, "killed", "commit", how)
	}
	if got := f.mustRunOutOfMemory(id, "", "pool", "8", "40"); got.code != 0 {
		t.Errorf("the parent of the workers: %+v", got)
	}
	if got := f.mustRunOutOfMemory(id, "", "fill", "/dev/shm/big", "1000"); !strings.Contains(got.out, "ENOSPC") {
		t.Errorf("filling /dev/shm: %+v", got)
	}
	if got := f.exec(id, "probe", "link", "/", "/dev/shm/big"); got.signal != "" {
		t.Errorf("removing the file that fills the memory: %+v", got)
	}
	if got := f.exec(id, "probe", "hog", "touch", "64"); got.code != 0 || got.reason != "" {
		t.Errorf("after the memory was freed: %+v", got)
	}
	f.awaitCounterAbove(id, f.readCounter(id)) // the small start command was never chosen
	if n := f.stats(id).GetOomKills(); n < 10 {
		t.Errorf("the metrics count %d OOM kills", n)
	}
	if log, err := os.ReadFile(f.path("sandboxes", id, "log")); !strings.Contains(string(log), `oom: killed process`) {
		t.Errorf("the log: %q, %v", log, err)
	}
}

// A runsc that does not enforce limits gets no headroom: the cgroup is the only limit.
func TestStockRunscExitsAtMemoryLimit(t *testing.T) {
	// Not parallel: a concurrent fork would keep the new script open for writing.
	f := newFixture(t)
	stock := filepath.Join(t.TempDir(), "runsc")
	script := fmt.Sprintf("#!/bin/sh\n[ \"$1\" != --version ] || exec echo runsc version release-20260901.0\nexec %q \"$@\"\n", runtimetest.Runsc(t))
	check(t, os.WriteFile(stock, []byte(script), 0o700))
	f.cfg.Cubelet.Runsc = stock
	id := f.open().withImage().create(request()).GetSandboxId()
	if got := f.exec(id, "probe", "size"); got.code != 0 || strings.HasPrefix(got.out, "meminfo=256 ") {
		t.Errorf("the runtime was given limits: %+v", got)
	}
	if end := f.execDuringHostOOM(id); !strings.HasPrefix(end.GetError(), "oom: ") {
		t.Errorf("an exec during a kill by the host: %v", end)
	}
	if _, err := f.run(&hostpb.ExecStart{SandboxId: id, Command: []string{"probe", "allocate", "1024"}}, nil); err == nil {
		t.Error("1024 MiB of 256 were allocated")
	}
	f.awaitExit(id, "oom")
	f.mustHaveReleased(id)
}

// execDuringHostOOM has the host kill a process in the sandbox's cgroup while an exec runs.
func (f *fixture) execDuringHostOOM(id string) *hostpb.ExecExited {
	stream, err := f.host.Exec(f.ctx())
	check(f.t, err)
	start := &hostpb.ExecStart{SandboxId: id, Command: []string{"probe", "copy"}, Stdin: true}
	check(f.t, stream.Send(&hostpb.ExecRequest{Message: &hostpb.ExecRequest_Start{Start: start}}))
	_, err = stream.Recv()
	check(f.t, err)
	if f.cube.Group(id).Command(f.ctx(), "dd", "if=/dev/zero", "of=/dev/null", "bs=1G", "count=1").Run() == nil {
		f.t.Fatal("a GiB fits in the cgroup")
	}
	check(f.t, stream.Send(&hostpb.ExecRequest{Message: &hostpb.ExecRequest_CloseStdin{CloseStdin: true}}))
	last, err := stream.Recv()
	check(f.t, err)
	return last.GetExited()
}

func TestARefusedFileIsNoKill(t *testing.T) {
	t.Parallel()
	f, r := newFixture(t).open().withImage(), size{1000, 256, 2048}.apply(request())
	r.Command, r.Probe = []string{"probe", "reserve", "/dev/shm/x", "8080"}, tcp(newProbe(time.Minute), 8080)
	r.Probe.InitialDelayMs = 600 // the memory is checked meanwhile
	id := f.create(r).GetSandboxId()
	if got := f.exec(id, "probe", "reserve", "/dev/shm/y", "0"); got.code != 0 || got.reason != "" {
		t.Errorf("a file larger than the memory: %+v", got)
	}
}

func TestForksAreRefusedOnlyNearTheLimit(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	id := f.create(size{2000, 128, 8}.apply(counterRequest())).GetSandboxId()
	var created int
	got := f.exec(id, "probe", "idlers", "1000")
	if _, err := fmt.Sscanf(got.out, "made %d", &created); err != nil || created < 200 || created == 1000 || !strings.HasPrefix(got.reason, "pids: ") {
		t.Errorf("forking until it fails: %+v", got)
	}
	f.delayNextControlReply(id, time.Second) // which must not make the refusal look recent
	if got := f.exec(id, "probe", "idlers", "2"); got.out != "made 2\n" || got.reason != "" {
		t.Errorf("a new command that forks twice: %+v", got)
	}
	f.awaitCounterAbove(id, f.readCounter(id))
}

// delayNextControlReply holds back the next reply on the control socket of a gVisor sandbox.
func (f *fixture) delayNextControlReply(id string, delay time.Duration) {
	socket := filepath.Join(cubelet.RunDir(f.cfg.DataDir), "runsc", "runsc-"+id+".sock")
	check(f.t, os.Rename(socket, socket+".real"))
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket})
	check(f.t, err)
	listener.SetUnlinkOnClose(false)
	f.t.Cleanup(func() { check(f.t, listener.Close()) })
	go func() {
		caller, err := listener.Accept()
		if err != nil {
			f.t.Errorf("no call on the control socket: %v", err)
			return
		}
		defer caller.Close()
		restoreErr := os.Rename(socket+".real", socket)
		sandbox, err := net.Dial("unix", socket)
		if err = errors.Join(restoreErr, err); err != nil {
			f.t.Error(err)
			return
		}
		defer sandbox.Close()
		go func() { _, _ = io.Copy(sandbox, caller) }() // ends with an error when the connections close
		var reply json.RawMessage
		if err := json.NewDecoder(sandbox).Decode(&reply); err != nil {
			f.t.Error(err)
		}
		time.Sleep(delay) // the injected fault, not a wait for an event
		if _, err := caller.Write(reply); err != nil {
			f.t.Error(err)
		}
	}()
}

// Saving and loading many files takes several times the memory that they use.
func TestManyFilesSurviveSavingAndLoading(t *testing.T) {
	tier.Slice(t) // with far fewer files, the save fits even if the limit is not raised
	t.Parallel()
	f, r := newFixture(t), size{2000, 128, 8}.apply(counterRequest())
	f.cfg.Cubelet.OnStop = "keep"
	restart := sync.OnceFunc(func() {
		f.stop()
		f.cfg.Cubelet.OnStop = "kill"
		f.open()
	})
	defer restart()
	id := f.open().withImage().create(r).GetSandboxId()
	limit := f.cube.Group(id).MemoryLimit()
	mustBeIntact := func(when string) {
		t.Helper()
		if got := f.cube.Group(id).MemoryLimit(); got != limit {
			t.Errorf("%s the cgroup allows %d bytes, want %d", when, got, limit)
		}
		if got := f.exec(id, "probe", "cat", "/root/many/29999"); got.code != 0 || got.reason != "" {
			t.Errorf("%s: %+v", when, got)
		}
		f.awaitCounterAbove(id, f.readCounter(id))
	}
	if got := f.exec(id, "probe", "inodes", "/root/many", "30000"); got.out != "made 30000\n" {
		t.Fatalf("%+v", got)
	}
	var raised int64
	group := f.cube.Group(id)
	f.cube.ObserveSave(id, func(string) { raised = group.MemoryLimit() })
	snapshot := f.snapshot(id, true).GetSnapshotId()
	mustBeIntact("after a snapshot")
	check(t, f.rollback(id, snapshot, 2))
	mustBeIntact("after a rollback")
	f.dropSnapshot(snapshot)

	// Leave the limit raised, as a cubelet that crashed during a save would.
	check(t, f.cube.Group(id).LimitMemory(raised))
	restart()
	mustBeIntact("after a restart")
}

func TestResumeFromFiles(t *testing.T) {
	t.Parallel()
	f, r := newFixture(t).open().withImage(), counterRequest()
	id := f.create(r).GetSandboxId()
	check(t, f.write(id, "/root/work", []byte("saved")))
	f.awaitCounterAbove(id, 0)
	check(t, f.write(id, "/root/count", []byte("0"))) // replaces the file that this start command has open
	if n := f.readCounter(id); n != 0 {
		t.Fatalf("the new file counts %d", n)
	}
	check(t, f.pause(id, 2, true))
	dir := f.path("sandboxes", id, "kept-2")
	b, err := os.ReadFile(filepath.Join(dir, "kept.json"))
	check(t, err)
	var saved struct {
		Runtime string `json:"runtime_version"`
	}
	if check(t, json.Unmarshal(b, &saved)); !strings.HasPrefix(saved.Runtime, "paddock-v") {
		t.Errorf("the saved state names no runtime: %s", b)
	}

	image := filepath.Join(dir, "memory", "checkpoint.img")
	check(t, os.Truncate(image, 4096))
	err = f.resume(id, 3)
	if !errors.Is(err, fault.ResumeFailed) || !strings.Contains(fault.Of(err).Remedy, "resume --files-only") {
		t.Fatalf("resume of a damaged image: %v", err)
	}
	if _, err := os.Stat(image); err != nil || f.state(id) != isPaused {
		t.Fatalf("after the failed resume it is %v: %v", f.state(id), err)
	}

	_, err = f.host.ResumeSandbox(f.ctx(), &hostpb.ResumeSandboxRequest{SandboxId: id, Generation: 4, FilesOnly: true})
	check(t, err)
	if got, err := f.read(id, "/root/work"); string(got) != "saved" {
		t.Errorf("the file: %q, %v", got, err)
	}
	f.awaitCounterAbove(id, 0) // the start command runs again
}
