package compat

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/tier"
)

// commands runs cmd/paddock with testdata/commands.go added, because a main package
// cannot be imported.
func commands(t *testing.T) surface {
	tier.Integration(t)
	printer, err := filepath.Abs("testdata/commands.go")
	check(t, err)
	// The name sorts last, so that its init runs last.
	text, err := json.Marshal(map[string]any{"Replace": map[string]string{"cmd/paddock/zz_surface.go": printer}})
	check(t, err)
	overlay := filepath.Join(t.TempDir(), "overlay.json")
	check(t, os.WriteFile(overlay, text, 0o600))
	var problems strings.Builder
	run := exec.CommandContext(t.Context(), "go", "run", "-trimpath", "-overlay", overlay, "./cmd/paddock")
	run.Dir, run.Env, run.Stderr = repository, append(os.Environ(), "CGO_ENABLED=0"), &problems // as make build, for its cache
	out, err := run.Output()
	if err != nil {
		t.Fatalf("%v: %s", err, &problems)
	}
	return parse(string(out))
}

func settings(t *testing.T) surface {
	s := surface{}
	addKeys(s, "", reflect.TypeFor[config.Config]())
	inspect(t, func(n ast.Node) { s.add("scheduler file", append(tagName(n, "yaml"), tagName(n, "alias")...)...) }, "internal/sandboxes/scheduler")
	return s
}

// addKeys adds the YAML keys below t, each with its environment variables.
func addKeys(s surface, prefix string, t reflect.Type) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return
	}
	for f := range t.Fields() {
		switch key, _, _ := strings.Cut(f.Tag.Get("yaml"), ","); {
		case key == "" && f.IsExported():
			addKeys(s, prefix, f.Type)
		case key != "" && key != "-":
			s.add(prefix+key, strings.FieldsFunc(f.Tag.Get("env"), func(r rune) bool { return r == ',' })...)
			addKeys(s, prefix+key+".", f.Type)
		}
	}
}

func faults(*testing.T) surface {
	s := surface{}
	for _, c := range fault.All() {
		s.add(c.Name, fmt.Sprintf("HTTP %d, gRPC %d, ret_code %d, exit %d", c.HTTPStatus(), c.Class.GRPC, c.RetCode(), c.Class.Exit))
	}
	return s
}

// protos covers the host and guest services. buf checks the control contract.
func protos(*testing.T) surface {
	s := surface{}
	for _, m := range []protoreflect.ProtoMessage{&hostpb.HostTruth{}, &envdpb.StartRequest{}, &envdpb.StatRequest{}} {
		file := m.ProtoReflect().Descriptor().ParentFile()
		addTypes(s, file.Messages(), file.Enums())
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				rpc := service.Methods().Get(j)
				s.add("service "+string(service.FullName()), fmt.Sprintf("%s(%s) %s", rpc.Name(), streamed(rpc.Input(), rpc.IsStreamingClient()), streamed(rpc.Output(), rpc.IsStreamingServer())))
			}
		}
	}
	return s
}

func streamed(m protoreflect.MessageDescriptor, stream bool) string {
	if stream {
		return "stream " + string(m.Name())
	}
	return string(m.Name())
}

func addTypes(s surface, messages protoreflect.MessageDescriptors, enums protoreflect.EnumDescriptors) {
	for i := range enums.Len() {
		values := enums.Get(i).Values()
		for j := range values.Len() {
			s.add("enum "+string(enums.Get(i).FullName()), fmt.Sprintf("%s = %d", values.Get(j).Name(), values.Get(j).Number()))
		}
	}
	for i := range messages.Len() {
		m := messages.Get(i)
		subject := "message " + string(m.FullName())
		s.add(subject)
		for j := range m.Fields().Len() {
			f := m.Fields().Get(j)
			kind := f.Kind().String()
			if f.Message() != nil {
				kind = string(f.Message().Name())
			} else if f.Enum() != nil {
				kind = string(f.Enum().Name())
			}
			if f.Cardinality() == protoreflect.Repeated {
				kind = "repeated " + kind
			}
			if oneof := f.ContainingOneof(); oneof != nil {
				kind += " in oneof " + string(oneof.Name())
			}
			s.add(subject, fmt.Sprintf("%s = %d, %s", f.Name(), f.Number(), kind))
		}
		addTypes(s, m.Messages(), m.Enums())
	}
}
