package hostgrpc

import (
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// SecurityMessages are the messages that confine a sandbox. A host refuses a request with an unknown field
// in one of them, so a new restriction belongs there.
var SecurityMessages = map[protoreflect.Name]bool{
	"Egress": true, "InjectRule": true, "EgressSecrets": true, "Resolver": true, "Privileges": true, "HostMount": true, "VolumeMount": true, "ReadOnlyVolume": true,
	"Downloads": true,
}

// unknownSecurityField names a field in the SecurityMessages of a request that this version does not know,
// or returns "".
func unknownSecurityField(request proto.Message) string { return unknownIn(request.ProtoReflect()) }

func unknownIn(m protoreflect.Message) (found string) {
	if unknown := m.GetUnknown(); len(unknown) > 0 && SecurityMessages[m.Descriptor().Name()] {
		number, _, _ := protowire.ConsumeTag(unknown)
		return fmt.Sprintf("field %d of %s", number, m.Descriptor().Name())
	}
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Message() == nil || f.IsMap():
		case f.IsList():
			for i := 0; i < v.List().Len() && found == ""; i++ {
				found = unknownIn(v.List().Get(i).Message())
			}
		default:
			found = unknownIn(v.Message())
		}
		return found == ""
	})
	return found
}
