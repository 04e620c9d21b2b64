package admincmd

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/microvm"
)

func expectFindings(t *testing.T, pattern string, list ...finding) {
	t.Helper()
	var got strings.Builder
	for _, f := range list {
		fmt.Fprintf(&got, "%s %s | %s\n", f.status(), f.Detail, f.Remedy)
	}
	if !regexp.MustCompile("^" + pattern + ".*\n$").MatchString(got.String()) {
		t.Errorf("got:\n%swant: %s", &got, pattern)
	}
}

func TestRecommendedDriver(t *testing.T) {
	c, noKVM := config.Default().Cubelet, errors.New("no device")
	expectFindings(t, `ok runsc: .*no device`, recommendDriver(c, noKVM))
	expectFindings(t, `note microvm: .*the default is runsc \| install the package paddock-microvm`, recommendDriver(c, nil))
	c.Drivers = []string{"microvm"}
	expectFindings(t, `ok microvm: `, recommendDriver(c, nil))
	expectFindings(t, `note runsc: .*\| add runsc`, recommendDriver(c, noKVM))
}

func TestEmulationAndAnOlderQEMUAreNoted(t *testing.T) {
	for pattern, h := range map[string]microvm.Host{
		`ok .*QEMU 10.0.2.*\nok KVM`:                         {Version: "10.0.2", Complete: true, Accel: "kvm"},
		`ok .*\nnote QEMU 7.2.0 .*pause, snapshot.*\nok KVM`: {Version: "7.2.0", Accel: "kvm"},
		`ok .*\nnote .*emulation.*accel is tcg \| set`:       {Complete: true, Accel: "tcg"},
	} {
		expectFindings(t, pattern, describeMicroVM(config.MicroVM{}, h)...)
	}
}

func TestQEMUNeverJoinsRootsGroup(t *testing.T) {
	for device, want := range map[[2]uint32]bool{{0o660, 36}: true, {0o666, 0}: true, {0o660, 0}: false, {0o640, 36}: false} {
		if got := openToQEMU(device[0], device[1]); got != want {
			t.Errorf("mode %o, group %d: got %t", device[0], device[1], got)
		}
	}
}
