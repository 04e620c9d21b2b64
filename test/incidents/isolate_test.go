package incidents_test

import (
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/test/tier"
)

func init() {
	tier.IntegrationPackage()
	networktest.IsolateProcess()
}
