package node

import (
	"errors"
	"fmt"
	"strings"
	"unicode"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

const maxErrorMessage = 2000

// failure returns an error for the controller. Its message may quote programs, so it is made
// printable and bounded.
func failure(code *fault.Code, format string, args ...any) *nodelink.Error {
	message := strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, fmt.Sprintf(format, args...))
	return &nodelink.Error{Code: code.Name, Message: fault.Clip(strings.TrimSpace(message), maxErrorMessage)}
}

// explain returns err, which interrupted operation, for the controller. An error that has a code
// keeps it; any other gets fallback.
func explain(err error, fallback *fault.Code, operation string) *nodelink.Error {
	var coded *nodelink.Error
	switch {
	case errors.As(err, &coded):
		return coded
	case isDiskFull(err):
		return failure(fault.SandboxDiskFull, "%s: the sandbox's disk is full; a run gets a larger one with --disk", operation)
	}
	if detail := (*fault.Error)(nil); errors.As(err, &detail) {
		if detail.Cause != nil {
			return failure(detail.Code, "%s: %v", detail.Message, detail.Cause)
		}
		return failure(detail.Code, "%s", detail.Message)
	}
	return failure(fallback, "%s: %v", operation, err)
}
