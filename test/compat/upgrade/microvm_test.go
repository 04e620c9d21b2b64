package upgrade

import (
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestUpgradeMicroVMs(t *testing.T) {
	tier.Long(t)
	upgradeMicroVMs(t, cluster.NewestRelease)
}

// The microVMs of 0.3.0 have no record of their CPU model.
func TestUpgradeOlderMicroVMs(t *testing.T) {
	tier.Long(t)
	for _, version := range []string{fifth, fourth, third} {
		t.Run(version, func(t *testing.T) { upgradeMicroVMs(t, version) })
	}
}

func upgradeMicroVMs(t *testing.T, version string) {
	in := newInstallation(t, cluster.Options{Release: version, Driver: "microvm"})
	in.start()
	s := populate(in, busybox(t))
	in.want("the sandbox", in.run("sandbox", "info", s.running), "microvm")
	checkForks, old := s.addForks(in), addDurable(in, "old")
	in.upgrade()

	checkForks()
	s.use(in)
	in.checkAdopted()
	in.wipeHost()
	old.check(in)
}
