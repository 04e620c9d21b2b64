package hostgrpc

import (
	"errors"
	"maps"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// fromLaterMaster adds a field that this version does not have.
func fromLaterMaster[M proto.Message](m M) M {
	m.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 999, protowire.VarintType), 1))
	return m
}

// The server has no cubelet, so a request that got past the check would not return this error.
func TestUnknownSecurityFieldsAreRefused(t *testing.T) {
	s, ctx := &Server{}, t.Context()
	var errs []error
	for _, r := range []*hostpb.CreateSandboxRequest{
		{Egress: fromLaterMaster(&hostpb.Egress{})},
		{Privileges: fromLaterMaster(&hostpb.Privileges{})},
		{Resolver: fromLaterMaster(&hostpb.Resolver{})},
		{Mounts: []*hostpb.HostMount{{}, fromLaterMaster(&hostpb.HostMount{})}},
		{Volumes: []*hostpb.VolumeMount{fromLaterMaster(&hostpb.VolumeMount{}), {}}},
	} {
		_, err := s.CreateSandbox(ctx, r)
		errs = append(errs, err)
	}
	_, updateErr := s.UpdateSandbox(ctx, &hostpb.UpdateSandboxRequest{Egress: &hostpb.Egress{Inject: []*hostpb.InjectRule{fromLaterMaster(&hostpb.InjectRule{})}}})
	_, resumeErr := s.ResumeSandbox(ctx, &hostpb.ResumeSandboxRequest{Secrets: fromLaterMaster(&hostpb.EgressSecrets{})})
	for i, err := range append(errs, updateErr, resumeErr) {
		if !errors.Is(serve.FromGRPC(err), fault.Unsupported) {
			t.Errorf("request %d: %v", i, err)
		}
	}
	if err := checkUnderstood(fromLaterMaster(&hostpb.CreateSandboxRequest{Resources: fromLaterMaster(&hostpb.Resources{})})); err != nil {
		t.Errorf("a new field that is no restriction: %v", err)
	}
}

// A host of the previous release refuses a new field in a create, but does not see it in a saved sandbox that moves there.
func TestNewSecurityFieldsAreNoticed(t *testing.T) {
	known := map[protoreflect.Name]int{"Egress": 8, "InjectRule": 5, "EgressSecrets": 4, "Resolver": 3, "Privileges": 6, "HostMount": 3, "VolumeMount": 5, "ReadOnlyVolume": 3, "Downloads": 2}
	fields := map[protoreflect.Name]int{}
	for name := range SecurityMessages {
		fields[name] = hostpb.File_paddock_host_v1_host_proto.Messages().ByName(name).Fields().Len()
	}
	if !maps.Equal(fields, known) {
		t.Errorf("the security messages have %v fields, and had %v: let a new one wait for installdb.RequireCurrent, then update this table", fields, known)
	}
}
