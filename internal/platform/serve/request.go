package serve

import (
	"bytes"
	"net/http"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/decode"
)

// maxParams is the limit of net/url, which silently drops a longer query.
const maxParams = 10_000

func checkQuery(r *http.Request) error {
	if n := strings.Count(r.URL.RawQuery, "&") + 1; n > maxParams {
		return fault.New(fault.InvalidInput, "the query has %d parameters, at most %d", n, maxParams)
	}
	return nil
}

// ReadJSON reads one JSON value of at most limit bytes into v, within the memory
// budget of package decode. Its error is a fault.InvalidInput.
func ReadJSON(r *http.Request, limit int64, v any) error {
	_, err := ReadJSONWarn(r, limit, v)
	return err
}

// ReadJSONWarn is ReadJSON that also returns the fields of the body that v does
// not have, as paths such as a.b. They have no effect and may be misspellings.
func ReadJSONWarn(r *http.Request, limit int64, v any) (unknown []string, err error) {
	body, err := decode.ReadBody(r.Body, limit)
	if err != nil {
		return nil, err
	}
	if unknown, err = decode.JSON(body, v); err != nil {
		return nil, err
	}
	return unknown, nil
}

// ReadOptionalJSON is ReadJSON for a body that may be absent or null, which leaves
// v unchanged.
func ReadOptionalJSON(r *http.Request, limit int64, v any) error {
	body, err := decode.ReadBody(r.Body, limit)
	if err == nil && len(bytes.TrimSpace(body)) > 0 {
		_, err = decode.JSON(body, v)
	}
	return err
}
