package imagebuild

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/paddock-dev/paddock/internal/templates/rootfs"
)

// expect builds a Dockerfile, and compares its files or a part of its error.
func (w *fakeInputs) expect(t *testing.T, dockerfile, want string) {
	t.Helper()
	files, err := w.build(t, dockerfile+"\n", rootfs.Limits{FileBytes: 1 << 20})
	if part, ok := strings.CutPrefix(want, "error: "); ok && err != nil && strings.Contains(err.Error(), part) {
		return
	}
	if got := strings.Join(files, "|"); err != nil || got != want {
		t.Errorf("%s: got %s (%v), want %s", dockerfile, got, err, want)
	}
}

func TestAddURL(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		body, ok := map[string]string{
			"/a b": "text", "/p.tgz": gzipped(archive("f=f")), "/auth": r.Header.Get("Authorization"), "/large": strings.Repeat("x", 2<<20), "/short": "x",
		}[r.URL.Path]
		if r.URL.Path == "/short" {
			w.Header().Set("Content-Length", "2")
		} else if !ok {
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = io.WriteString(w, body)
	}))
	defer server.Close()
	from, sum := "FROM scratch\nARG U="+server.URL+"\n", fmt.Sprintf("sha256:%x", sha256.Sum256([]byte("text")))
	w := &fakeInputs{context: archive("local=l", "auth=a"), secrets: map[string][]byte{"HTTP_AUTH_TOKEN_127.0.0.1": []byte("t\n")}}
	for step, want := range map[string]string{
		"ADD $U/a%20b?v=1 local /":                      `a b 0:0 600 "text"|local 0:0 640 "l"`,
		"ADD --chmod=a+rx --chown=5 $U/a%20b /f":        `f 5:5 755 "text"`,
		"ADD $U/p.tgz /":                                fmt.Sprintf("p.tgz 0:0 600 %.20q", gzipped(archive("f=f"))),
		"ADD --unpack $U/p.tgz /":                       `f 7:8 640 "f"`,
		"ADD auth $U/auth /":                            `auth 0:0 600 "Bearer t"`,
		"ADD $U/auth auth /":                            `auth 0:0 640 "a"`,
		"ADD " + strings.Repeat("$U/auth ", 1001) + "/": "error: more than 1000 URLs",
		"ADD $U/auth /":                                 `auth 0:0 600 "Bearer t"`,
		"ADD $U/none?token=secret /":                    "error: line 3: download " + server.URL + "/none: status 404",
		"ADD $U/short /":                                "error: unexpected EOF",
		"ADD $U/large /":                                "error: image_limits.file_mib",
		"ADD --checksum=" + sum + " $U/p.tgz /":         "error: , not " + sum,
		"ADD $U/repository.git /":                       "error: line 3: install git in an earlier step",
	} {
		w.expect(t, from+step, want)
	}
	requests.Store(0)
	for range 2 {
		w.expect(t, from+"ADD --checksum="+sum+" $U/a%20b /f", `f 0:0 600 "text"`)
	}
	if requests.Load() != 1 {
		t.Errorf("a file with a checksum was downloaded %d times", requests.Load())
	}
}

func TestOnBuild(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ trigger, dockerfile, want string }{
		{"WORKDIR w", "FROM base AS a\nFROM a", "w 0:0 755"},
		{"RUN false", "FROM scratch\nCOPY --from=base / /", ""},
		{"COPY f /g", "FROM base\nCOPY . /", `f 0:0 640 "f"|g 0:0 640 "f"`},
		{"COPY . /", "FROM base\nCOPY f /", "error: --whole-context"},
		{"COPY --from=a /f /g", "FROM scratch AS a\nCOPY f /\nFROM base", `error: line 3, trigger 1: the trigger reads the stage on line 1`},
		{"COPY --from=a /f /g", "FROM scratch AS a\nCOPY f /\nFROM base\nCOPY --from=a /f /", `f 0:0 640 "f"|g 0:0 640 "f"`},
		{"FROM base", "FROM base", "error: line 1, trigger 1: FROM cannot"},
		{"", "FROM base", "error: not one valid instruction"},
		{"", "FROM scratch AS a\nONBUILD WORKDIR w\nONBUILD COPY <<EOF f\nx\nEOF\nFROM a AS a\nFROM a", `w 0:0 755|w/f 0:0 644 "x\n"`},
	} {
		w := &fakeInputs{context: archive("f=f"), triggers: []string{c.trigger}}
		w.expect(t, c.dockerfile, c.want)
	}
}

// runKey returns the cache key of the RUN that ends a Dockerfile.
func runKey(t *testing.T, steps string, files ...string) string {
	t.Helper()
	w := &fakeInputs{context: archive(files...)}
	w.expect(t, "FROM scratch\n"+steps, "error: "+errNoSandbox.Error())
	return w.lastKey
}

func TestKeysCoverOnlyTheFilesThatAreRead(t *testing.T) {
	t.Parallel()
	for _, steps := range []string{
		"RUN --mount=source=d/read,target=/m x",
		"RUN --mount=source=d,target=/m x",
		"COPY d /\nFROM scratch\nRUN --mount=from=0,target=/m x",
		"COPY --parents **/read /\nRUN x",
		"COPY --exclude=other . /\nRUN x",
	} {
		key := runKey(t, steps, "d/read=1", "other=1")
		if key != runKey(t, steps, "d/read=1", "other=2") || key == runKey(t, steps, "d/read=2", "other=1") {
			t.Errorf("%q: the key must depend on d/read alone", steps)
		}
	}
	seen := map[string]bool{}
	for _, steps := range []string{
		"RUN x", "RUN --network=none x", "RUN --mount=target=/a x", "RUN --mount=target=/b x", "COPY --chmod=+x f /\nRUN x", "COPY --chmod=+w f /\nRUN x",
		"RUN --mount=type=cache,target=/a x", "RUN --mount=type=cache,target=/a,uid=7 x", "RUN --mount=type=tmpfs,target=/a x",
	} {
		key := runKey(t, steps, "f=")
		if seen[key] {
			t.Errorf("%q has the key of an earlier case", steps)
		}
		seen[key] = true
	}
}

// The layers that earlier releases cached must still be found.
func TestKeysOfStoredLayers(t *testing.T) {
	t.Parallel()
	run := json.RawMessage(`{"Command":["x"],"Env":["` + defaultPath + `"],"Dir":"/","User":"","Script":"","Secrets":null,"Caches":["/t"]}`)
	sum := fmt.Sprintf("%x", sha256.Sum256([]byte("directory\n")))
	want := keyOf(keyOf(keyOf("1", runtime.GOARCH, ""), "copy", sum, "/", "", 0o755, false), "run", run)
	if got := runKey(t, "COPY --chmod=755 . /\nRUN --mount=type=cache,target=/t [\"x\"]"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
