package upgrade

import (
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestUpgradeMicroVMs(t *testing.T) {
	tier.Long(t)
	in := newInstallation(t, cluster.Options{Release: cluster.NewestRelease, Driver: "microvm"})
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
