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
	// A release pins neither the kernel nor QEMU. To start with its own, unpack its microvm tarball next to its programs.
	useMachineOf := func(programs string) {
		for _, name := range []string{"microvm", "qemu"} {
			dir, err := filepath.Abs(filepath.Join(programs, name))
			check(t, err)
			if _, err := os.Stat(dir); err == nil {
				check(t, os.RemoveAll(in.path("bin", name)))
				check(t, os.Symlink(dir, in.path("bin", name)))
			}
		}
	}
	useMachineOf(todaysPrograms())
	useMachineOf(service.Tool(newestPrograms))
	in.install(service.Tool(newestPrograms), "scripts/released.sh")
	in.start()
	s := populate(in, busybox(t))
	in.want("the sandbox", in.run("sandbox", "info", s.running), "microvm")
	checkForks, old := s.addForks(in), addDurable(in, "old")
	useMachineOf(todaysPrograms())
	in.upgrade()

	checkForks()
	s.use(in)
	in.checkAdopted()
	in.wipeHost()
	old.check(in)
}
