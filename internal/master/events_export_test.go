package master

import "github.com/paddock-dev/paddock/internal/master/durable"

// DurableService returns the service of durable copies.
func (m *Master) DurableService() *durable.Service { return m.durable }
