package server

import (
	"context"
	"net"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/clitest"
	"github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/test/service"
)

type leaseServer struct {
	controlpb.UnimplementedControllerLeaseServiceServer
	err error
}

func (s leaseServer) AcquireLease(context.Context, *controlpb.AcquireLeaseRequest) (*controlpb.AcquireLeaseResponse, error) {
	return &controlpb.AcquireLeaseResponse{}, s.err
}

func serveLease(t *testing.T, failure error) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	clitest.Must(t, err)
	s := grpc.NewServer()
	controlpb.RegisterControllerLeaseServiceServer(s, leaseServer{err: failure})
	go func() { _ = s.Serve(l) }()
	t.Cleanup(s.Stop)
	return l.Addr().String()
}

func TestControllerLeavesAFailingCloud(t *testing.T) {
	refusal := func(code codes.Code, cause *fault.Code) error {
		s, err := status.New(code, cause.Name).WithDetails(&controlpb.FaultDetail{Code: cause.Name})
		clitest.Must(t, err)
		return s.Err()
	}
	for failure, leaves := range map[error]bool{
		refusal(codes.Unavailable, fault.StoreUnavailable): true,
		status.Error(codes.DeadlineExceeded, "frozen"):     true,
		refusal(codes.FailedPrecondition, fault.LeaseHeld): false,
	} {
		balancer := service.NewRelay(t, serveLease(t, failure))
		conn, err := grpc.NewClient(balancer.Addr, append(leaveFailingCloud(), grpc.WithTransportCredentials(insecure.NewCredentials()))...)
		clitest.Must(t, err)
		defer conn.Close()
		acquire := func() error {
			_, err := controlpb.NewControllerLeaseServiceClient(conn).AcquireLease(t.Context(), &controlpb.AcquireLeaseRequest{}, grpc.WaitForReady(true))
			return err
		}
		_ = acquire() // connects
		balancer.Point(serveLease(t, nil))
		left := false
		for range 5 { // a call may still find the closed connection
			left = left || acquire() == nil
		}
		if left != leaves {
			t.Errorf("after %v: left the replica: %v", failure, left)
		}
	}
}
