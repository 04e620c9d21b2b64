package controller

import (
	"context"
	"testing"

	"google.golang.org/grpc"

	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

// resumedSession is a cloud role whose session has an earlier conversation. It counts the calls of SkipEarlier.
type resumedSession struct {
	grpc.ClientConnInterface
	skips int
}

func (s *resumedSession) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	switch reply := reply.(type) {
	case *supportpb.GetSessionOptionsResponse:
		reply.Earlier = &supportpb.Earlier{}
	case *supportpb.SkipEarlierResponse:
		s.skips++
	}
	return nil
}

func TestOlderNodeDoesNotDropTheConversationSilently(t *testing.T) {
	for revision, want := range map[int]int{0: 1, nodelink.RevisionEarlier - 1: 1, nodelink.Revision: 0} {
		session := &resumedSession{}
		n := &node{term: &term{Controller: &Controller{}, cloud: cloudClient{
			SupportServiceClient: supportpb.NewSupportServiceClient(session), SetupServiceClient: supportpb.NewSetupServiceClient(session),
		}}}
		var in nodelink.Session
		if err := n.addOptions(t.Context(), &link{revision: revision}, "session", &in); err != nil || session.skips != want || want == 0 && in.Earlier == nil {
			t.Errorf("revision %d: got %d warnings, conversation %v, error %v", revision, session.skips, in.Earlier, err)
		}
	}
}
