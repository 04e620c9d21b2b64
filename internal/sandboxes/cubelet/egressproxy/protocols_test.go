package egressproxy

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

func TestBothSidesUseTheVersionOfADirectConnection(t *testing.T) {
	w := newWorld(t)
	w.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) { w.Header().Set("Version", r.Proto) })
	b := w.sandbox(usualPolicy())
	for name, server := range map[string]int{"api.test": 2, "old.api.test": 1} {
		for i, c := range []*http.Client{b.http1, b.http2} {
			r, err := c.Post("https://"+name, "text/plain", strings.NewReader("body"))
			check(t, err)
			check(t, r.Body.Close())
			if r.ProtoMajor != min(i+1, server) || r.Header.Get("Version") != r.Proto {
				t.Errorf("%s: client %d got %s %s, and the server %q", name, i+1, r.Proto, r.Status, r.Header.Get("Version"))
			}
		}
	}
}

func TestGRPCStreamsAndStatuses(t *testing.T) {
	w := newWorld(t)
	w.mux.Handle("/test/Echo", grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error {
		for m := new(wrapperspb.StringValue); s.RecvMsg(m) == nil; {
			_ = s.SendMsg(wrapperspb.String(m.GetValue() + strings.Join(metadata.ValueFromIncomingContext(s.Context(), "authorization"), "")))
		}
		return status.Error(codes.OutOfRange, "in the trailer")
	})))
	w.mux.HandleFunc("/test/Fail", func(w http.ResponseWriter, r *http.Request) { // one frame, as from gRPC's own server
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header()["Content-Type"], w.Header()["Grpc-Status"], w.Header()["Content-Length"] = []string{"application/grpc"}, []string{"5"}, nil
	})
	b := w.sandbox(usualPolicy())
	for port, secret := range map[string]string{"443": token, "80": ""} {
		security := credentials.NewTLS(b.tls(""))
		if port == "80" {
			security = insecure.NewCredentials()
		}
		c, err := grpc.NewClient("passthrough:api.test:"+port, grpc.WithTransportCredentials(security), grpc.WithDefaultCallOptions(grpc.WaitForReady(true)),
			grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return b.dial(ctx, "", address) }))
		check(t, err)
		defer c.Close()
		s, err := c.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/test/Echo")
		check(t, err)
		m := new(wrapperspb.StringValue)
		for _, text := range []string{"one", "two"} {
			check(t, s.SendMsg(wrapperspb.String(text)))
			if check(t, s.RecvMsg(m)); m.GetValue() != text+secret {
				t.Errorf("port %s: got %v", port, m)
			}
		}
		check(t, s.CloseSend())
		if err := s.RecvMsg(m); status.Code(err) != codes.OutOfRange {
			t.Errorf("port %s: the stream ended with %v", port, err)
		}
		if err := c.Invoke(t.Context(), "/test/Fail", m, m); status.Code(err) != codes.NotFound {
			t.Errorf("port %s: the call ended with %v", port, err)
		}
	}
}

// serveWebSocket answers each message with the Authorization header of the handshake.
func serveWebSocket(w http.ResponseWriter, r *http.Request) {
	c, err := websocket.Accept(w, r, nil)
	if err != nil {
		return
	}
	defer c.CloseNow()
	for err == nil {
		if _, _, err = c.Read(context.Background()); err == nil {
			err = c.Write(context.Background(), websocket.MessageText, []byte(r.Header.Get("Authorization")))
		}
	}
}

// webSocket returns a function that exchanges one message, or returns "closed".
func (b *box) webSocket(url string) func() string {
	ctx := b.w.t.Context()
	c, _, err := websocket.Dial(ctx, url, &websocket.DialOptions{HTTPClient: b.http1}) //nolint:bodyclose // the library closes it
	check(b.w.t, err)
	b.w.t.Cleanup(func() { _ = c.CloseNow() })
	return func() string {
		_ = c.Write(ctx, websocket.MessageText, bytes.Repeat([]byte("ping"), 5000))
		if _, text, err := c.Read(ctx); err == nil {
			return string(text)
		}
		return "closed"
	}
}

func TestWebSocketsAreTheOnlyUpgrade(t *testing.T) {
	w := newWorld(t)
	w.mux.HandleFunc("/ws", serveWebSocket)
	w.mux.HandleFunc("/upgrade", func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header["Upgrade"]) })
	b := w.sandbox(usualPolicy())
	b.want("GET https://api.test/", token) // leaves an HTTP/2 connection in the pool
	for url, want := range map[string]string{"wss://api.test/ws": token, "ws://api.test/ws": "", "wss://cdn.test/ws": ""} {
		if got := b.webSocket(url)(); got != want {
			t.Errorf("%s: got %q", url, got)
		}
	}
	b.want("GET http://api.test/upgrade Connection Upgrade Upgrade h2c", "200 []")
}

func TestResponsesStreamAndATruncationShows(t *testing.T) {
	w, abort := newWorld(t), make(chan struct{})
	w.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		w.Header()["Content-Length"], w.Header()["Content-Type"] = r.URL.Query()["size"], nil
		fmt.Fprint(w, "first")
		_ = http.NewResponseController(w).Flush()
		<-abort
		panic(http.ErrAbortHandler)
	})
	b := w.sandbox(usualPolicy())
	for _, url := range []string{"https://api.test/", "https://api.test/?size=99", "https://old.api.test/", "http://cdn.test/?size=99"} {
		for _, c := range []*http.Client{b.http1, b.http2} {
			r, err := c.Get(url)
			check(t, err)
			defer r.Body.Close()
			_, err = io.ReadFull(r.Body, make([]byte, len("first")))
			check(t, err)
			abort <- struct{}{}
			if _, err := io.ReadAll(r.Body); err == nil || r.Header.Get("Content-Type") != "" {
				t.Errorf("%s: error %v, header %v", url, err, r.Header)
			}
		}
	}
}

func TestLargeBodiesInBothDirectionsAtOnce(t *testing.T) {
	w, data := newWorld(t), make([]byte, 3<<20)
	_, _ = rand.Read(data)
	w.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).EnableFullDuplex()
		_, _ = io.Copy(w, r.Body)
	})
	b := w.sandbox(usualPolicy())
	for _, url := range []string{"https://api.test", "https://old.api.test", "https://cdn.test"} {
		for _, c := range []*http.Client{b.http1, b.http2} {
			r, err := c.Post(url, "", bytes.NewReader(data))
			check(t, err)
			defer r.Body.Close()
			if got, err := io.ReadAll(r.Body); err != nil || !bytes.Equal(got, data) {
				t.Errorf("%s with %s: %d bytes, %v", url, r.Proto, len(got), err)
			}
		}
	}
}

func TestARelayKeepsAHalfCloseAndCountsEveryByte(t *testing.T) {
	w := newWorld(t)
	w.mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		c, buffered, _ := http.NewResponseController(w).Hijack()
		defer c.Close()
		all, _ := io.ReadAll(buffered)
		_, _ = c.Write(all)
	})
	c := w.sandbox(netpolicy.Policy{Internet: true}).connect(publicIP + ":80")
	data := strings.Repeat(rand.Text(), 40_000)
	sent, err := fmt.Fprint(c, "GET / HTTP/1.0\r\n\r\n", data)
	check(t, err)
	check(t, c.(stream).CloseWrite())
	got, err := io.ReadAll(c)
	if e := w.logged("", ""); err != nil || string(got) != data || e.Sent != int64(sent) || e.Received != int64(len(data)) {
		t.Errorf("sent %d, received %d, %v; logged %+v", sent, len(got), err, e)
	}
}

func TestAnAnswerBeforeTheUploadEndsAnnouncesTheClose(t *testing.T) {
	w := newWorld(t)
	w.mux.HandleFunc("/ignore", func(w http.ResponseWriter, _ *http.Request) { _ = http.NewResponseController(w).EnableFullDuplex() })
	w.mux.HandleFunc("/read", func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) })
	b := w.sandbox(usualPolicy())
	c := tls.Client(b.connect("api.test:443"), b.tls("api.test"))
	responses := bufio.NewReader(c)
	exchange := func(text string, status int, closes bool) {
		t.Helper()
		fmt.Fprint(c, text)
		r, err := http.ReadResponse(responses, nil)
		check(t, err)
		defer r.Body.Close()
		if _, err := io.ReadAll(r.Body); err != nil || r.StatusCode != status || r.Close != closes {
			t.Fatalf("%q: %s, closes: %t, %v", text, r.Status, r.Close, err)
		}
	}
	const header = " HTTP/1.1\r\nHost: api.test\r\nContent-Length: 4\r\n"
	exchange("POST /read"+header+"Expect: 100-continue\r\n\r\n", http.StatusContinue, false)
	exchange("body", http.StatusOK, false)
	exchange("POST /ignore"+header+"\r\nbo", http.StatusOK, true)
}

func TestAServerCanEndAStreamThatTheClientKeepsOpen(t *testing.T) {
	w := newWorld(t)
	w.mux.HandleFunc("/reset", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	b := w.sandbox(usualPolicy())
	for path, want := range map[string]string{"/": token, "/reset": errResponse.reason} {
		body, sender := io.Pipe()
		defer sender.Close()
		r, err := b.http2.Post("https://api.test"+path, "", body)
		check(t, err)
		defer r.Body.Close()
		if got, err := io.ReadAll(r.Body); err != nil || !strings.Contains(string(got), want) {
			t.Errorf("%s: %q, %v", path, got, err)
		}
	}
}

func TestEitherSideEndsTheOthersConnection(t *testing.T) {
	w, servers := newWorld(t), make(chan net.Conn)
	w.mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		c, _, _ := http.NewResponseController(w).Hijack()
		_ = c.SetDeadline(time.Now().Add(patience))
		servers <- c
	})
	b := w.sandbox(usualPolicy())
	for _, response := range []string{"", oddResponse, "HTTP/1.0 200 OK\r\n\r\nto the end", "HTTP/1.1 103 Hint\r\n\r\nHTTP/1.1 304 Same\r\nContent-Length: 5\r\n\r\n"} {
		for _, programEnds := range []bool{true, response == ""} {
			c := tls.Client(b.connect("api.test:443"), b.tls("api.test"))
			fmt.Fprint(c, "GET / HTTP/1.1\r\nHost: api.test\r\n\r\n")
			server, got := <-servers, make([]byte, len(response))
			defer server.Close()
			fmt.Fprint(server, response)
			if _, err := io.ReadFull(c, got); err != nil || string(got) != response {
				t.Fatalf("got %q, %v; want %q", got, err, response)
			}
			if programEnds {
				check(t, c.Close())
				wantClosed(t, server)
			} else {
				check(t, server.Close())
				wantClosed(t, c)
			}
		}
	}
	if e := w.logged("api.test", errResponse.reason); e.Connections > 0 {
		t.Errorf("a failure was logged: %+v", e)
	}
}

func TestTrailersOfARequestArrive(t *testing.T) {
	w := newWorld(t)
	w.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Got", r.Trailer.Get("Checksum")+r.Trailer.Get("X-Http-Method"))
	})
	b := w.sandbox(usualPolicy())
	for _, c := range []*http.Client{b.http1, b.http2} {
		request, err := http.NewRequest(http.MethodPut, "https://api.test", io.MultiReader(strings.NewReader("body")))
		check(t, err)
		request.Trailer = http.Header{"Checksum": {"1"}, "X-Http-Method": {"DELETE"}}
		r, err := c.Do(request)
		check(t, err)
		if check(t, r.Body.Close()); r.Header.Get("Got") != "1" {
			t.Errorf("%s: %v", r.Proto, r.Header)
		}
	}
}
