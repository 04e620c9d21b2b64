package client

import (
	"context"
	"errors"
	"io"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/apicall"
)

// Error describes a failed call. Use [errors.As] to obtain it, and compare its
// Code; the other text may change between releases.
//
// Most errors come from the server. The client itself reports "invalid_input"
// for a malformed address, and "peer_unavailable" if the server is unreachable
// or its response is cut short or malformed. In those cases Error wraps the
// underlying error.
//
// If the context ends during a call, [errors.Is] reports the context's error,
// whether or not the result is an Error; [Client.SandboxLogs] is the exception.
// The failure of a writer that the caller supplied is never an Error, and
// [errors.Is] finds the writer's error.
type Error struct {
	ErrorDetail
	// HTTPStatus is the status of the error response. It is 0 if there was no
	// such response, as for a network failure or an error within a stream.
	HTTPStatus int

	err    error
	ctxErr error // set if the end of the context interrupted the call
}

// ErrorDetail is the description of a failure in a response body.
type ErrorDetail struct {
	Code      string `json:"code" schema:"Detail"` // stable identifier, such as "template_not_found"
	Message   string `json:"message"`              // what failed, and on which object
	Cause     string `json:"cause"`                // the underlying error, if any
	Remedy    string `json:"remedy"`               // what to do about it
	Retryable bool   `json:"retryable"`            // the same request may succeed later
}

// Error returns the message.
func (e *Error) Error() string { return e.Message }

// Unwrap returns the underlying error.
func (e *Error) Unwrap() error { return e.err }

// Is reports whether target is the error of the context whose end interrupted the call.
func (e *Error) Is(target error) bool { return e.ctxErr != nil && errors.Is(e.ctxErr, target) }

// callError is publicError for a call made with ctx.
func callError(ctx context.Context, err error) error {
	err = publicError(err)
	if e, ok := errors.AsType[*Error](err); ok && e.Code == fault.PeerUnavailable.Name {
		e.ctxErr = ctx.Err()
	}
	return err
}

// copyBody copies a response body to w. what names the content in an error.
func copyBody(ctx context.Context, w io.Writer, body io.Reader, what string) error {
	r := &trackedReader{r: body}
	_, err := io.Copy(w, r)
	if err == nil {
		return nil
	}
	err = fault.Wrap(fault.PeerUnavailable, err, "%s", what)
	if !r.failed {
		return err // w failed; the code only determines the CLI's exit status
	}
	return callError(ctx, err)
}

// trackedReader records whether a read failed.
type trackedReader struct {
	r      io.Reader
	failed bool
}

func (t *trackedReader) Read(p []byte) (int, error) {
	n, err := t.r.Read(p)
	t.failed = err != nil && !errors.Is(err, io.EOF)
	return n, err
}

// publicError wraps an error that has a fault code in an *Error. It returns
// other errors, and nil, unchanged.
func publicError(err error) error {
	if _, ok := errors.AsType[*fault.Code](err); !ok {
		return err
	}
	e := &Error{ErrorDetail: ErrorDetail(fault.Describe(err)), err: err}
	e.Message = err.Error() // Describe redacts internal errors, which the server has done already
	if s, ok := errors.AsType[*apicall.StatusError](err); ok {
		e.HTTPStatus = s.Status
	}
	return e
}

// detailError returns the *Error for a failure reported within a successful response.
func detailError(d *ErrorDetail) error { return publicError(fault.Parse(fault.Detail(*d), 0)) }
