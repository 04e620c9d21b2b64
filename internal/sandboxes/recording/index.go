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
	MaxEntries    = 100_000   // in one index
	MaxIndexBytes = 64 << 20  // of one index
	MaxLineBytes  = 128 << 10 // of one entry, with its line break
	MaxBodyBytes  = 16 << 30
	maxURLBytes   = 8 << 10
	maxFieldBytes = 1 << 10 // of each other field of a key
)

// ErrDamaged is the cause of every error that reports invalid content.
var ErrDamaged = errors.New("the recording is damaged")

// Key identifies a request. All of its text is printable ASCII.
type Key struct {
	Method string `json:"method"`
	URL    string `json:"url"`
	Accept string `json:"accept,omitempty"` // registries serve several formats at one URL
	// Part has the headers that ask for a range or set a condition.
	Part string `json:"part,omitempty"`
	// Protocol is the header Git-Protocol, and Fetch is the digest of what a Git client has asked for.
	Protocol string `json:"protocol,omitempty"`
	Fetch    string `json:"fetch,omitempty"`
}

// Entry is one answer to a request. The answers that one recorder got for one key replay in their order. An entry
// without a status says that the recorded run made a request that was refused, and had to do without an answer.
type Entry struct {
	Key
	Status int `json:"status,omitempty"`
	// Header has the values of a repeated header on separate lines.
	Header map[string]string `json:"header,omitempty"`
	SHA256 string            `json:"sha256,omitempty"` // of the body, in hexadecimal
	Size   int64             `json:"size,omitempty"`
	// Recorder identifies the sandbox that got the answer. Its answers replace those of an earlier recorder.
	// It is empty in recordings of 0.6.0, which have only a few of each answer's headers.
	Recorder string `json:"recorder,omitempty"`
}

// Transient reports whether the answer is an error that the server would not have repeated for long.
func (e Entry) Transient() bool {
	rateLimited := e.Status == http.StatusForbidden && (e.Header["Retry-After"] != "" || e.Header["X-Ratelimit-Remaining"] == "0")
	return rateLimited || e.Status == http.StatusRequestTimeout || e.Status == http.StatusTooManyRequests || e.Status >= http.StatusInternalServerError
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
	fields := []string{k.Method, k.Accept, k.Part, k.Protocol, k.Fetch}
	return len(k.URL) <= maxURLBytes && !slices.ContainsFunc(fields, func(f string) bool { return len(f) > maxFieldBytes }) &&
		httpguts.ValidHeaderFieldName(k.Method) && !strings.ContainsFunc(k.URL+strings.Join(fields, ""), unprintable) &&
		(strings.HasPrefix(k.URL, "http://") || strings.HasPrefix(k.URL, "https://"))
}

func (e Entry) valid() bool {
	if e.Method != http.MethodGet && e.Method != http.MethodHead && e.Fetch == "" {
		return e.Valid() && e.Status == 0 && len(e.Header) == 0 && e.SHA256 == "" && e.Size == 0
	}
	for name, value := range e.Header {
		if !keepsHeader(name) || !httpguts.ValidHeaderFieldValue(strings.ReplaceAll(value, "\n", "")) {
			return false
		}
	}
	isDigest := len(e.SHA256) == 64 && strings.Trim(e.SHA256, "0123456789abcdef") == "" // It becomes a file name.
	return e.Valid() && isDigest && e.Status >= http.StatusOK && e.Status <= 999 && e.Size >= 0 && e.Size <= MaxBodyBytes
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
