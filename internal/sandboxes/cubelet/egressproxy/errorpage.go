package egressproxy

import (
	"bufio"
	"bytes"
	"io"
	"net/http"
	"net/http/httputil"
	"strconv"
	"strings"

	"github.com/paddock-dev/paddock/internal/platform/proxywire"
)

// screenError keeps the upstream proxy's error pages from the sandbox, because they can quote a request with
// the proxy's password or an injected secret. It returns the body to send and its size, or the proxy's refusal.
func (c *serverConn) screenError(r *response, body *bufio.Reader, size int64) (*bufio.Reader, int64, error) {
	header := http.Header{}
	for name, value := range r.header.all() {
		header.Add(name, value)
	}
	if proxywire.FromProxy(r.status, header) {
		return nil, 0, proxywire.RefusalOf(r.status, header)
	}
	if c.origin == "" || c.via.User == nil { // the request had no password
		return body, size, nil
	}
	// Not every proxy marks its pages.
	page, whole := readPage(body, size)
	text, readable := proxywire.DecodePage(page, header.Get("Content-Encoding"))
	if proxywire.QuotesAuthorization(r.line+strings.Join(r.header, "\n")+string(text), c.via.User) {
		return nil, 0, proxywire.RefusalOf(r.status, header)
	}
	if size == 0 {
		return body, 0, nil
	}
	if !whole || !readable {
		page = nil
		r.header.remove("Content-Encoding")
	}
	if !whole || size == untilClose {
		r.header.set("Connection", "close")
	}
	r.header.remove("Transfer-Encoding")
	r.header.remove("Trailer")
	r.header.set("Content-Length", strconv.Itoa(len(page)))
	return bufio.NewReader(bytes.NewReader(page)), int64(len(page)), nil
}

// readPage reads a body of at most proxywire.MaxErrorPage bytes.
func readPage(from *bufio.Reader, size int64) (page []byte, whole bool) {
	body := io.Reader(from)
	if size == chunked {
		body = httputil.NewChunkedReader(from)
	} else if size != untilClose {
		body = io.LimitReader(from, size)
	}
	page, err := io.ReadAll(io.LimitReader(body, proxywire.MaxErrorPage+1))
	if err != nil || len(page) > proxywire.MaxErrorPage || int64(len(page)) < size {
		return page, false
	}
	if size == chunked {
		_, err = (&lineReader{r: from}).fields()
	}
	return page, err == nil
}
