package egressproxy

import (
	"bufio"
	"errors"
	"io"
	"iter"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// The sizes of a body without a Content-Length.
const chunked, untilClose = -1, -2

// fields are the lines of an HTTP/1 header or trailer, in their order and spelling.
type fields []string

func cutField(line string) (name, value string) {
	name, value, _ = strings.Cut(line, ":")
	return name, strings.Trim(value, " \t")
}

func (f fields) all() iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for _, line := range f {
			if !yield(cutField(line)) {
				return
			}
		}
	}
}

func named(line, name string) bool {
	return len(line) > len(name) && line[len(name)] == ':' && strings.EqualFold(line[:len(name)], name)
}

func (f fields) values(name string) (values []string) {
	for _, line := range f {
		if named(line, name) {
			_, value := cutField(line)
			values = append(values, value)
		}
	}
	return values
}

func (f fields) hasToken(name, token string) bool {
	return httpguts.HeaderValuesContainsToken(f.values(name), token)
}

func (f *fields) remove(name string) {
	*f = slices.DeleteFunc(*f, func(line string) bool { return named(line, name) })
}

// set leaves one field of that name, with the place and the spelling of the first.
func (f *fields) set(name, value string) {
	at := len(*f)
	if i := slices.IndexFunc(*f, func(line string) bool { return named(line, name) }); i >= 0 {
		at, name = i, (*f)[i][:len(name)]
	}
	f.remove(name)
	*f = slices.Insert(*f, at, name+": "+value)
}

func invalidField(line string) bool {
	name, value, ok := strings.Cut(line, ":")
	return !ok || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value)
}

// contentLength returns the one size that all Content-Length fields state.
func (f fields) contentLength() (size int64, ok bool) {
	values := slices.Compact(f.values("Content-Length"))
	if len(values) != 1 {
		return 0, false
	}
	n, err := strconv.ParseUint(values[0], 10, 63)
	return int64(n), err == nil
}

// closes reports whether a message with these fields is the last on its connection.
func (f fields) closes(version string) bool {
	return f.hasToken("Connection", "close") || version == "HTTP/1.0" && !f.hasToken("Connection", "keep-alive")
}

func (f fields) upgradesToWebSocket() bool {
	protocols := f.values("Upgrade")
	return len(protocols) == 1 && strings.EqualFold(protocols[0], "websocket") && f.hasToken("Connection", "upgrade")
}

// writeLines leaves its errors to the next Flush.
func writeLines(w *bufio.Writer, lines ...string) {
	for _, line := range lines {
		_, _ = w.WriteString(line)
		_, _ = w.WriteString("\r\n")
	}
}

func (f fields) writeAfter(w *bufio.Writer, first string) {
	writeLines(w, first)
	writeLines(w, f...)
	writeLines(w, "")
}

// lineReader reads at most maxHeader bytes of lines.
type lineReader struct {
	r    *bufio.Reader
	read int
}

func (l *lineReader) line() (string, error) {
	for line := ""; ; {
		part, err := l.r.ReadSlice('\n')
		if l.read += len(part); l.read > maxHeader {
			return "", errNoRequest
		}
		if line += string(part); !errors.Is(err, bufio.ErrBufferFull) {
			return strings.TrimSuffix(strings.TrimSuffix(line, "\n"), "\r"), err
		}
	}
}

// fields reads up to an empty line. It joins folded lines, which some servers would take for fields.
func (l *lineReader) fields() (f fields, _ error) {
	for field := []string(nil); ; {
		line, err := l.line()
		if rest := strings.TrimLeft(line, " \t"); err == nil && rest != line && len(field) > 0 {
			field = append(field, rest)
			continue
		}
		if len(field) > 0 {
			f = append(f, strings.Join(field, " "))
		}
		if line == "" || err != nil {
			return f, err
		}
		field = append(field[:0], line)
	}
}

// request is the head of an HTTP/1 request.
type request struct {
	method, version string
	origin          string // the scheme and host of an absolute target
	target          string // the rest of it
	host            string
	header          fields
	size            int64 // of the body
}

// readRequest reads a request's head. The server must find the same host and the same end as the proxy,
// so fields that state those are normalized, and a contradiction is errNoRequest.
func readRequest(from *bufio.Reader) (*request, error) {
	lines := lineReader{r: from}
	line, err := lines.line()
	if err != nil {
		return nil, err
	}
	words := strings.SplitN(line, " ", 3)
	if len(words) != 3 || !httpguts.ValidHeaderFieldName(words[0]) || words[2] != "HTTP/1.1" && words[2] != "HTTP/1.0" {
		return nil, errNoRequest
	}
	r := &request{method: words[0], target: words[1], version: words[2]}
	if r.header, err = lines.fields(); err != nil {
		return nil, err
	}
	hopByHop := func(name string) bool { return r.header.hasToken("Connection", name) }
	if slices.ContainsFunc(r.header, invalidField) || !r.findHost() || !r.findSize() || slices.ContainsFunc(framingFields, hopByHop) {
		return nil, errNoRequest
	}
	return r, nil
}

var framingFields = []string{"Host", "Content-Length", "Transfer-Encoding"}

func (r *request) findHost() (ok bool) {
	hosts := r.header.values("Host")
	if scheme, rest, ok := strings.Cut(r.target, "://"); ok && (strings.EqualFold(scheme, "http") || strings.EqualFold(scheme, "https")) {
		r.host = rest[:strings.IndexAny(rest+"/", "/?")]
		r.origin, r.target = scheme+"://"+r.host, "/"+strings.TrimPrefix(rest[len(r.host):], "/")
	} else if len(hosts) == 0 {
		return true
	} else {
		r.host = hosts[0]
	}
	r.header.set("Host", r.host)
	return len(hosts) <= 1 && httpguts.ValidHostHeader(r.host)
}

func (r *request) findSize() (ok bool) {
	if codings := r.header.values("Transfer-Encoding"); len(codings) > 0 {
		r.size = chunked
		r.header.remove("Content-Length")
		r.header.set("Transfer-Encoding", "chunked")
		return len(codings) == 1 && strings.EqualFold(codings[0], "chunked") && r.version == "HTTP/1.1"
	}
	if len(r.header.values("Content-Length")) == 0 {
		return true
	}
	r.size, ok = r.header.contentLength()
	r.header.set("Content-Length", strconv.FormatInt(r.size, 10))
	return ok
}

// response is the head of an HTTP/1 response.
type response struct {
	line, version string
	status        int
	header        fields
}

// readResponse leaves it to the program to judge the fields.
func readResponse(from *bufio.Reader) (r response, err error) {
	lines := lineReader{r: from}
	if r.line, err = lines.line(); err != nil {
		return r, err
	}
	words := strings.Fields(r.line)
	if len(words) < 2 || !strings.HasPrefix(words[0], "HTTP/1.") || len(words[1]) != 3 {
		return r, errResponse
	}
	if r.status, err = strconv.Atoi(words[1]); err == nil {
		r.version = words[0]
		r.header, err = lines.fields()
	}
	return r, err
}

func (r response) size(method string) int64 {
	switch size, ok := r.header.contentLength(); {
	case method == http.MethodHead || r.status == http.StatusNoContent || r.status == http.StatusNotModified:
		return 0
	case r.header.hasToken("Transfer-Encoding", "chunked"):
		return chunked
	case ok:
		return size
	}
	return untilClose
}

// flow is one direction of an HTTP/1 connection. It sends what it has before it waits for more.
type flow struct {
	in  *bufio.Reader
	out *bufio.Writer
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func newFlow(to io.Writer, from io.Reader) flow {
	out := bufio.NewWriter(to)
	return flow{out: out, in: bufio.NewReaderSize(readerFunc(func(p []byte) (int, error) {
		if out.Flush() != nil {
			return 0, errWrite
		}
		return from.Read(p)
	}), 4000)} // not a common size of messages; see copyRest
}

// awaitMessage waits for the first byte of a message. Some peers end the previous one with an extra line break.
func (f flow) awaitMessage() error {
	for {
		next, err := f.in.Peek(1)
		if err != nil || next[0] != '\r' && next[0] != '\n' {
			return err
		}
		_, _ = f.in.Discard(1) // it is buffered
	}
}

// copyBody copies a body of known size or in chunks. It calls atEnd before it writes the last part.
// atEnd gets the trailer, if any, and returns the one to send.
func (f flow) copyBody(size int64, atEnd func(fields) fields) error {
	if size == chunked {
		return f.copyChunks(atEnd)
	}
	buffer := buffers.Get()
	defer buffers.Put(buffer)
	for size > 0 {
		n, err := f.in.Read(buffer[:min(size, bufferSize)])
		if size -= int64(n); size == 0 {
			atEnd(nil)
		}
		if _, err := f.out.Write(buffer[:n]); err != nil {
			return errWrite
		}
		if err != nil && size > 0 {
			return err
		}
	}
	return nil
}

func (f flow) copyChunks(atEnd func(fields) fields) error {
	for {
		lines := lineReader{r: f.in}
		line, err := lines.line()
		if err != nil {
			return err
		}
		digits, _, _ := strings.Cut(line, ";") // parsers disagree on where an extension ends
		digits = strings.TrimRight(digits, " \t")
		size, err := strconv.ParseUint(digits, 16, 63)
		if err != nil || len(digits) > 16 {
			return errNoRequest
		}
		if size == 0 {
			trailer, err := lines.fields()
			if err == nil {
				slices.DeleteFunc(atEnd(trailer), func(line string) bool {
					name, _ := cutField(line)
					return invalidField(line) || !allowedInTrailer(name)
				}).writeAfter(f.out, digits)
			}
			return err
		}
		writeLines(f.out, digits)
		if err := f.copyBody(int64(size), func(fields) fields { return nil }); err != nil {
			return err
		}
		if line, err = lines.line(); err != nil {
			return err
		} else if line != "" {
			return errNoRequest
		}
		writeLines(f.out, "")
	}
}

// copyRest copies until the source ends, and returns io.EOF then. It holds no large buffer while that is idle.
func (f flow) copyRest() error {
	for {
		if _, err := f.in.Peek(1); err != nil {
			return err
		}
		buffer := buffers.Get()
		n, err := f.in.Read(buffer)
		_, failed := f.out.Write(buffer[:n])
		if n == f.in.Size() && f.out.Flush() == nil { // probably there is more
			n, err = f.in.Read(buffer)
			_, failed = f.out.Write(buffer[:n])
		}
		if buffers.Put(buffer); failed != nil {
			return errWrite
		}
		if err != nil {
			return err
		}
	}
}
