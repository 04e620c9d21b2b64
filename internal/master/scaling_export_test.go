package master

import "github.com/paddock-dev/paddock/internal/master/kubenodes"

func (m *Master) KubeNodes() *kubenodes.Reconciler { return m.kubeNodes }
