package httpapi

import (
	"bytes"
	"fmt"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/decode"
)

// tolerance says which values of a field can be left out without a change of the request's meaning.
type tolerance int

const (
	anyValue tolerance = iota + 1
	ifEmpty            // CubeSandbox's clients send the field even when it is not set
)

// cubeFields are the fields that CubeSandbox's clients send, and that the master has no use for in some or all requests.
var cubeFields = map[string]tolerance{
	"requestID": anyValue, "RequestID": anyValue, "request_id": anyValue, "instance_type": anyValue, "instanceType": anyValue,
	"network_type": anyValue, "runtime_handler": anyValue, "backend": anyValue, "sync": anyValue, "kill_reason": anyValue,
	"container_id": anyValue, "volumes": anyValue, "filter": anyValue,
	"annotations": ifEmpty, "snapshot_dir": ifEmpty, "auto_pause": ifEmpty,

	"containers.id": anyValue, "containers.image": anyValue, "containers.annotations": anyValue,
	"containers.probe": ifEmpty, "containers.sysctls": ifEmpty, "containers.syscalls": ifEmpty, "containers.host_aliases": ifEmpty,
	"containers.prestop": ifEmpty, "containers.poststop": ifEmpty, "containers.hooks": ifEmpty,

	"volume_mounts.exec": anyValue, "volume_mounts.recursive_read_only": ifEmpty, "volume_mounts.propagation": ifEmpty,
	"volume_mounts.uid": ifEmpty, "volume_mounts.gid": ifEmpty, "volume_mounts.sub_path": ifEmpty,
}

// isCubeField reports whether an unknown field is one of cubeFields, with a harmless value.
func isCubeField(path, value []byte) bool {
	path = bytes.TrimPrefix(path, []byte("requests."))
	if at := bytes.Index(path, []byte(".volume_mounts.")); at >= 0 {
		path = path[at+1:]
	}
	switch cubeFields[string(path)] {
	case anyValue:
		return true
	case ifEmpty:
		switch string(value) {
		case "null", "false", "0", `""`, "[]", "{}":
			return true
		}
	}
	return false
}

// Unmarshal decodes a user's request, and rejects a field that would have no effect.
func Unmarshal(text []byte, into any) error {
	unknown, err := decode.JSONExcept(text, into, isCubeField)
	if err != nil || len(unknown) == 0 {
		return err
	}
	return &fault.Error{
		Code: fault.InvalidInput, Message: fmt.Sprintf("unknown field %.200q", unknown[0]),
		Remedy: "correct the field's name or remove it; a client that is newer than the server needs an upgrade of the server",
	}
}
