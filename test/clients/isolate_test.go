// Package clients has one short test for each client that test/smoke leaves out: the Python SDK, E2B's SDK
// and Docker's library. Their full tests are in test/pythonsdk, test/e2b and test/dockerapi.
package clients

import (
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/test/tier"
)

func init() {
	tier.IntegrationPackage()
	networktest.IsolateProcess()
}
