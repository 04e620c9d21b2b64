package egressproxy

import (
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	api "github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/platform/outbound"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/recordingdir"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
)

// newVolume returns a directory like the top of a new volume.
func newVolume(t *testing.T, size string) string {
	dir := t.TempDir()
	check(t, unix.Mount("tmpfs", dir, "tmpfs", unix.MS_NODEV, "mode=1777,size="+size))
	t.Cleanup(func() { check(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	return dir
}

// frozen returns a sandbox that has the internet, with neighbor.test live. With a version it replays, and otherwise it records.
func (w *world) frozen(dir, task, version string) *box {
	return w.frozenAt(dir, task, Recording{Version: version})
}

func (w *world) frozenAt(dir, task string, r Recording) *box {
	r.Dir = dir
	b := w.sandbox(netpolicy.Policy{Internet: true, Downloads: &netpolicy.Downloads{Task: task, Live: []netpolicy.Domain{"neighbor.test"}}})
	b.Recording, b.dials = r, otherIP
	b.set(token)
	return b
}

// wantProblem checks how the log classifies the refusal of a URL.
func (w *world) wantProblem(url string, why *refusal, problem string) {
	w.t.Helper()
	check(w.t, w.Flush(w.t.Context()))
	w.mu.Lock()
	defer w.mu.Unlock()
	if !slices.ContainsFunc(w.entries, func(e Entry) bool { return e.URL == url && e.Reason == why.reason && e.DownloadProblem() == problem }) {
		w.t.Errorf("the log lacks %q as %q, because %s: %+v", url, problem, why.reason, w.entries)
	}
}

func contentOf(t *testing.T, dir string) (all string) {
	files, err := os.ReadDir(dir)
	check(t, err)
	for _, f := range files {
		text, err := os.ReadFile(filepath.Join(dir, f.Name()))
		check(t, err)
		all += string(text)
	}
	return all
}

func TestReplayAnswersWhatWasRecorded(t *testing.T) {
	w, dir := newWorld(t), newVolume(t, "16m")
	w.mux.HandleFunc("/ranged", func(out http.ResponseWriter, _ *http.Request) {
		out.Header().Set("Etag", `"tag"`)
		fmt.Fprint(out, "0123456789")
	})
	w.mux.HandleFunc("/large", func(out http.ResponseWriter, _ *http.Request) { fmt.Fprint(out, strings.Repeat("x", 3<<20), "end") })
	w.mux.HandleFunc("/gone", http.NotFound)
	w.mux.Handle("/moved", http.RedirectHandler("https://api.test/ranged?signature=1", http.StatusFound))
	use := func(b *box) {
		b.want("GET https://cdn.test/ranged", "200 0123456789")
		b.want("GET https://cdn.test/large", strings.Repeat("x", 3<<20)+"end")
		b.want("GET http://cdn.test/large", strings.Repeat("x", 3<<20)+"end")
		b.want("GET https://cdn.test/gone", "404 404 page not found")
		b.want("GET https://cdn.test/moved", "200 0123456789")
	}
	recorder := w.frozen(dir, "task", "")
	use(recorder)
	recorder.want("POST https://cdn.test/audit?key=1", errMethod.reason)
	w.wantRequests(12)

	b := w.frozen(dir, "task", "v1")
	b.NameServers = nil
	b.set(token)
	use(b)
	// Another tool asks for parts of what the first has fetched whole.
	b.want("GET https://cdn.test/ranged Range bytes=2-4", "206 234")
	b.want(`GET https://cdn.test/ranged If-None-Match "tag"`, "304")
	b.want("HEAD https://cdn.test/large", "200")
	b.want("POST https://cdn.test/audit?key=2", errMethodAgain.reason)
	b.want("POST https://cdn.test/other", errMethod.reason)
	b.want("GET https://cdn.test/later?token=1", "403 Paddock's egress proxy: https://cdn.test/later: "+errMiss.reason)
	w.frozen(dir, "other", "v1").want("GET https://cdn.test/ranged", errNoTask.reason)
	w.wantRequests(12)
	w.wantProblem("https://cdn.test/audit", errMethodAgain, "")
	w.wantProblem("https://cdn.test/other", errMethod, api.DownloadMissed)
	w.wantProblem("https://cdn.test/later", errMiss, api.DownloadMissed)
	w.wantProblem("https://cdn.test/ranged", errNoTask, api.DownloadFailed)
}

func TestRecordingStoresNothingPrivateOrPartial(t *testing.T) {
	w, dir := newWorld(t), newVolume(t, "1m")
	w.dns.Set("private.test", "@ 60 A "+privateIP)
	w.mux.HandleFunc("/cookie", func(out http.ResponseWriter, r *http.Request) {
		out.Header().Set("Set-Cookie", "id=marked")
		fmt.Fprint(out, "got:", r.Header.Get("Cookie"), r.Header.Get("X-Api-Key"))
	})
	w.mux.HandleFunc("/echo", func(out http.ResponseWriter, r *http.Request) {
		out.Header().Set("X-Next", "see <https://cdn.test"+r.RequestURI+">")
		out.Header().Set("X-Access-Token", "marked")
		http.Error(out, r.RequestURI, http.StatusNotFound)
	})
	w.mux.HandleFunc("/marked-cut", func(out http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(out, "marked start")
		_ = http.NewResponseController(out).Flush()
		panic(http.ErrAbortHandler)
	})
	w.mux.HandleFunc("/marked-huge", func(out http.ResponseWriter, _ *http.Request) { fmt.Fprint(out, strings.Repeat("marked", 1<<20)) })
	b := w.frozen(dir, "task", "")
	b.Policy.Inject, b.Policy.DenyNames = usualPolicy().Inject, []netpolicy.Domain{"denied.test"}
	b.set(token)

	b.want("GET https://cdn.test/cookie Cookie marked X-Api-Key marked", "200 got:")
	b.want("GET https://cdn.test/marked Authorization marked", errCredentials.reason)
	b.want("GET https://cdn.test/echo?token=marked", "404 /echo?token=marked")
	for _, path := range []string{"marked-cut", "marked-huge"} {
		if got := fetch(b.http1, "GET https://cdn.test/"+path); strings.HasPrefix(got, "200") {
			t.Errorf("%s looked complete: %.100s", path, got)
		}
	}
	b.want("GET https://private.test/marked", errAddress.reason)
	b.want("GET http://denied.test/marked", errPolicy.reason)
	b.want("GET https://neighbor.test/marked", publicIP+":443 neighbor.test/marked")
	b.want("GET https://api.test/marked", "api.test/marked "+token)
	if content := contentOf(t, dir); strings.Contains(content, "marked") || !strings.Contains(content, "cdn.test/cookie") {
		t.Errorf("the volume has %.1000s", content)
	}
	w.wantProblem("https://cdn.test/marked", errCredentials, api.DownloadMissed)
	w.wantProblem("https://cdn.test/marked-cut", errPartial, api.DownloadMissed)
	w.wantProblem("https://cdn.test/marked-huge", errFull, api.DownloadFailed)
}

func TestOnlyLiveNamesLeaveAReplay(t *testing.T) {
	w := newWorld(t)
	b := w.frozen(newVolume(t, "1m"), "task", "v1")
	b.want("GET https://neighbor.test/", publicIP+":443 neighbor.test/") // not the address that the sandbox chose
	b.want("GET http://"+otherIP+"/", errFrozen.reason)
	b.want("GET https://"+otherIP+"/", "access denied")
	for _, hosts := range [][2]string{{"neighbor.test", "cdn.test"}, {"cdn.test", "neighbor.test"}} {
		conn := b.connect(otherIP + ":80")
		fmt.Fprintf(conn, "GET / HTTP/1.1\r\nHost: %s\r\n\r\nGET / HTTP/1.1\r\nHost: %s\r\n\r\n", hosts[0], hosts[1])
		wantClosed(t, conn)
	}
	w.wantRequests(3)
}

func TestDamagedRecordingsAreRefused(t *testing.T) {
	w := newWorld(t)
	w.mux.HandleFunc("/file", func(out http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(out, "content") })
	body := fmt.Sprintf("%x", sha256.Sum256([]byte("content")))
	damages := map[string]func(path string) error{
		"other bytes": func(path string) error { return os.WriteFile(path, []byte("other!\n"), 0o644) },
		"a link":      func(path string) error { return os.Symlink(filepath.Base(path)+".intact", path) },
		"a FIFO":      func(path string) error { return unix.Mkfifo(path, 0o666) },
		"a directory": func(path string) error { return os.Mkdir(path, 0o777) },
	}
	for name, damage := range damages {
		for _, file := range []string{body, "task.jsonl"} {
			t.Log(file, "becomes", name)
			dir := newVolume(t, "1m")
			w.frozen(dir, "task", "").want("GET https://cdn.test/file", "200 content")
			path := filepath.Join(dir, file)
			check(t, os.Rename(path, path+".intact"))
			check(t, damage(path))
			w.frozen(dir, "task", dir).want("GET https://cdn.test/file", errDamaged.reason)
		}
	}
	w.wantProblem("https://cdn.test/file", errDamaged, api.DownloadFailed)
}

func TestRecordingContinuesAfterTheProxyDies(t *testing.T) {
	w, dir := newWorld(t), newVolume(t, "1m")
	b := w.frozen(dir, "task", "")
	b.want("GET https://cdn.test/first", "cdn.test/first")
	index, err := os.OpenFile(filepath.Join(dir, "task.jsonl"), os.O_WRONLY|os.O_APPEND, 0)
	check(t, err)
	fmt.Fprint(index, `{"method":"GET","url":"https://cdn.test/`, strings.Repeat("torn", 100))
	check(t, index.Close())
	check(t, unix.Kill(w.PID(), unix.SIGKILL))
	w.wantProblem("", errInterrupted, api.DownloadFailed)

	b.http1.CloseIdleConnections()
	b.http2.CloseIdleConnections()
	b.want("GET https://cdn.test/first", "cdn.test/first")
	b.want("GET https://cdn.test/second", "cdn.test/second")
	w.frozen(dir, "task", "v1").want("GET https://cdn.test/second", "cdn.test/second")
	w.wantRequests(6)
}

func TestRecordingThroughTheUpstreamProxy(t *testing.T) {
	option, tunnels := strictProxy(t, outbound.Exit{ResolvesNames: true})
	w, dir := newWorld(t, option), newVolume(t, "1m")
	for _, version := range []string{"", "v1"} {
		b := w.frozen(dir, "task", version)
		b.want("GET https://unknown.api.test/a", "unknown.api.test/a")
		b.want("GET http://cdn.test/a?b", "200 http://cdn.test/a?b")
		b.want("GET http://cdn.test/quote", "403") // The page has the proxy's password.
	}
	if content := contentOf(t, dir); len(tunnels) != 2 || strings.Contains(content, "Basic") {
		t.Errorf("after %d tunnels, the volume has %s", len(tunnels), content)
	}
}

func TestARecordingServesOnlyAllowedNames(t *testing.T) {
	w, dir := newWorld(t), newVolume(t, "1m")
	w.frozen(dir, "task", "").want("GET http://cdn.test/file", "cdn.test/file")
	for _, version := range []string{"", "v1"} {
		for _, policy := range []netpolicy.Policy{
			{Allow: []netip.Prefix{netip.MustParsePrefix(otherIP + "/32")}},
			{Internet: true, Deny: []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0")}},
			{AllowPorts: []netpolicy.Endpoint{{Name: "cdn.test", Port: 22}}},
		} {
			b := w.frozen(dir, "task", version)
			policy.Downloads = b.Policy.Downloads
			b.Policy = policy
			b.set(token)
			b.want("GET http://cdn.test/file", errPolicy.reason)
			b.want("GET https://cdn.test/file", "access denied")
			b.Policy.AllowNames = []netpolicy.Domain{"cdn.test"}
			b.set(token)
			b.want("GET http://cdn.test/file", "cdn.test/file")
		}
	}
}

func TestAReplayServesOtherToolsAsTheServerWould(t *testing.T) {
	w, dir := newWorld(t), newVolume(t, "1m")
	const json, html = "application/vnd.pypi.simple.v1+json", "text/html"
	w.mux.HandleFunc("/index", func(out http.ResponseWriter, _ *http.Request) {
		out.Header().Set("Vary", "Accept-Encoding, Accept")
		out.Header().Set("Content-Type", json)
		fmt.Fprint(out, "index")
	})
	recorder := w.frozen(dir, "task", "")
	recorder.want("GET https://cdn.test/index Accept "+json+","+html+";q=0.01", "200 index")
	recorder.want("GET https://cdn.test/file Accept */*", "cdn.test/file")
	recorder.want("HEAD https://cdn.test/peeked", "200")

	b := w.frozen(dir, "task", "v1")
	b.want("GET https://cdn.test/index Accept "+html+";q=0.2,"+json, "200 index")
	b.want("GET https://cdn.test/file Accept application/octet-stream", "cdn.test/file")
	for _, accept := range []string{html, "*/*", json + ";q=0"} {
		b.want("GET https://cdn.test/index Accept "+accept, misses[recordingdir.ErrOtherAccept].reason)
	}
	b.want("HEAD https://cdn.test/peeked Accept text/plain", "200")
	b.want("GET https://cdn.test/peeked", misses[recordingdir.ErrOnlyParts].reason)
}

func TestChangingAnswersReplayInOrder(t *testing.T) {
	positions := map[string]int{}
	w := newWorld(t, func(o *Options) { o.Advance = func(_ string, moved map[string]int) { maps.Copy(positions, moved) } })
	dir, statuses := newVolume(t, "1m"), make(chan int, 4)
	w.mux.HandleFunc("/job", func(out http.ResponseWriter, _ *http.Request) { out.WriteHeader(<-statuses) })
	poll := func(b *box, want ...int) {
		t.Helper()
		for _, status := range want {
			if b.Recording.Version == "" {
				statuses <- status
			}
			if got := fetch(b.http1, "GET https://cdn.test/job"); got != fmt.Sprint(status) {
				t.Errorf("got %s, want %d of %v", got, status, want)
			}
		}
	}
	poll(w.frozen(dir, "task", ""), 202, 503, 202, 200)
	first := w.frozen(dir, "task", "v1")
	poll(first, 202, 503)
	first.remove() // as at a pause
	if len(positions) != 1 {
		t.Fatalf("the proxy has reported the positions %v", positions)
	}

	resumed := w.frozenAt(dir, "task", Recording{Version: "v1", Positions: maps.Clone(positions)})
	poll(resumed, 202, 200, 200)

	// A later recorder replaces the answers. Its last one is an outage, which a replay must not pass off as the server's verdict.
	poll(w.frozenAt(dir, "task", Recording{Recorder: "later"}), 404, 500)
	poll(w.frozen(dir, "task", "v2"), 404, 500, 500)
	w.wantProblem("https://cdn.test/job", serverError(500), api.DownloadMissed)
}

// Release 0.6.0 stored no Git-Protocol header, and refused every fetch.
func TestAnOldRecordingOfAGitCloneHasNoMiss(t *testing.T) {
	w, dir := newWorld(t), newVolume(t, "1m")
	const refs, fetch = "https://cdn.test/lib/info/refs?service=git-upload-pack", "https://cdn.test/lib/git-upload-pack"
	sum := fmt.Sprintf("%x", sha256.Sum256([]byte("refs")))
	index := fmt.Sprintf(`{"method":"GET","url":%q,"status":200,"sha256":%q,"size":4}`+"\n"+`{"method":"POST","url":%q}`+"\n", refs, sum, fetch)
	check(t, os.WriteFile(filepath.Join(dir, sum), []byte("refs"), 0o644))
	check(t, os.WriteFile(filepath.Join(dir, "task.jsonl"), []byte(index), 0o644))
	b := w.frozen(dir, "task", "v1")
	b.want("GET "+refs+" Git-Protocol version=2", "200 refs")
	b.want("POST "+fetch+" Content-Type application/x-git-upload-pack-request", errMethodAgain.reason)
}
