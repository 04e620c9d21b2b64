package host

import "testing"

func TestMemoryNeedsOnlyItsOwnDriver(t *testing.T) {
	both := Registration{Restore: &Restore{Saves: map[string]Needs{
		DriverRunsc:   {Runtime: "v1", CPUFeatures: []string{"avx"}},
		DriverMicroVM: {Runtime: "microvm-1-kvm", CPUFeatures: []string{"kvm:avx"}},
	}}}
	for offered, other := range map[string]*Restore{
		DriverRunsc:   {Runtimes: []string{"v1"}, CPUFeatures: []string{"avx"}},
		DriverMicroVM: {Runtimes: []string{"microvm-1-kvm"}, CPUFeatures: []string{"kvm:avx"}},
	} {
		for _, driver := range []string{DriverRunsc, DriverMicroVM} {
			if why := other.Lacks(both.MemoryNeeds(driver)); (why == "") != (driver == offered) {
				t.Errorf("%s on a host with only %s: %q", driver, offered, why)
			}
		}
	}
}
