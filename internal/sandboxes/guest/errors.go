package guest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"syscall"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
)

// HeaderCode is the header with an error's fault code. The status alone cannot distinguish, for example, a
// missing program from a missing process.
const HeaderCode = "X-Paddock-Code"

// apiError is sent as a Connect error by RPCs and as JSON by plain HTTP routes.
type apiError struct {
	code    connect.Code
	fault   *fault.Code
	message string
	errno   error // may be nil
}

func (e *apiError) Error() string        { return e.message }
func (e *apiError) Unwrap() error        { return e.fault }
func (e *apiError) Is(target error) bool { return target == e.errno }

// apiErrorf returns an error with a Connect code and a fault code.
func apiErrorf(code connect.Code, f *fault.Code, format string, args ...any) error {
	return &apiError{code: code, fault: f, message: validUTF8(fmt.Sprintf(format, args...))}
}

func badInput(format string, args ...any) error {
	return apiErrorf(connect.CodeInvalidArgument, fault.InvalidInput, format, args...)
}

// errnoTable maps file system errors to API errors. The first match wins.
var errnoTable = []struct {
	errno   error
	code    connect.Code
	fault   *fault.Code
	message string
}{
	{syscall.ENOSPC, connect.CodeResourceExhausted, fault.SandboxDiskFull, "no space is left on the disk"},
	{syscall.EDQUOT, connect.CodeResourceExhausted, fault.SandboxDiskFull, "the disk quota is exceeded"},
	{syscall.ENOENT, connect.CodeNotFound, fault.FileNotFound, "does not exist"},
	{syscall.ENOTDIR, connect.CodeInvalidArgument, fault.InvalidInput, "a part of it is not a directory"},
	{syscall.EISDIR, connect.CodeInvalidArgument, fault.FileIsDirectory, "is a directory"},
	{syscall.ENAMETOOLONG, connect.CodeInvalidArgument, fault.InvalidInput, "is too long"},
	{syscall.EINVAL, connect.CodeInvalidArgument, fault.InvalidInput, "is not a valid path"},
	{syscall.ELOOP, connect.CodeInvalidArgument, fault.InvalidInput, "is a loop of symbolic links"},
	{syscall.EACCES, connect.CodePermissionDenied, fault.InvalidInput, "permission denied"},
	{syscall.EPERM, connect.CodePermissionDenied, fault.InvalidInput, "operation not permitted"},
	{syscall.EROFS, connect.CodePermissionDenied, fault.InvalidInput, "the file system is read-only"},
	{syscall.ETXTBSY, connect.CodeFailedPrecondition, fault.StateConflict, "is a running program"},
	{syscall.EBUSY, connect.CodeFailedPrecondition, fault.StateConflict, "is in use"},
	{syscall.ENOTEMPTY, connect.CodeFailedPrecondition, fault.StateConflict, "is a directory that is not empty"},
	{syscall.EEXIST, connect.CodeAlreadyExists, fault.AlreadyExists, "already exists"},
	{syscall.EMFILE, connect.CodeResourceExhausted, fault.RuntimeFailed, "too many files are open"},
	{syscall.ENFILE, connect.CodeResourceExhausted, fault.RuntimeFailed, "too many files are open"},
	{syscall.ENOMEM, connect.CodeResourceExhausted, fault.RuntimeFailed, "the sandbox is out of memory"},
}

// fileError converts an error from an operation on path to an apiError. It returns nil and apiErrors
// unchanged.
func fileError(path string, err error) error {
	if r := (*apiError)(nil); err == nil || errors.As(err, &r) {
		return err
	}
	if memoryFull(err) {
		return apiErrorf(connect.CodeResourceExhausted, fault.SandboxDiskFull, "path '%s': no space is left in the sandbox's memory, of which each written file takes some", path)
	}
	for _, c := range errnoTable {
		if errors.Is(err, c.errno) {
			return &apiError{code: c.code, fault: c.fault, errno: c.errno, message: validUTF8(fmt.Sprintf("path '%s': %s", path, c.message))}
		}
	}
	if p := (*fs.PathError)(nil); errors.As(err, &p) {
		err = p.Err
	}
	return apiErrorf(connect.CodeInternal, fault.RuntimeFailed, "path '%s': %s", path, err.Error())
}

// memoryFull reports whether err is gVisor's refusal of a file for lack of memory, which has the errno of a full disk.
func memoryFull(err error) bool {
	if !errors.Is(err, syscall.ENOSPC) {
		return false
	}
	free, ok := readField("/proc/meminfo", "MemAvailable:")
	return ok && free < 8<<10 // in KiB; gVisor may have collected garbage since
}

// rpcError converts err to a Connect error.
func rpcError(err error) error {
	var r *apiError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &r):
		e := connect.NewError(r.code, err)
		e.Meta().Set(HeaderCode, r.fault.Name)
		return e
	case errors.Is(err, context.DeadlineExceeded):
		return connect.NewError(connect.CodeDeadlineExceeded, err)
	case errors.Is(err, context.Canceled):
		return connect.NewError(connect.CodeCanceled, err)
	}
	return err
}

// httpStatuses maps Connect codes to the statuses of plain HTTP routes.
var httpStatuses = map[connect.Code]int{
	connect.CodeInvalidArgument:    http.StatusBadRequest,
	connect.CodeFailedPrecondition: http.StatusConflict,
	connect.CodeNotFound:           http.StatusNotFound,
	connect.CodePermissionDenied:   http.StatusForbidden,
	connect.CodeUnauthenticated:    http.StatusUnauthorized,
	connect.CodeAlreadyExists:      http.StatusConflict,
	connect.CodeResourceExhausted:  http.StatusServiceUnavailable,
	connect.CodeUnimplemented:      http.StatusUnsupportedMediaType,
}

// httpError writes err as the response of a plain HTTP route.
func httpError(w http.ResponseWriter, err error) {
	status, name := http.StatusInternalServerError, fault.RuntimeFailed.Name
	if r := (*apiError)(nil); errors.As(err, &r) {
		name = r.fault.Name
		if s, ok := httpStatuses[r.code]; ok {
			status = s
		}
		if r.fault == fault.SandboxDiskFull {
			status = http.StatusInsufficientStorage
		}
	}
	w.Header().Set(HeaderCode, name)
	writeFailure(w, status, err.Error())
}

func writeFailure(w http.ResponseWriter, status int, message string) {
	writeJSON(w, status, struct {
		Code    int    `json:"code"`
		Message string `json:"message"`
	}{status, message})
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // too late to report an error
}

// errorInterceptor applies rpcError to the result of every RPC.
type errorInterceptor struct{}

func (errorInterceptor) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		resp, err := next(ctx, r)
		return resp, rpcError(err)
	}
}

func (errorInterceptor) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}

func (errorInterceptor) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, c connect.StreamingHandlerConn) error {
		return rpcError(next(ctx, c))
	}
}
