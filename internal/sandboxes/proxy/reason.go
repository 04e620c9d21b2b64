package proxy

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"time"
)

// net/http replaces the reason phrase of a status line. Before version 2.9, E2B's code interpreter
// SDK for JavaScript shows nothing else of a 400, so the interpreter asks to keep it with this header.
const (
	keepReasonHeader = "X-Paddock-Keep-Reason"
	maxReasonBody    = 4096
)

// verbatim passes a response from keepReason to the error handler, which can write it.
type verbatim struct{ response http.Response }

func (v *verbatim) Error() string { return v.response.Status }

func keepReason(resp *http.Response) error {
	// The outgoing request has the client's protocol version, and HTTP/2 has no reason phrases. relay would
	// reset the connection of a refused upgrade.
	if resp.StatusCode != http.StatusBadRequest || resp.Header.Get(keepReasonHeader) == "" || resp.Request.ProtoMajor != 1 || resp.Request.Header.Get("Upgrade") != "" ||
		resp.ContentLength < 0 || resp.ContentLength > maxReasonBody || strings.ContainsFunc(resp.Status, func(c rune) bool { return c < ' ' || c > '~' }) {
		return nil
	}
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	v := &verbatim{*resp}
	v.response.Body, v.response.Close = io.NopCloser(bytes.NewReader(body)), true
	return v
}

// write sends the response and closes the connection. It reports false if it could not take the connection over.
func (v *verbatim) write(w http.ResponseWriter) bool {
	conn, buffer, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return false
	}
	defer conn.Close()
	if conn.SetWriteDeadline(time.Now().Add(idleTimeout)) == nil && v.response.Write(buffer) == nil {
		_ = buffer.Flush() // the client may have left
	}
	return true
}
