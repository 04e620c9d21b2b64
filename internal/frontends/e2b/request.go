package e2b

import (
	"bytes"
	"net/http"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/decode"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/roleapi"
)

const (
	maxBodyBytes = 1 << 20
	maxPage      = 100

	// E2B's default timeouts, in seconds: of its older routes, and of the /v2 ones.
	shortTimeout = 15
	longTimeout  = 300
)

// read decodes an optional JSON body. It rejects unknown fields, which would otherwise be ignored.
func (c *call) read(v any) error {
	body, err := decode.ReadBody(c.r.Body, maxBodyBytes)
	if err != nil || len(bytes.TrimSpace(body)) == 0 {
		return err
	}
	unknown, err := decode.JSON(body, v)
	if err == nil && len(unknown) > 0 {
		return unsupported("the field " + fault.Clip(strings.Join(unknown, ", "), 512))
	}
	return err
}

func (c *call) query(name string) string { return c.r.URL.Query().Get(name) }

// number returns an integer parameter of the query, or fallback if it is absent.
func (c *call) number(name string, fallback, low, high int64) (int64, error) {
	given := c.query(name)
	if given == "" {
		return fallback, nil
	}
	n, err := strconv.ParseInt(given, 10, 64)
	if err != nil || n < low || n > high {
		return 0, fault.New(fault.InvalidInput, "%s %.32q: must be an integer from %d to %d", name, given, low, high)
	}
	return n, nil
}

// timeoutOr returns the seconds of a timeout field for the master. E2B's 0 expires at once, so it
// becomes the master's shortest timeout.
func (c *call) timeoutOr(given *int64, fallback int64) (*int64, error) {
	if given == nil {
		return &fallback, nil
	}
	if *given == noTimeout && c.cube {
		return given, nil
	}
	if *given < 0 {
		return nil, fault.New(fault.InvalidInput, "timeout %d: must not be negative; -1 means none only if the API's URL ends in %s", *given, roleapi.CubeSandboxPrefix)
	}
	return new(max(*given, 1)), nil
}

func isFalse(b *bool) bool { return b != nil && !*b }

func (c *call) reply(status int, v any) error {
	serve.WriteJSON(c.w, status, v)
	return nil
}

// replyPage responds with a page of a list. next is empty on the last page.
func (c *call) replyPage(v any, next string) error {
	if next != "" {
		c.w.Header().Set("X-Next-Token", next)
	}
	return c.reply(http.StatusOK, v)
}

// done responds with 204 unless err is set.
func (c *call) done(err error) error {
	if err == nil {
		c.w.WriteHeader(http.StatusNoContent)
	}
	return err
}
