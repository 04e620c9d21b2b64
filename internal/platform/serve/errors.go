package serve

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
)

// errorResponse is the body of every error: the envelope of the template and sandbox APIs, plus the fault's
// detail (see docs/adr/0004).
type errorResponse struct {
	RequestID string `json:"requestID"`
	Ret       struct {
		Code    int    `json:"ret_code"`
		Message string `json:"ret_msg"`
	} `json:"ret"`
	Error fault.Detail `json:"error"`
}

// retryHinter is implemented by errors that suggest a retry delay.
type retryHinter interface{ After() time.Duration }

// WriteError responds with err's HTTP status and detail.
func WriteError(w http.ResponseWriter, r *http.Request, err error) {
	writeError(w, r, err, fault.Of(err).HTTPStatus())
}

// WriteErrorWith is like WriteError, but adds the JSON fields of extra to the body. The error's own fields
// take precedence.
func WriteErrorWith(w http.ResponseWriter, r *http.Request, err error, extra any) {
	body, status := prepareError(w, r, err), fault.Of(err).HTTPStatus()
	fields := map[string]json.RawMessage{}
	for _, v := range []any{extra, body} {
		b, failed := json.Marshal(v)
		if failed == nil {
			failed = json.Unmarshal(b, &fields)
		}
		if failed != nil {
			WriteJSON(w, status, body) // send the error without the extra fields
			return
		}
	}
	WriteJSON(w, status, fields)
}

func writeError(w http.ResponseWriter, r *http.Request, err error, status int) {
	WriteJSON(w, status, prepareError(w, r, err))
}

// RecordError logs err and sets the headers of its class, for an API that has an
// error body of its own. It returns the detail that this body must carry.
func RecordError(w http.ResponseWriter, r *http.Request, err error) fault.Detail {
	return prepareError(w, r, err).Error
}

// prepareError records err for the access log, sets the headers that its class requires, and returns the
// response body.
func prepareError(w http.ResponseWriter, r *http.Request, err error) errorResponse {
	code, detail := fault.Of(err), fault.DetailOf(err)
	setLogError(r.Context(), err)
	body := errorResponse{RequestID: logs.RequestID(r.Context()), Error: detail}
	body.Ret.Code, body.Ret.Message = code.RetCode(), detail.Message
	if code.Class == fault.ClassUnauthenticated {
		w.Header().Set("WWW-Authenticate", "Bearer")
	}
	if code == fault.StoreUnavailable {
		w.Header().Set("Connection", "close") // a new connection may reach a replica that has its database
	}
	if code.Class.Retry && (code.Class.HTTP == http.StatusTooManyRequests || code.Class.HTTP == http.StatusServiceUnavailable) {
		after, seconds := retryHinter(nil), 1
		if errors.As(err, &after) {
			seconds = max(1, int(math.Ceil(after.After().Seconds())))
		}
		w.Header().Set("Retry-After", strconv.Itoa(seconds))
	}
	return body
}

// responseTimeout limits how long a client may take to read a response, which stays in memory until then.
const responseTimeout = 2 * time.Minute

// WriteJSON responds with v as JSON.
func WriteJSON(w http.ResponseWriter, status int, v any) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(responseTimeout)) // a writer without a connection cannot stall
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // the status is already sent, so an error cannot be reported
}

// GRPCError converts err to a gRPC status that includes its detail. It returns nil and existing statuses
// unchanged.
func GRPCError(err error) error {
	if err == nil {
		return nil
	}
	if _, done := err.(interface{ GRPCStatus() *status.Status }); done { //nolint:errorlint // a status inside a fault is only its cause
		return err
	}
	d := fault.DetailOf(err)
	details := []protoadapt.MessageV1{&hostpb.ErrorDetail{
		Code: d.Code, Message: d.Message, Cause: d.Cause, Remedy: d.Remedy, Retryable: d.Retryable, Damaged: errors.Is(err, fault.MemoryImageDamaged),
	}}
	if t := HostUsageOf(err); t != nil {
		details = append(details, t)
	}
	s, failed := status.New(codes.Code(fault.Of(err).Class.GRPC), d.Message).WithDetails(details...)
	if failed != nil {
		return status.Error(codes.Internal, d.Message)
	}
	return s.Err()
}

// FromGRPC converts a gRPC status back to a fault, so that errors.Is matches its code. A status without a
// detail comes from the transport: the peer was unreachable (fault.PeerUnavailable) or the context ended.
// nil, io.EOF and other non-status errors are returned unchanged.
func FromGRPC(err error) error {
	s, ok := status.FromError(err)
	if err == nil || !ok {
		return err
	}
	var remote error
	var usage *hostpb.HostTruth
	for _, d := range s.Details() {
		switch d := d.(type) {
		case *hostpb.ErrorDetail:
			remote = fault.Parse(fault.Detail{Code: d.GetCode(), Message: d.GetMessage(), Cause: d.GetCause(), Remedy: d.GetRemedy(), Retryable: d.GetRetryable()}, httpStatus(s.Code()))
			if d.GetDamaged() {
				remote = fault.WithCause(remote, fault.MemoryImageDamaged)
			}
		case *hostpb.HostTruth:
			usage = d
		}
	}
	if remote != nil {
		return WithHostUsage(remote, usage)
	}
	cause := errors.New(s.Code().String() + ": " + s.Message())
	switch s.Code() {
	case codes.Canceled:
		return fault.Wrap(fault.Cancelled, context.Canceled, "gRPC call")
	case codes.DeadlineExceeded:
		return fault.Wrap(fault.DeadlineExceeded, context.DeadlineExceeded, "gRPC call")
	case codes.Unavailable:
		return fault.Wrap(fault.PeerUnavailable, errors.New(s.Message()), "gRPC call")
	case codes.Unimplemented:
		return fault.Wrap(fault.Internal, fmt.Errorf("%w: %w", errors.ErrUnsupported, cause), "gRPC call")
	case codes.Unauthenticated:
		return fault.Wrap(fault.TokenRejected, cause, "gRPC call")
	}
	return fault.Wrap(fault.Internal, cause, "gRPC call")
}

// hostUsageError is an error with the usage report of the host that returned it.
type hostUsageError struct {
	error
	usage *hostpb.HostTruth
}

func (t *hostUsageError) Unwrap() error { return t.error }

// WithHostUsage attaches a host's usage report to err. GRPCError and FromGRPC preserve it.
func WithHostUsage(err error, t *hostpb.HostTruth) error {
	if err == nil || t == nil {
		return err
	}
	return &hostUsageError{err, t}
}

// HostUsageOf returns the usage report attached to err, or nil.
func HostUsageOf(err error) *hostpb.HostTruth {
	if t, ok := errors.AsType[*hostUsageError](err); ok {
		return t.usage
	}
	return nil
}

// httpStatus returns the HTTP status of the fault class with gRPC code c. It preserves the class of fault
// codes that this version does not know.
func httpStatus(c codes.Code) int {
	for _, class := range fault.Classes() {
		if class.GRPC == uint32(c) {
			return class.HTTP
		}
	}
	return http.StatusInternalServerError
}
