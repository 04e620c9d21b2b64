package manual_test

import (
	"log"
	"os"
	"os/exec"
	"syscall"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/test/tier"
)

// Besides its own network, the process gets its own mounts, so that it can replace /etc/resolv.conf.
func init() {
	tier.IntegrationPackage()
	const marker = "TEST_HAS_OWN_MOUNTS"
	if os.Getenv(marker) == "" && os.Geteuid() == 0 {
		unshare, err := exec.LookPath("unshare")
		if err == nil {
			err = syscall.Exec(unshare, append([]string{"unshare", "--mount"}, os.Args...), append(os.Environ(), marker+"=1"))
		}
		log.Fatal(err)
	}
	networktest.IsolateProcess()
}
