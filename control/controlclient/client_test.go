package controlclient

import (
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
)

func TestRefusalHasTheCauseOfItsCode(t *testing.T) {
	for code, cause := range map[string]string{fault.LeaseHeld.Name: fault.LeaseHeld.Meaning, "of_a_newer_server": ""} {
		s, err := status.New(codes.Aborted, code).WithDetails(&controlpb.FaultDetail{Code: code, Message: "what", Remedy: "how"})
		if err != nil {
			t.Fatal(err)
		}
		want := fault.Detail{Code: code, Message: "what", Cause: cause, Remedy: "how"}
		if got := fault.Describe(DecodeError(s.Err())); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestBrokenConnectionPointsToCertificates(t *testing.T) {
	got := fault.Describe(DecodeError(status.Error(codes.Unavailable, "broken pipe")))
	if got.Code != fault.PeerUnavailable.Name || got.Cause != "broken pipe" || !strings.Contains(got.Remedy, "certificate") {
		t.Errorf("got %+v", got)
	}
}

func TestDecodeErrorReturnsAnError(t *testing.T) {
	s, err := status.New(codes.Aborted, "lease_held").WithDetails(&controlpb.FaultDetail{Code: "lease_held", Message: "what", Remedy: "how", Retryable: true})
	if err != nil {
		t.Fatal(err)
	}
	err = DecodeError(s.Err())
	e, ok := errors.AsType[*Error](err)
	if !ok || e.Code != "lease_held" || e.Error() != "what" || e.Remedy != "how" || !e.Retryable || e.GRPCCode != codes.Aborted || !errors.Is(err, fault.LeaseHeld) {
		t.Errorf("got %#v", err)
	}
	if err := DecodeError(nil); err != nil {
		t.Errorf("nil became %v", err)
	}
	_, err = New(Options{Controller: "a\nb"})
	if e, ok := errors.AsType[*Error](err); !ok || e.Code != "invalid_input" {
		t.Errorf("invalid controller ID: got %#v", err)
	}
}
