// Package gpu_test tests sandboxes with GPUs from end to end. It uses a fake device, unless TEST_GPU_IMAGE names a local
// image for this machine's real card, as `make test-gpu` does.
package gpu_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/fakegpu"
	"github.com/paddock-dev/paddock/test/gpurig"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

const model = "NVIDIA H100 80GB HBM3"

var realImage = os.Getenv("TEST_GPU_IMAGE")

func init() {
	tier.IntegrationPackage()
	networktest.IsolateProcess()
	if realImage == "" {
		fakegpu.Load()
	}
}

type rig struct {
	gpurig.Rig
	t *testing.T
}

// start returns a host with one fake card, or with the real ones.
func start(t *testing.T) rig {
	t.Helper()
	if realImage != "" {
		return rig{gpurig.Start(t, realImage, os.Getenv("TEST_GPU_DATA")), t}
	}
	return startFake(t, fakegpu.Card{Model: model})
}

func startFake(t *testing.T, cards ...fakegpu.Card) rig {
	t.Helper()
	if realImage != "" {
		t.Skip("this test needs the fake device")
	}
	spec := fakegpu.Install(t, fakegpu.Driver, true, cards...)
	c := cluster.Start(t, cluster.Options{Env: []string{gpurig.BothDrivers, "PADDOCK_GPU_SPEC=" + spec}})
	image := service.BusyboxImage(t, c.Registry, "cat", "ls", "sleep", "touch", "rm", "mknod", "nc", "readlink")
	c.AddTemplate(gpurig.Template, image, "--memory", "128Mi", "--writable-layer-size", "64Mi")
	return rig{gpurig.Rig{Cluster: c, TB: t}, t}
}

// allCards returns the flag that asks for every card of the host, so that two such sandboxes must take turns.
func (r rig) allCards() string {
	r.t.Helper()
	hosts, err := r.Master.ListHosts(r.t.Context())
	r.Check(err)
	if hosts[0].Allocatable.GPUs == 0 {
		r.t.Fatalf("the host offers no GPU:\n%s", r.Try("doctor").Stdout)
	}
	return fmt.Sprint("--gpu=", hosts[0].Allocatable.GPUs)
}

// use returns a script that prints "intact" if the sandbox can use a card. With hold, it first creates the file
// holding, and keeps the device open until SIGTERM.
func use(hold bool) string {
	const open = "exec 3</dev/nvidiactl 4</dev/nvidia-uvm 5</dev/nvidia0\n"
	switch {
	case realImage != "" && hold:
		return gpurig.With("context.py", "exec python3 context.py hold")
	case realImage != "":
		return gpurig.With("context.py", "python3 context.py")
	case hold:
		return open + "trap 'echo intact; exit' TERM; touch holding; sleep 3600 3<&- 4<&- 5<&- & wait"
	}
	return open + "echo intact"
}

func (r rig) mustCompute(id string) {
	r.t.Helper()
	if out := r.Run(id, use(false)); out != "intact\n" {
		r.t.Fatalf("a program on the card of %s printed %q", id, out)
	}
}

// hold starts a process that keeps the device open without any call. The result ends it, and checks that it was unharmed.
func (r rig) hold(id string) (release func()) {
	r.t.Helper()
	_, err := r.Script(id, "cat >hold.sh; rm -f holding; sh -e hold.sh >held 2>&1 </dev/null & echo $! >holder\n"+
		"until [ -e holding ]; do kill -0 $! || { cat held; exit 1; }; sleep 0.1; done", []byte(use(true)))
	r.Check(err)
	return func() {
		r.t.Helper()
		out := r.Run(id, "pid=$(cat holder); kill $pid; while kill -0 $pid 2>/dev/null; do sleep 0.1; done; cat held")
		if out != "intact\n" {
			r.t.Fatalf("the process that held the card printed %q", out)
		}
	}
}

// refused runs a command of the CLI that must fail with a code and a text.
func (r rig) refused(code *fault.Code, text string, args ...string) {
	r.t.Helper()
	if result := r.Try(args...); result.Code == 0 || !strings.Contains(result.Stderr, code.Name) || !strings.Contains(result.Stderr, text) {
		r.t.Errorf("paddock %q: exit %d, want %s and %q:\n%s", args, result.Code, code.Name, text, result.Stderr)
	}
}
