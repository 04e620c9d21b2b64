package upgrade

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestUpgradeMicroVMs(t *testing.T) {
	tier.Long(t)
	in := newInstallation(t, "")
	in.env = append(in.env, service.DriverEnv("microvm")...)
	for _, name := range []string{"microvm", "qemu"} { // a release pins neither the kernel nor QEMU
		dir, err := filepath.Abs(filepath.Join(todaysPrograms(), name))
		check(t, err)
		check(t, os.Symlink(dir, in.path("bin", name)))
	}
	in.install(service.Tool(newestPrograms), "scripts/released.sh")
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
