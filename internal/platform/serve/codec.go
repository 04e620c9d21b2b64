package serve

import (
	"context"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	grpcproto "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/decode"
)

// boundedDecoding makes a server decode requests with package decode. Its
// interceptors must be the innermost, so that authentication is checked first.
func boundedDecoding() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ForceServerCodecV2(codec{encoding.GetCodecV2(grpcproto.Name)}),
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			if err := rejection(req); err != nil {
				return nil, err
			}
			return next(ctx, req)
		}),
		grpc.ChainStreamInterceptor(func(srv any, s grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
			return next(srv, checkedStream{s})
		}),
	}
}

// rejectionField is a field number that no .proto file may use.
const rejectionField = protowire.FirstReservedNumber

// codec marks a request that it rejects instead of failing. gRPC turns a codec's
// error into INTERNAL before any interceptor runs, and clients retry that status.
type codec struct{ encoding.CodecV2 }

func (codec) Unmarshal(data mem.BufferSlice, v any) error {
	m, ok := v.(proto.Message)
	if !ok {
		return errors.New("the request is not a protobuf message")
	}
	buf := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer buf.Free()
	if rejected, ok := errors.AsType[*fault.Error](decode.Proto(buf.ReadOnlyData(), m)); ok {
		proto.Reset(m)
		m.ProtoReflect().SetUnknown(protowire.AppendString(protowire.AppendTag(nil, rejectionField, protowire.BytesType), rejected.Message))
	}
	return nil
}

// rejection returns the error with which the codec marked a request, if any.
func rejection(request any) error {
	unknown := request.(proto.Message).ProtoReflect().GetUnknown()
	number, kind, n := protowire.ConsumeTag(unknown)
	if n < 0 || number != rejectionField || kind != protowire.BytesType {
		return nil
	}
	message, _ := protowire.ConsumeString(unknown[n:])
	return fault.New(fault.InvalidInput, "%s", fault.Clip(message, maxEcho)) // a client can send this field too
}

type checkedStream struct{ grpc.ServerStream }

func (s checkedStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	return rejection(m)
}
