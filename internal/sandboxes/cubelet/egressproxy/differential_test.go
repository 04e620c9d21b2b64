package egressproxy

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httputil"
	"net/textproto"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/paddock-dev/paddock/test/tier"
)

// oddResponse has what net/http would change or add to.
const oddResponse = "HTTP/1.1 200 Fine\r\nx-lower: 1\r\nETag: \"1\"\r\nKeep-Alive: timeout=500\r\nx-lower:2\r\nContent-Length: 2\r\n\r\nok"

// record replaces the servers by ones that keep each request as it arrived. They use neither the proxy's parser nor net/http's.
func (w *world) record() (take func() []string) {
	check(w.t, w.plain.Close())
	check(w.t, w.secure.Close())
	keep := func(request string) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.requests = append(w.requests, request)
	}
	for _, l := range []net.Listener{w.listenOutside(":80"), tls.NewListener(w.listenOutside(":443"), w.serverTLS())} {
		w.t.Cleanup(func() { _ = l.Close() })
		go func() {
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				go func() {
					defer c.Close()
					if secure, ok := c.(*tls.Conn); ok && secure.Handshake() == nil && secure.ConnectionState().NegotiatedProtocol == "h2" {
						recordHTTP2(c, keep)
					} else {
						recordHTTP1(c, keep)
					}
				}()
			}
		}()
	}
	return func() (requests []string) {
		w.mu.Lock()
		defer w.mu.Unlock()
		requests, w.requests = w.requests, nil
		return requests
	}
}

func recordHTTP1(c net.Conn, keep func(string)) {
	var seen bytes.Buffer
	for r := textproto.NewReader(bufio.NewReader(io.TeeReader(c, &seen))); ; {
		_, _ = r.ReadLine()
		header, err := r.ReadMIMEHeader()
		if header.Get("Expect") != "" {
			fmt.Fprint(c, "HTTP/1.1 100 Continue\r\n\r\n")
		}
		if size, _ := strconv.Atoi(header.Get("Content-Length")); size > 0 {
			_, err = r.R.Discard(size)
		} else if header.Get("Transfer-Encoding") != "" {
			_, _ = io.Copy(io.Discard, httputil.NewChunkedReader(r.R))
			_, err = r.ReadMIMEHeader()
		}
		if err != nil {
			return
		}
		keep(string(seen.Next(seen.Len() - r.R.Buffered())))
		fmt.Fprint(c, oddResponse)
	}
}

// recordHTTP2 sorts the fields by name.
func recordHTTP2(c net.Conn, keep func(string)) {
	_, _ = io.CopyN(io.Discard, c, int64(len(http2.ClientPreface)))
	framer, streams := http2.NewFramer(c, c), map[uint32]string{}
	framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	_, _ = framer.WriteSettings(), framer.WriteWindowUpdate(0, 1<<30)
	for frame, err := framer.ReadFrame(); err == nil; frame, err = framer.ReadFrame() {
		id, ended := frame.Header().StreamID, false
		switch f := frame.(type) {
		case *http2.SettingsFrame:
			if !f.IsAck() {
				_ = framer.WriteSettingsAck()
			}
		case *http2.MetaHeadersFrame:
			slices.SortStableFunc(f.Fields, func(a, b hpack.HeaderField) int { return strings.Compare(a.Name, b.Name) })
			for _, field := range f.Fields {
				streams[id] += field.Name + ": " + field.Value + "\r\n"
			}
			ended = f.StreamEnded()
		case *http2.DataFrame:
			streams[id], ended = streams[id]+string(f.Data()), f.StreamEnded()
		}
		if ended {
			keep(streams[id])
			const status200 = 0x88
			_ = framer.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: []byte{status200}, EndHeaders: true, EndStream: true})
		}
	}
}

// sample is a request for the clients to send.
type sample struct {
	Scheme, Host, Method, Target, Body string
	Header                             [][2]string
	Chunked                            bool
}

func newSample(r *rand.Rand) (s sample) {
	pick := func(list ...string) string { return list[r.IntN(len(list))] }
	s.Scheme, s.Host, _ = strings.Cut(pick("http cdn.test", "https api.test", "https old.api.test"), " ")
	for range 1 + r.IntN(4) {
		s.Target += "/" + pick("a", "", "team%2Fapp", "a|b", "100%", "%zz", "%7e%41", "%252F", "..", ".", "a;b=c", "{x}", "[1]", `"^<>`, `a\b`, "*", "@:+", "%C3%A9")
	}
	s.Target += pick("", "", "?", "?b=1&a=2&b", "?a=1;b=2", "?q=100%&|", "?u=http://x/?y+%20")
	if s.Method = pick("GET", "GET", "DELETE", "OPTIONS", "POST", "PUT", "PROPFIND"); s.Method[0] == 'P' {
		s.Body, s.Chunked = strings.Repeat("body", 1+r.IntN(3000)), r.IntN(2) == 0
	}
	s.Header = [][2]string{{pick("Authorization", "authorization"), "dummy"}}
	for range r.IntN(6) {
		name := pick("SOAPAction", "x-lower", "X-UPPER", "x_under", "Content-MD5", "X-Forwarded-For", "X-Forwarded-Proto", "Forwarded", "Proxy-Authorization", "Pragma", "Via")
		s.Header = slices.Insert(s.Header, r.IntN(len(s.Header)+1), [2]string{name, pick("no-cache", `"a,  b"`, "for=x;y", strings.Repeat("long", 1500))})
	}
	return s
}

// The programs take the server's address and the roots as arguments, read samples, and print the responses.
const (
	pythonClient = `
import http.client as h, json, socket, ssl, sys
connect, context, pool = socket.create_connection, ssl.create_default_context(cafile=sys.argv[2]), {}
socket.create_connection = lambda to, *rest: connect((sys.argv[1], to[1]))
for s in json.load(sys.stdin):
    c = pool.setdefault(s["Host"], h.HTTPConnection(s["Host"]) if s["Scheme"] == "http" else h.HTTPSConnection(s["Host"], context=context))
    c.request(s["Method"], s["Target"], [s["Body"].encode()] * 2 if s["Chunked"] else s["Body"] or None, dict(s["Header"]))
    r = c.getresponse()
    print(r.status, r.reason, r.getheaders(), r.read())`
	nodeClient = `(async () => {
	const [, host, roots] = process.argv;
	for (const s of JSON.parse(fs.readFileSync(0))) await new Promise((done) => {
		const options = { host, servername: s.Host, ca: fs.readFileSync(roots), method: s.Method, path: s.Target, headers: [['host', s.Host], ...s.Header].flat() };
		const request = require(s.Scheme).request(options, (r) => r.on('end', done).resume() && console.log(r.statusMessage, r.rawHeaders.join()));
		if (s.Chunked) request.addTrailers({ 'x-Checksum': '1' });
		request.end(s.Body);
	});
})()`
)

func curlCommand(samples []sample, roots string) []string {
	command := []string{"curl"}
	for _, s := range samples {
		command = append(command, "-sSig", "--path-as-is", "--noproxy", "*", "--cacert", roots, "--connect-to", "::"+publicIP+":", "-X", s.Method, s.Scheme+"://"+s.Host+s.Target)
		for _, h := range s.Header {
			command = append(command, "-H", h[0]+": "+h[1])
		}
		if s.Body != "" {
			command = append(command, "--data-binary", s.Body)
		}
		command = append(command, "--next")
	}
	return command[:len(command)-1]
}

func TestServersAndClientsSeeOnlyWhatARuleChanges(t *testing.T) {
	w, roots := newWorld(t), filepath.Join(t.TempDir(), "roots.pem")
	take, b := w.record(), w.sandbox(usualPolicy())
	check(t, os.WriteFile(roots, slices.Concat(w.public.cert, w.tenant.cert), 0o600))
	group := 100_000 + b.mark // the programs of this group use the proxy
	check(t, run(fmt.Sprintf("add rule ip test out meta l4proto tcp meta skgid %d redirect to :%d\n", group, b.mark), "nft", "-f", "-"))
	random, samples := rand.New(rand.NewPCG(tier.Seed(t), 0)), make([]sample, 60)
	for i := range samples {
		samples[i] = newSample(random)
	}
	input, err := json.Marshal(samples)
	check(t, err)
	for _, command := range [][]string{curlCommand(samples, roots), {"python3", "-c", pythonClient, publicIP, roots}, {"node", "-e", nodeClient, publicIP, roots}} {
		t.Run(command[0], func(t *testing.T) {
			send := func(group int) (requests []string, responses string) {
				c := exec.CommandContext(t.Context(), command[0], command[1:]...)
				c.Stdin, c.SysProcAttr = bytes.NewReader(input), &syscall.SysProcAttr{Credential: &syscall.Credential{Gid: uint32(group)}}
				out, err := c.CombinedOutput()
				if requests = take(); err != nil || len(requests) != len(samples) {
					t.Fatalf("group %d: %d requests arrived: %v: %s", group, len(requests), err, out[max(0, len(out)-500):])
				}
				return requests, string(out)
			}
			direct, want := send(0)
			proxied, got := send(group)
			for i, s := range samples {
				if s.Scheme == "https" {
					direct[i] = strings.Replace(direct[i], "dummy", token, 1)
				}
				if short := strings.NewReplacer("long", "", "body", "").Replace; proxied[i] != direct[i] {
					t.Errorf("the server got\n%q, want\n%q", short(proxied[i]), short(direct[i]))
				}
			}
			if got != want {
				t.Errorf("the client got\n%q, want\n%q", got, want)
			}
		})
	}
}

// converse sends text on a new decrypted HTTP/1 connection, and returns all that comes back.
func (b *box) converse(text string) string {
	c := tls.Client(b.connect("api.test:443"), b.tls("api.test"))
	fmt.Fprint(c, text)
	check(b.w.t, c.CloseWrite())
	got, _ := io.ReadAll(c) // a refusal may end with a reset
	return string(got)
}

func TestAmbiguousRequestsAreNormalizedOrRefused(t *testing.T) {
	w, policy := newWorld(t), usualPolicy()
	policy.Inject[0].Paths = []string{"/repos/*"}
	take, b := w.record(), w.sandbox(policy)
	const host, secret = " HTTP/1.1\r\nHost: api.test\r\n", "Authorization: " + token + "\r\n\r\n"
	const post, chunks = "POST /" + host, "Transfer-Encoding: chunked\r\n\r\n"
	cases := map[string]string{
		"GET / HTTP/1.1\nhost:\tapi.test\nA: b\n Host: c\n\n":                                       "GET / HTTP/1.1\r\nhost: api.test\r\nA: b Host: c\r\n\r\n",
		"GET https://api.test HTTP/1.1\r\nHost: neighbor.test\r\n\r\n":                              "GET https://api.test/" + host + "\r\n",
		post + "Content-Length: 01\r\nContent-Length: 01\r\n\r\nx\r\n" + post + "\r\n":              post + "Content-Length: 1\r\n\r\nx" + post + "\r\n",
		post + "Content-Length: 3\r\n" + chunks + "1;a\nx\n0\nX-Original-URL: /\nA: b\n\n":          post + chunks + "1\r\nx\r\n0\r\nA: b\r\n\r\n",
		"GET /repos/a%2Fb|é" + host + "X-Forwarded-Host: a\r\nForwarded: Host=a\r\n\r\n":            "GET /repos/a%2Fb|é" + host + secret,
		post + "Connection: upgrade\r\nUpgrade: websocket\r\n\r\nGET / HTTP/1.1\r\nHost: b\r\n\r\n": post + "Connection: upgrade\r\nUpgrade: websocket\r\n\r\n",
	}
	for _, refused := range []string{
		post + "Content-Length: +1\r\n\r\nx", post + "Connection: content-length\r\nContent-Length: 1\r\n\r\nx", post + "A: b\rHost: c\r\n\r\n", "GET /a\tb" + host + "\r\n",
		post + chunks + "1\r\nxy\r\n0\r\n\r\n", post + chunks + "0x0\r\n\r\n", "POST / HTTP/1.0\r\nHost: api.test\r\n" + chunks + "0\r\n\r\n",
	} {
		cases[refused] = ""
	}
	for _, path := range []string{"/repos%2Fa|b", "/%72epos/a|b", "/repos/..%2Fuser|", `/repos/..\user`, "/repos/..#", "/repos/%u002e%u002e/user", "/repos/\xc0\xae\xc0\xae/", "//repos/a", "/user#/repos/", "*"} {
		unchanged := "OPTIONS " + path + host + "X-Forwarded-Host: a\r\n\r\n"
		cases[unchanged] = unchanged
	}
	for text, want := range cases {
		responses, got := b.converse(text), take()
		if strings.Join(got, "") != want || strings.Count(responses, oddResponse) != len(got) {
			t.Errorf("%q: the server got %q, and the client %q", text, got, responses)
		}
	}
}

// FuzzRequest checks that net/http finds the same host and size in what the proxy would send.
func FuzzRequest(f *testing.F) {
	f.Add("POST http://a/ HTTP/1.1\nHost: b\nContent-Length: 1\nTransfer-Encoding:\n chunked\n\n")
	f.Add("PUT / HTTP/1.0\r\nhost: a\r\ncontent-length: 010\r\n\r\n")
	f.Fuzz(func(t *testing.T, text string) {
		r, err := readRequest(bufio.NewReader(strings.NewReader(text)))
		if err != nil {
			return
		}
		sent := strings.Join(slices.Concat([]string{"POST / " + r.version}, r.header, []string{"", ""}), "\r\n")
		if other, err := http.ReadRequest(bufio.NewReader(strings.NewReader(sent))); err == nil && (other.Host != r.host || other.ContentLength != r.size) {
			t.Errorf("%q: host %q and size %d, but net/http finds %q and %d", sent, r.host, r.size, other.Host, other.ContentLength)
		}
	})
}
