package create

import (
	"errors"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

func TestARecordingInAMicroVMNeedsTheGrantForDrivers(t *testing.T) {
	t.Parallel()
	var p plan
	var f host.Record
	p.spec.Downloads = &hostpb.Downloads{Task: "task"}
	f.DefaultDriver = host.DriverMicroVM
	f.DriverCapabilities = map[string]host.DriverCapabilities{host.DriverMicroVM: {Downloads: true}}
	if err := p.checkDownloadsOn(f); !errors.Is(err, fault.PermissionDenied) {
		t.Errorf("without the grant: %v", err)
	}
	p.caller.Grants.Drivers = true
	if err := p.checkDownloadsOn(f); err != nil {
		t.Errorf("with the grant: %v", err)
	}
}
