// Package smoke is the end-to-end test of `make test`. It takes all three layers through their main
// job, with the built programs and gVisor, and needs no program that `make demo` does not install.
package smoke

import (
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/test/tier"
)

func init() {
	tier.IntegrationPackage()
	networktest.IsolateProcess()
}
