package host

import "testing"

func TestReportedCapabilitiesOutrankTheName(t *testing.T) {
	r := Registration{DefaultDriver: DriverOCI, VolumeDrivers: []string{DriverOCI}}
	for driver, want := range map[string]DriverCapabilities{
		"": {SavesFiles: true, Volumes: true}, DriverRunsc: {SavesFiles: true, SavesMemory: true}, DriverMicroVM: {},
	} {
		if got := r.CapabilitiesOf(driver); got != want {
			t.Errorf("%q on a released cubelet: %+v", driver, got)
		}
	}
	r.DriverCapabilities = map[string]DriverCapabilities{DriverOCI: {SavesMemory: true}}
	if got := r.CapabilitiesOf(""); got != r.DriverCapabilities[DriverOCI] {
		t.Errorf("reported: %+v", got)
	}
}
