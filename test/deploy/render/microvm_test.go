package render

import (
	"strings"
	"testing"
)

func TestMicroVMIsAddedToTheDrivers(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		"":                                    "runsc kvm",
		"cubelet: {microvm: null}":            "runsc kvm", // helm upgrade --reuse-values from an older chart
		"cubelet: {microvm: {enabled: true}}": "runsc,microvm kvm",
		"{cubelet: {microvm: {enabled: true, accel: tcg}}, config: {cubelet: {drivers: [microvm, runsc]}}}": "microvm,runsc tcg",
	} {
		r := template(t, values)
		c := r.config(t, "cubelet").Cubelet
		equal(t, "the drivers and accelerator with "+values, strings.Join(c.Drivers, ",")+" "+c.MicroVM.Accel, want)
		equal(t, "the default driver", c.DefaultDriver, "runsc")
		r.workload(t, "cubelet").has(t, "privileged: true") // gives it the node's /dev/kvm and /dev/net/tun
	}
}

func TestMicroVMAcceleratorIsChecked(t *testing.T) {
	t.Parallel()
	for _, values := range []string{
		"cubelet: {microvm: {accel: xen}}",
		"{cubelet: {microvm: {enabled: true}}, config: {cubelet: {microvm: {accel: tcg}}}}",
	} {
		if _, err := helm(t, values, "template", "paddock"); err == nil || !strings.Contains(err.Error(), "accel") {
			t.Errorf("%s: %v", values, err)
		}
	}
}
