package hostpolicy_test

import (
	"errors"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/hostpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

func TestOneDriversCapabilitiesApplyToNoOtherDriver(t *testing.T) {
	cfg := config.Cubelet{CapabilitiesAllowed: []string{"CAP_NET_RAW"}, RunscCapabilities: []string{"CAP_SYS_ADMIN"}, MicroVMCapabilities: []string{"CAP_BPF"}}
	for _, driver := range []string{"runsc", "oci", "microvm"} {
		for name, allowed := range map[string]bool{"CAP_NET_RAW": true, "CAP_SYS_ADMIN": driver == "runsc", "CAP_BPF": driver == "microvm", "CAP_NET_ADMIN": false} {
			_, err := hostpolicy.ParsePrivileges(cfg, driver, &hostpb.Privileges{SetCapabilities: true, Capabilities: []string{"CAP_CHOWN", name}})
			if allowed && err != nil || !allowed && !errors.Is(err, fault.CapabilityDenied) {
				t.Errorf("%s under %s: %v", name, driver, err)
			}
		}
	}
}
