package client

import (
	"errors"

	"github.com/paddock-dev/paddock/internal/apicall"
	"github.com/paddock-dev/paddock/internal/fault"
)

// Error describes a failed call. Use [errors.As] to obtain it, and compare its
// Code; the other text may change between releases.
//
// Most errors come from the server. The client itself reports "invalid_input"
// for a malformed address, and "peer_unavailable" if the server is unreachable
// or its response is cut short or malformed. In those cases Error wraps the
// underlying error. Use [errors.Is] to detect a canceled or expired context.
type Error struct {
	ErrorDetail
	// HTTPStatus is the status of the error response. It is 0 if there was no
	// such response, as for a network failure or an error within a stream.
	HTTPStatus int

	err error
}

// ErrorDetail is the description of a failure in a response body.
type ErrorDetail struct {
	Code      string `json:"code" schema:"Detail"` // stable identifier, such as "template_not_found"
	Message   string `json:"message"`              // what failed, and on which object
	Cause     string `json:"cause"`
	Remedy    string `json:"remedy"`
	Retryable bool   `json:"retryable"` // the same request may succeed later
}

// Error returns the message.
func (e *Error) Error() string { return e.Message }

// Unwrap returns the underlying error.
func (e *Error) Unwrap() error { return e.err }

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
