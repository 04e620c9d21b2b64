// Package controlclient temporarily forwards to control/controlclient.
package controlclient

import "github.com/paddock-dev/paddock/control/controlclient"

type (
	Client  = controlclient.Client
	Options = controlclient.Options
)

const (
	MaxMessage         = controlclient.MaxMessage
	MetadataController = controlclient.MetadataController
	MetadataInstance   = controlclient.MetadataInstance
)

var New, Fault = controlclient.New, controlclient.DecodeError
