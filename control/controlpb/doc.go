// Package controlpb is the generated code of the control contract, the gRPC API
// (protobuf package ora.cloud.internal.v1) through which a controller claims and
// executes the work of Workspaces. Version 1 changes only by additions.
//
// Package [github.com/paddock-dev/paddock/control/controlclient] connects to it.
package controlpb
