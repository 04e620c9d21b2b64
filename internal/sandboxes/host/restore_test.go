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

func TestTheInstalledRunscIsReportedOrInferred(t *testing.T) {
	for name, c := range map[string]struct {
		restore *Restore
		want    string
	}{
		"reported":            {&Restore{Runsc: "paddock-a", Runtimes: []string{"paddock-a", "paddock-b"}}, "paddock-a"},
		"a host of 0.5.0":     {&Restore{Runtimes: []string{FirstRunsc, "paddock-a", "microvm-1-kvm"}}, "paddock-a"},
		"one with a copy too": {&Restore{Runtimes: []string{FirstRunsc, "paddock-a", "paddock-b"}}, ""},
		"no report at all":    {nil, ""},
	} {
		if got := c.restore.InstalledRunsc(); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
