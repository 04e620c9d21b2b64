// Package dockerdiff_test compares `paddock docker` with Debian's Docker, through Docker's own CLI and Python library.
// `make test-all TESTS=test/dockerdiff` runs it.
package dockerdiff_test

import (
	"fmt"
	"os"
	"os/exec"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/dockerrig"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// pushImages skips the test outside its shard. Otherwise it starts a registry with the images "plain" and "configured".
func pushImages(t *testing.T) (registry string) {
	if os.Getenv("TEST_REAL") == "" {
		t.Skip("needs Docker: run make test-all TESTS=test/dockerdiff")
	}
	registry = service.Registry(t)
	dockerrig.PushBusybox(t, registry+"/plain:1", v1.Config{Cmd: []string{"echo", "the image's command"}})
	dockerrig.PushBusybox(t, registry+"/team/configured:latest", v1.Config{
		Entrypoint: []string{"env", "VIA=the entrypoint"}, Cmd: []string{"sh", "-c", "echo $VIA $A"},
		User: "ann", WorkingDir: "/home/ann", Env: []string{"PATH=/bin", "A=from the image"},
	})
	return registry
}

func servePaddock(t *testing.T, driver string) *dockerrig.Daemon {
	return dockerrig.Serve(t, cluster.Start(t, cluster.Options{Driver: driver}), "--memory=256Mi", "--disk=256Mi")
}

func run(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
}

// TestSameAsDocker makes the same random calls on both daemons. To repeat one sequence, set TEST_SEED to the seed that it
// has printed.
func TestSameAsDocker(t *testing.T) {
	registry := pushImages(t)
	engine, seed := dockerrig.Engine(t), tier.Seed(t)
	sequences := uint64(1)
	if tier.Full() {
		sequences = 6
	}
	for i, driver := range []string{"runsc", "oci"} {
		t.Run(driver, func(t *testing.T) {
			first := seed + uint64(i)*sequences
			run(t, engine.Python("compare.py", registry, engine.Host, servePaddock(t, driver).Host, fmt.Sprint(first), fmt.Sprint(sequences), driver))
		})
	}
}

// TestShortCommandsLoseNoByte checks the output and the status of many commands. Docker's Python library drops
// output that arrives together with the response's header, so fast commands are the most likely to lose some.
func TestShortCommandsLoseNoByte(t *testing.T) {
	registry := pushImages(t)
	commands := "1000"
	if tier.Full() {
		commands = "10000"
	}
	run(t, servePaddock(t, "runsc").Python("short_commands.py", registry+"/plain:1", fmt.Sprint(tier.Seed(t)), commands))
}
