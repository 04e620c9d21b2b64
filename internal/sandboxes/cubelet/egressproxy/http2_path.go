package egressproxy

import (
	"bufio"
	"bytes"
	"errors"
	"net"
	"net/http"
	"strings"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// escapingConn is a program's HTTP/2 connection, with each % in a request's path escaped. net/http would
// otherwise reset a request for /100%, which is for its server to judge.
type escapingConn struct {
	net.Conn
	client   *client
	in       *bufio.Reader
	verbatim int          // bytes to pass before the next frame
	frames   bytes.Buffer // rewritten, and not yet read
	framer   *http2.Framer
	decoder  *hpack.Decoder
}

// originalURI undoes what an escapingConn did.
func originalURI(r *http.Request) string { return strings.ReplaceAll(r.RequestURI, "%25", "%") }

func newEscapingConn(c *client, conn net.Conn) *escapingConn {
	const tableSize = 4096 // the protocol's default
	e := &escapingConn{Conn: conn, client: c, in: bufio.NewReaderSize(conn, 512), verbatim: len(http2.ClientPreface)}
	e.framer, e.decoder = http2.NewFramer(&e.frames, e.in), hpack.NewDecoder(tableSize, nil)
	e.framer.SetMaxReadFrameSize(maxFrame)
	e.decoder.SetMaxStringLength(maxHeader)
	return e
}

func (e *escapingConn) Read(p []byte) (int, error) {
	const frameHeader = 9 // a length of three bytes, the type, and more
	if e.verbatim == 0 && e.frames.Len() == 0 {
		h, err := e.in.Peek(frameHeader)
		if err != nil {
			return 0, err
		}
		if http2.FrameType(h[3]) != http2.FrameHeaders {
			e.verbatim = frameHeader + int(h[0])<<16 + int(h[1])<<8 + int(h[2])
		} else if e.rewriteHeaders() != nil {
			return 0, errNoRequest // not a stream's error, after which net/http would continue
		}
	}
	if e.frames.Len() > 0 {
		return e.frames.Read(p)
	}
	n, err := e.in.Read(p[:min(len(p), e.verbatim)])
	e.verbatim -= n
	return n, err
}

// rewriteHeaders reads a HEADERS frame and its continuations.
func (e *escapingConn) rewriteHeaders() error {
	var block bytes.Buffer
	encoder, size := hpack.NewEncoder(&block), 0
	e.decoder.SetEmitFunc(func(f hpack.HeaderField) {
		if size > 2*maxHeader { // net/http refuses what it has by then
			return
		}
		if f.Name == ":path" {
			f.Value = strings.ReplaceAll(f.Value, "%", "%25")
		}
		size, f.Sensitive = size+int(f.Size()), true // so the encoder has no state
		_ = encoder.WriteField(f)                    // to memory
	})
	var out http2.HeadersFrameParam
	for ended, read := false, 0; !ended; {
		frame, err := e.framer.ReadFrame()
		var fragment []byte
		switch f := frame.(type) {
		case *http2.HeadersFrame:
			out = http2.HeadersFrameParam{StreamID: f.StreamID, EndStream: f.StreamEnded(), Priority: f.Priority}
			fragment, ended = f.HeaderBlockFragment(), f.HeadersEnded()
		case *http2.ContinuationFrame:
			fragment, ended = f.HeaderBlockFragment(), f.HeadersEnded()
		}
		if read += 1 + len(fragment); err != nil || read > 2*maxHeader {
			return errNoRequest
		}
		if _, err := e.decoder.Write(fragment); err != nil {
			return err
		}
	}
	out.BlockFragment = block.Next(maxFrame / 2) // leaves room for the priority
	out.EndHeaders = block.Len() == 0
	err := errors.Join(e.decoder.Close(), e.framer.WriteHeaders(out))
	for err == nil && block.Len() > 0 {
		fragment := block.Next(maxFrame)
		err = e.framer.WriteContinuation(out.StreamID, block.Len() == 0, fragment)
	}
	return err
}
