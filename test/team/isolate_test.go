// Package team lets scripted agents work on a published project, while an operator maintains their cluster.
package team

import (
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/test/tier"
)

func init() {
	tier.IntegrationPackage()
	networktest.IsolateProcess()
}
