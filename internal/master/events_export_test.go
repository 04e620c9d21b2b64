package master

import (
	"github.com/paddock-dev/paddock/internal/master/holders"
)

// Holders returns the service that changes which host holds saved state.
func (m *Master) Holders() *holders.Service { return m.holders }
