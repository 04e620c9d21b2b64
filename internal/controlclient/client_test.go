package controlclient

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/paddock-dev/paddock/internal/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
)

func TestRefusalHasTheCauseOfItsCode(t *testing.T) {
	for code, cause := range map[string]string{fault.LeaseHeld.Name: fault.LeaseHeld.Meaning, "of_a_newer_server": ""} {
		s, err := status.New(codes.Aborted, code).WithDetails(&controlpb.FaultDetail{Code: code, Message: "what", Remedy: "how"})
		if err != nil {
			t.Fatal(err)
		}
		want := fault.Detail{Code: code, Message: "what", Cause: cause, Remedy: "how"}
		if got := fault.Describe(Fault(s.Err())); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestBrokenConnectionPointsToCertificates(t *testing.T) {
	got := fault.Describe(Fault(status.Error(codes.Unavailable, "broken pipe")))
	if got.Code != fault.PeerUnavailable.Name || got.Cause != "broken pipe" || !strings.Contains(got.Remedy, "certificate") {
		t.Errorf("got %+v", got)
	}
}
