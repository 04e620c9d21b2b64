// Package recording defines the files in which a volume holds recorded downloads.
//
// All files are in the volume's top directory. Each body is a file that is named after its SHA-256. Each task has an
// index, which has one Entry per line in JSON. A tenant can write any bytes to a volume, so readers trust none of them.
package recording

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// IndexSuffix turns the name of a task into the name of its index.
const IndexSuffix = ".jsonl"

// The limits of a recording.
const (
	MaxEntries    = 100_000  // in one index
	MaxIndexBytes = 64 << 20 // of one index
	MaxLineBytes  = 32 << 10 // of one entry, with its line break
	MaxBodyBytes  = 16 << 30
	maxURLBytes   = 8 << 10
	maxFieldBytes = 1 << 10 // of a method or an Accept header
)

// ErrDamaged is the cause of every error that reports invalid content.
var ErrDamaged = errors.New("the recording is damaged")

// Key identifies a request. All of its text is printable ASCII.
type Key struct {
	Method string `json:"method"`
	URL    string `json:"url"`
	Accept string `json:"accept,omitempty"` // registries serve several formats at one URL
}

// Entry is the response to a GET request. For any other method it has only a Key, and says that the
// recorded run made this request and had to do without a response.
type Entry struct {
	Key
	Status int               `json:"status,omitempty"`
	Header map[string]string `json:"header,omitempty"`
	SHA256 string            `json:"sha256,omitempty"` // of the body, in hexadecimal
	Size   int64             `json:"size,omitempty"`
}

// storedHeaders describe a body or lead to another. All others are dropped, among them cookies.
var storedHeaders = []string{
	"Content-Type", "Content-Encoding", "Content-Disposition", "Etag", "Last-Modified", "Location", "Link", "Www-Authenticate",
	"X-Checksum-Md5", "X-Checksum-Sha1", "X-Checksum-Sha256", "X-Checksum-Sha512", // Maven
	"X-Repo-Commit", "X-Linked-Etag", "X-Linked-Size", // Hugging Face
}

// storedStatuses are the answers that a server would repeat. Package indexes also use 401 and 403 for an unknown name.
var storedStatuses = []int{
	http.StatusOK, http.StatusNoContent, http.StatusMovedPermanently, http.StatusFound, http.StatusSeeOther, http.StatusTemporaryRedirect,
	http.StatusPermanentRedirect, http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusGone,
}

// NewEntry returns the entry for a response, without its body. It returns false if the response must not be stored.
func NewEntry(key Key, status int, header http.Header) (Entry, bool) {
	e := Entry{Key: key, Status: status, Header: map[string]string{}}
	for _, name := range storedHeaders {
		if values := header.Values(name); len(values) > 0 {
			e.Header[name] = strings.Join(slices.Compact(slices.Clone(values)), ", ")
		}
	}
	rateLimited := status == http.StatusForbidden && (header.Get("Retry-After") != "" || header.Get("X-Ratelimit-Remaining") == "0")
	return e, slices.Contains(storedStatuses, status) && !rateLimited
}

// Escape percent-encodes the bytes that a Key must not have.
func Escape(s string) string {
	var b strings.Builder
	for _, c := range []byte(s) {
		if unprintable(rune(c)) {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}

func unprintable(r rune) bool { return r < ' ' || r > '~' }

// Valid reports whether an index can have this key.
func (k Key) Valid() bool {
	return len(k.URL) <= maxURLBytes && len(k.Method) <= maxFieldBytes && len(k.Accept) <= maxFieldBytes &&
		httpguts.ValidHeaderFieldName(k.Method) && !strings.ContainsFunc(k.URL+k.Accept, unprintable) &&
		(strings.HasPrefix(k.URL, "http://") || strings.HasPrefix(k.URL, "https://"))
}

func (e Entry) valid() bool {
	if e.Method != http.MethodGet {
		return e.Valid() && e.Status == 0 && len(e.Header) == 0 && e.SHA256 == "" && e.Size == 0
	}
	for name, value := range e.Header {
		if !slices.Contains(storedHeaders, name) || !httpguts.ValidHeaderFieldValue(value) {
			return false
		}
	}
	isDigest := len(e.SHA256) == 64 && strings.Trim(e.SHA256, "0123456789abcdef") == "" // It becomes a file name.
	return e.Valid() && isDigest && slices.Contains(storedStatuses, e.Status) && e.Size >= 0 && e.Size <= MaxBodyBytes
}

// Line returns the entry as a line of an index, or false if no index can have it.
func (e Entry) Line() ([]byte, bool) {
	var line bytes.Buffer
	encoder := json.NewEncoder(&line)
	encoder.SetEscapeHTML(false) // so that a search for a URL finds it
	err := encoder.Encode(e)
	return line.Bytes(), err == nil && line.Len() <= MaxLineBytes && e.valid()
}

// ParseLine is the inverse of Entry.Line.
func ParseLine(line []byte) (e Entry, _ error) {
	if len(line) > MaxLineBytes || json.Unmarshal(line, &e) != nil || !e.valid() {
		return Entry{}, ErrDamaged
	}
	return e, nil
}

// Scan calls visit with each entry of an index, and with the offset and length of its line. It returns the
// offset after the last entry. A last line without a line break is an interrupted write, and is skipped.
func Scan(index io.Reader, visit func(e Entry, offset int64, length int)) (end int64, _ error) {
	lines := bufio.NewReaderSize(index, MaxLineBytes)
	for number := 1; ; number++ {
		line, err := lines.ReadSlice('\n')
		switch {
		case errors.Is(err, io.EOF):
			return end, nil
		case errors.Is(err, bufio.ErrBufferFull):
			return end, fmt.Errorf("%w: line %d of its index is too long", ErrDamaged, number)
		case err != nil:
			return end, err
		case number > MaxEntries || end+int64(len(line)) > MaxIndexBytes:
			return end, fmt.Errorf("%w: its index is too large", ErrDamaged)
		}
		e, err := ParseLine(line)
		if err != nil {
			return end, fmt.Errorf("%w: line %d of its index is not a valid entry", err, number)
		}
		visit(e, end, len(line))
		end += int64(len(line))
	}
}
