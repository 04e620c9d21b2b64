package dockerapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/paddock-dev/paddock/internal/fault"
)

// statusError is an error in Docker's terms. Clients act on its status, and on some of its words.
type statusError struct {
	status  int
	message string
}

func (e *statusError) Error() string { return e.message }

func errorf(status int, format string, args ...any) error {
	return &statusError{status, fmt.Sprintf(format, args...)}
}

func invalid(format string, args ...any) error { return errorf(http.StatusBadRequest, format, args...) }

func conflict(format string, args ...any) error { return errorf(http.StatusConflict, format, args...) }

func noSuchContainer(ref string) error {
	return errorf(http.StatusNotFound, "No such container: %.300s", ref)
}

func noSuchImage(ref string) error { return errorf(http.StatusNotFound, "No such image: %.600s", ref) }

// describe returns the status and the message of a response. Docker's clients take 404 and 409 for statements
// about a container or an image, so no fault of Paddock gets those by accident.
func describe(err error) (status int, message string) {
	if e, ok := errors.AsType[*statusError](err); ok {
		return e.status, e.message
	}
	message = err.Error()
	if remedy := fault.Describe(err).Remedy; remedy != "" && fault.Of(err) != fault.Internal {
		message += "; " + remedy
	}
	switch fault.Of(err).Class {
	case fault.ClassInvalid:
		return http.StatusBadRequest, message
	case fault.ClassForbidden:
		return http.StatusForbidden, message
	}
	return http.StatusInternalServerError, message
}

func writeError(w http.ResponseWriter, err error) {
	status, message := describe(err)
	_ = reply(w, status, object{"message": message}) // never fails
}

// object is a JSON object in a response.
type object = map[string]any

// reply sends a response, with a JSON body unless body is nil. It returns nil, so that a handler can end with it.
func reply(w http.ResponseWriter, status int, body any) error { //nolint:unparam // see above
	if body == nil {
		w.WriteHeader(status)
		return nil
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(body) // the client may have left
	return nil
}
