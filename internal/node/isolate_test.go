package node_test

import "github.com/paddock-dev/paddock/internal/cubelet/network/networktest"

func init() {
	runNodeIfAsked()
	networktest.IsolateProcess()
}
