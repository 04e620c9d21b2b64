package client

import (
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/host"
)

// Temporary aliases. Each becomes a struct of this package with the same fields.
type (
	ErrorDetail = fault.Detail
	Resources   = host.Resources
	HostQuota   = host.Quota
)
