package egressproxy

import (
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/test/tier"
)

// drawnSite answers the nth request for a path in a way that depends only on the seed, the path and n.
type drawnSite struct {
	seed uint64
	// proceed lets a slow body go on. The client sends on it once it has the header and the first bytes.
	proceed chan struct{}

	mu     sync.Mutex
	counts map[string]int
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

var drawnHeaders = [][2]string{
	{"X-Error-Code", "EntryNotFound"},
	{"Cache-Control", "no-store"},
	{"Cache-Control", "max-age=600"},
	{"Vary", "Accept"},
	{"X-Empty", ""},
	{"Content-Type", "text/plain; charset=utf-8"},
	{"Content-Disposition", `attachment; filename="what?.txt"`},
	{"Origin-Agent-Cluster", "?1"},
	{"Link", "</next>; rel=next"},
	{"Link", "</last>; rel=last"},
	{"Location", "/elsewhere"},
	{"Content-Security-Policy", strings.Repeat("x", 9000)},
	{"Www-Authenticate", `Bearer realm="https://cdn.test/token"`},
	{"Content-Language", "français"},
	{"Retry-After", "1"},
}

func (s *drawnSite) ServeHTTP(out http.ResponseWriter, request *http.Request) {
	s.mu.Lock()
	s.counts[request.URL.Path]++
	n := s.counts[request.URL.Path]
	s.mu.Unlock()
	r := rand.New(rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, s.seed, request.URL.Path, n/2)))) // Some answers repeat.
	header := out.Header()
	header["Content-Type"], header["Date"] = nil, pick(r, nil, []string{"Sat, 09 Jan 2027 10:00:00 GMT"})
	for range r.IntN(5) {
		field := pick(r, drawnHeaders...)
		header.Add(field[0], field[1])
	}
	body := strings.Repeat(strconv.Itoa(r.Int()), pick(r, 0, 1, 100, 20000))
	status := pick(r, 200, 200, 200, 202, 204, 301, 307, 400, 401, 403, 404, 418, 429, 500, 503)
	switch framing := r.IntN(5); {
	case strings.HasPrefix(request.URL.Path, "/slow") && request.Method == http.MethodGet:
		if framing > 2 {
			header.Set("Content-Length", strconv.Itoa(len(body)+len("first last")))
		}
		fmt.Fprint(out, "first")
		_ = http.NewResponseController(out).Flush() // The client reports what it lacks.
		<-s.proceed
		fmt.Fprint(out, body, " last")
	case framing < 2:
		header.Set("Etag", pick(r, `"a"`, `"b"`))
		header.Set("Content-Type", "application/octet-stream")
		http.ServeContent(out, request, "", time.Unix(1e9, 0), strings.NewReader(body))
	case framing == 2 && request.Method == http.MethodGet:
		header.Set("Transfer-Encoding", "identity") // The server then ends the body by closing the connection.
		fallthrough
	default:
		out.WriteHeader(status)
		fmt.Fprint(out, body)
	}
}

// seen is what a program can tell of a response, apart from how it was framed.
type seen struct {
	status int
	body   [sha256.Size]byte
	header http.Header
}

func (s *drawnSite) visit(t *testing.T, b *box, paced bool) (all []seen) {
	s.mu.Lock()
	s.counts = map[string]int{}
	s.mu.Unlock()
	client := *b.http1
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	r := rand.New(rand.NewPCG(s.seed, 0))
	for range 400 {
		url := pick(r, "http", "https") + "://cdn.test" + pick(r, "/a", "/b", "/c?page=2", "/slow")
		request, err := http.NewRequestWithContext(t.Context(), pick(r, "GET", "GET", "HEAD"), url, nil)
		check(t, err)
		for range r.IntN(3) {
			field := pick(r, [2]string{"Accept", "text/html"}, [2]string{"Range", "bytes=3-7"}, [2]string{"Range", "bytes=-4"}, [2]string{"Range", "bytes=9999999-"},
				[2]string{"If-None-Match", `"a"`}, [2]string{"If-Range", `"b"`}, [2]string{"If-Modified-Since", "Sat, 09 Jan 2027 10:00:00 GMT"})
			request.Header.Set(field[0], field[1])
		}
		response, err := client.Do(request)
		check(t, err)
		sum := sha256.New()
		if request.Method == http.MethodGet && request.URL.Path == "/slow" && paced {
			_, err = io.CopyN(sum, response.Body, int64(len("first")))
			check(t, err)
			s.proceed <- struct{}{}
		}
		_, err = io.Copy(sum, response.Body)
		check(t, err)
		check(t, response.Body.Close())
		header := maps.Clone(response.Header)
		header.Del("Connection")
		if request.Method != http.MethodHead {
			header.Del("Content-Length")
		}
		all = append(all, seen{response.StatusCode, [sha256.Size]byte(sum.Sum(nil)), header})
	}
	return all
}

func TestARecordingChangesNothingThatAProgramSees(t *testing.T) {
	w, dir := newWorld(t), newVolume(t, "64m")
	site := &drawnSite{seed: tier.Seed(t), proceed: make(chan struct{})}
	w.mux.Handle("/", site)
	live := site.visit(t, w.sandbox(netpolicy.Policy{AllowNames: []netpolicy.Domain{"cdn.test"}}), true)
	recorded := site.visit(t, w.frozen(dir, "task", ""), true)
	w.wantRequests(2 * len(live))
	replayed := site.visit(t, w.frozen(dir, "task", "v1"), false)
	w.wantRequests(2 * len(live))
	for i := range live {
		if !reflect.DeepEqual(recorded[i], live[i]) || !reflect.DeepEqual(replayed[i], live[i]) {
			t.Fatalf("request %d:\nlive:     %.999s\nrecorded: %.999s\nreplayed: %.999s", i, fmt.Sprint(live[i]), fmt.Sprint(recorded[i]), fmt.Sprint(replayed[i]))
		}
	}
}
