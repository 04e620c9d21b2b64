package httpapi

import (
	"cmp"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
)

const maxSearchBytes = 256

// SearchParam describes the parameter q of a list, which searches the given fields.
func SearchParam(fields string) openapi.Param {
	return Query("q", "filter by a part of "+fields+", in any case")
}

// ParseText returns a parameter that holds text to search for, without surrounding spaces.
func ParseText(q url.Values, name string) (string, error) {
	text := strings.TrimSpace(q.Get(name))
	if len(text) > maxSearchBytes || !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
		return "", fault.New(fault.InvalidInput, "%s: must be at most %d bytes of text, without control characters", name, maxSearchBytes)
	}
	return text, nil
}

// ParseTime returns a parameter that holds a time, or the zero time if it is absent.
func ParseTime(q url.Values, name string) (t time.Time, err error) {
	if given := q.Get(name); given != "" {
		if t, err = time.Parse(time.RFC3339Nano, given); err != nil {
			return t, fault.New(fault.InvalidInput, "%s %.64q: must be an RFC 3339 time", name, given)
		}
	}
	return t, nil
}

// ParseBool returns a parameter that is true or false, and false if it is absent.
func ParseBool(q url.Values, name string) (bool, error) {
	b, err := strconv.ParseBool(cmp.Or(q.Get(name), "false"))
	if err != nil {
		return false, fault.New(fault.InvalidInput, "%s %.20q: must be true or false", name, q.Get(name))
	}
	return b, nil
}
