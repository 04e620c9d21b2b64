package controlgrpc

import (
	"bytes"

	"google.golang.org/grpc/encoding"
	grpcproto "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/internal/fault"
)

// undecodable is an unknown field with a number that no .proto file may use.
var undecodable = protowire.AppendVarint(protowire.AppendTag(nil, protowire.FirstReservedNumber, protowire.VarintType), 1)

// codec marks a request that it cannot decode instead of failing. gRPC answers a
// codec's error with INTERNAL before any interceptor runs, and on that status a
// controller resends the same bytes.
type codec struct{ encoding.CodecV2 }

func newCodec() codec { return codec{encoding.GetCodecV2(grpcproto.Name)} }

func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	if c.CodecV2.Unmarshal(data, v) != nil {
		v.(proto.Message).ProtoReflect().SetUnknown(undecodable)
	}
	return nil //nolint:nilerr // checkDecoded reports it
}

func checkDecoded(request proto.Message) error {
	if m := request.ProtoReflect(); bytes.Equal(m.GetUnknown(), undecodable) {
		return fault.New(fault.InvalidInput, "%s is not valid protobuf, or has a string that is not UTF-8", m.Descriptor().Name())
	}
	return nil
}
