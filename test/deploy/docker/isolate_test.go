package docker

import "github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"

func init() { networktest.IsolateProcess() }
