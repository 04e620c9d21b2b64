package controlclient

import (
	"errors"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
)

// Error describes a failed call. Use [errors.As] to obtain it, and compare its
// Code; the other text may change between releases.
type Error struct {
	Code      string // stable identifier, such as "lease_held" or "stale_controller"
	Message   string // what failed, and on which object
	Cause     string
	Remedy    string
	Retryable bool // the same request may succeed later
	GRPCCode  codes.Code

	err error
}

// Error returns the message.
func (e *Error) Error() string { return e.Message }

// Unwrap returns the underlying error.
func (e *Error) Unwrap() error { return e.err }

func newError(err error, code codes.Code) error {
	d := fault.Describe(err)
	return &Error{Code: d.Code, Message: err.Error(), Cause: d.Cause, Remedy: d.Remedy, Retryable: d.Retryable, GRPCCode: code, err: err}
}

// DecodeError converts a gRPC status error to an [*Error]. It returns other
// errors, including nil and io.EOF, unchanged.
func DecodeError(err error) error {
	s, ok := status.FromError(err)
	if err == nil || !ok {
		return err
	}
	return newError(faultOf(s), s.Code())
}

func faultOf(s *status.Status) error {
	class := http.StatusInternalServerError
	for _, c := range fault.Classes() {
		if c.GRPC == uint32(s.Code()) {
			class = c.HTTP
			break
		}
	}
	var coded error
	for _, d := range s.Details() {
		switch d := d.(type) {
		case *controlpb.FaultDetail:
			cause := fault.Of(fault.FromName(d.GetCode(), class, "")).Meaning // FaultDetail has no cause
			return fault.Parse(fault.Detail{Code: d.GetCode(), Message: d.GetMessage(), Cause: cause, Remedy: d.GetRemedy(), Retryable: d.GetRetryable()}, class)
		case *controlpb.ErrorDetail: // other implementations of the contract send only this
			coded = fault.FromName(s.Message(), class, "control call")
		}
	}
	if coded != nil {
		return coded
	}
	code, ok := transportFaults[s.Code()]
	remedy := ""
	if !ok {
		// A rejected certificate may appear only as a broken pipe, so the remedy lists all three causes.
		code, remedy = fault.PeerUnavailable, "check that `paddock cloud` runs, that the address is its control.grpc_addr, and that each side trusts the other's certificate"
	}
	return &fault.Error{Code: code, Message: "control call to the cloud role", Cause: errors.New(s.Message()), Remedy: remedy}
}

// transportFaults maps the statuses that gRPC itself produces.
var transportFaults = map[codes.Code]*fault.Code{
	codes.Canceled:          fault.Cancelled,
	codes.DeadlineExceeded:  fault.DeadlineExceeded,
	codes.InvalidArgument:   fault.InvalidInput,
	codes.ResourceExhausted: fault.InvalidInput, // a message over the limit
	codes.Unimplemented:     fault.Unsupported,
}
