package dockerapi

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/containerlink"
)

func bareServer(c Config) *Server {
	c.Warn = func(string) {}
	return &Server{Config: c, platform: "linux/amd64", warned: map[string]bool{}, ctx: context.Background()}
}

// These requests are refused before any call of the master, so the server needs none.
func TestRefusals(t *testing.T) {
	const create = "POST /v1.45/containers/create"
	for _, c := range []struct {
		request, body string
		status        int
		message       string
	}{
		{"GET /v1.46/version", "", 400, "too new"},
		{"GET /v1.12/version", "", 400, "too old"},
		{"POST /build?version=2", "", 400, "DOCKER_BUILDKIT=0"},
		{"POST /build?t=UPPER", "", 400, "invalid reference"},
		{"POST /build?networkmode=host&platform=linux/arm64", "", 400, "--ignore-option network,platform"},
		{"POST /build", "", 400, "Cannot locate"},
		{"POST /images/create?fromImage=moby/buildkit&tag=stable", "", 400, "DOCKER_BUILDKIT=0"},
		{"POST /containers/x/rename", "", 501, "/containers/*/rename"},
		{"GET /swarm", "", 501, "real Docker engine"},
		{"GET /volumes/x", "", 404, "no such volume"},
		{"GET /containers/json?novelty=1", "", 400, "novelty"},
		{`GET /containers/json?filters={"volume":["x"]}`, "", 400, "filter volume"},
		{"GET /containers/json?filters=[", "", 400, "invalid filter"},
		{"POST /images/create?fromSrc=-", "", 400, "fromSrc"},
		{"POST /images/create?fromImage=python", "", 400, "one tag"},
		{"POST /exec/x/start", "", 404, "No such exec"},
		{create + "?name=a/b", `{"Image":"x"}`, 400, "Invalid container name"},
		{create + "?platform=linux/arm64", `{"Image":"x"}`, 400, "linux/amd64"},
		{create, `{"Image":`, 400, "JSON"},
		{create, `{"Image":"x","Cmd":7}`, 400, "Cmd"},
		{create, ``, 400, "no image"},
		{create, `{"Image":"x","Novelty":true}`, 400, "Novelty"},
		{create, `{"Image":"x","Volumes":{"/data":{}}}`, 400, "--volume /data"},
		{create, `{"Image":"x","hostconfig":{"privileged":true}}`, 400, "--cap-add"},
		{create, `{"Image":"x","HostConfig":{"LogConfig":{"Config":{"max-size":"1m"}}}}`, 400, "--log-opt max-size=1m"},
		{create, `{"Image":"x","HostConfig":{"RestartPolicy":{"Name":"always"}}}`, 400, "restart"},
		{create, `{"Image":"x","HostConfig":{"PortBindings":{"53/udp":[{}]}}}`, 400, "TCP"},
		{create, `{"Image":"x","HostConfig":{"PortBindings":{"80/tcp":[{"HostPort":"80-90"}]}}}`, 400, "one local port"},
		{create, `{"Image":"x","NetworkingConfig":{"EndpointsConfig":{"default":{"MacAddress":"a"}}}}`, 400, "NetworkingConfig"},
		{create, `{"Image":"x","HostConfig":{"MemorySwap":-1}}`, 400, "--memory-swap"},
		{create, `{"Image":"x","HostConfig":{"MaskedPaths":[]}}`, 400, "MaskedPaths"},
		{create, `{"Image":"x","HostConfig":{"UTSMode":"host","PidMode":"host","NetworkMode":"host"}}`, 400, "--ignore-option network,pid,uts"},
		{create, `{"Image":"x","HostConfig":{"Binds":["/dev/null:/null"]}}`, 400, "or a device"},
		{create, `{"Image":"x","HostConfig":{"Binds":["cache:/cache"]}}`, 400, "--volume cache:/cache"},
		{create, `{"Image":"x","HostConfig":{"Ulimits":[` + strings.Repeat("{},", 600_000) + `{}]}}`, 400, "Ulimits"},
		{create, `{"Image":"x","WorkingDir":"app"}`, 400, "absolute"},
		{create, `{"Image":"x","StopSignal":"SIGNONE"}`, 400, "invalid signal"},
	} {
		method, target, _ := strings.Cut(c.request, " ")
		w := httptest.NewRecorder()
		bareServer(Config{}).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, target, strings.NewReader(c.body)))
		var got struct{ Message string }
		if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || w.Code != c.status || !strings.Contains(got.Message, c.message) {
			t.Errorf("%s %.200s: got %d %s, want %d with %q", c.request, c.body, w.Code, w.Body, c.status, c.message)
		}
	}
}

func TestFaultsAreNeverStatementsAboutAContainer(t *testing.T) {
	for _, code := range []*fault.Code{fault.SandboxNotFound, fault.SandboxGone, fault.SandboxNotReady, fault.CommandLost, fault.WaitExpired} {
		if status, _ := describe(fault.New(code, "x")); status != http.StatusInternalServerError {
			t.Errorf("%s has the status %d", code, status)
		}
	}
}

func TestCommandOfAContainer(t *testing.T) {
	image := imageConfig{Entrypoint: words{"entry"}, Cmd: words{"default"}}
	for body, want := range map[string]string{
		`{}`:                                  "entry default",
		`{"Cmd":["a"],"Entrypoint":null}`:     "entry a",
		`{"Entrypoint":"other"}`:              "other",
		`{"Entrypoint":[""],"Cmd":["a","b"]}`: "a b",
		`{"Entrypoint":[]}`:                   "default",
		`{"Entrypoint":[""]}`:                 "",
	} {
		var config containerConfig
		if err := json.Unmarshal([]byte(body), &config); err != nil {
			t.Fatal(err)
		}
		if spec, err := config.inherit(image); strings.Join(spec.Command, " ") != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v; want %q", body, spec.Command, err, want)
		}
	}
}

func TestSizesAndNetwork(t *testing.T) {
	s := bareServer(Config{Memory: "3Gi", IgnoredCaps: []string{"cap_sys_admin"}, Network: client.NetworkConfig{AllowOut: []string{"example.com"}}})
	for _, c := range []struct {
		host   hostConfig
		pulled bool
		want   string
	}{
		{hostConfig{CapAdd: []string{"SYS_ADMIN"}}, true, "1 3Gi 10Gi example.com"},
		{hostConfig{}, false, " 3Gi  example.com"},
		{hostConfig{NanoCpus: 15e8, Memory: 1 << 30, NetworkMode: "none"}, true, "1500m 1073741824B 10Gi"},
		{hostConfig{CpuQuota: 50_000}, true, "500m 3Gi 10Gi example.com"},
	} {
		r := s.sandboxRequest(&createBody{HostConfig: c.host}, image{Template: client.Template{IsImage: c.pulled}}, nil)
		size := r.Containers[0].Resources
		got := strings.Join(append([]string{size.CPU, size.Mem, r.WritableLayerSize}, r.Network.AllowOut...), " ")
		if got != c.want || r.Containers[0].Security != nil || *r.Network.AllowPublicTraffic {
			t.Errorf("%+v: got %q and %+v, want %q", c.host, got, r, c.want)
		}
	}
}

func TestNormalize(t *testing.T) {
	for ref, want := range map[string]string{
		"python":                        "python:latest",
		"docker.io/library/python:3.13": "python:3.13",
		"docker.io/swebench/a_1:v2":     "swebench/a_1:v2",
		"localhost:5000/library/a":      "localhost:5000/library/a:latest",
		"python:3.13@sha256:ab":         "python@sha256:ab",
	} {
		if got := normalize(ref); got != want {
			t.Errorf("%s: got %s, want %s", ref, got, want)
		}
	}
}

func TestLogIsSplitIntoLinesOfEachStream(t *testing.T) {
	var splitter lineSplitter
	lines := splitter.split([]containerlink.Entry{{Time: 1, Data: []byte("a\nb")}, {Time: 2, Stderr: true, Data: []byte("e\nf")}, {Time: 3, Data: []byte("c\n")}})
	var got []string
	for _, line := range append(lines, splitter.rest()...) {
		got = append(got, string(rune('0'+line.Time))+string(line.Data))
	}
	if want := []string{"1a\n", "2e\n", "1bc\n", "2f"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestInterruptedDownload(t *testing.T) {
	for second, want := range map[string]error{"abcdef": nil, "aXcdef": errChanged, "ab": errChanged} {
		var got bytes.Buffer
		d := &download{to: &got, sum: sha256.New()}
		if err := d.receive(io.MultiReader(strings.NewReader("abc"), iotest.ErrReader(io.ErrUnexpectedEOF))); !transient(err) {
			t.Fatalf("the interruption gave %v", err)
		}
		if err := d.receive(strings.NewReader(second)); !errors.Is(err, want) || want == nil && got.String() != second {
			t.Errorf("with %q: got %q, %v", second, &got, err)
		}
	}
}

// A sandbox could otherwise make another server publish any port.
func TestChangedDetailsAreRefused(t *testing.T) {
	original := []byte(`{"Nonce":"a"}`)
	c := &container{id: digest(original), sandbox: &client.Sandbox{}}
	if err := c.load(containerlink.Record{Spec: containerlink.Spec{Details: original}}); err != nil {
		t.Error(err)
	}
	if c.load(containerlink.Record{Spec: containerlink.Spec{Details: []byte(`{"Nonce":"b"}`)}}) == nil {
		t.Error("other details were accepted")
	}
}

func TestDownloadHasOnlyTheRequestedTree(t *testing.T) {
	for entry, allowed := range map[*tar.Header]bool{
		{Name: "out/file"}:   true,
		{Name: ".bashrc"}:    false,
		{Name: "/out/file"}:  false,
		{Name: "out/../x"}:   false,
		{Name: "out/link/x"}: false,
		{Name: "out/link"}:   false,
		{Name: "out/twin", Typeflag: tar.TypeLink, Linkname: "../x"}: false,
		{Name: "out/disk", Typeflag: tar.TypeBlock}:                  false,
	} {
		var archive bytes.Buffer
		w := tar.NewWriter(&archive)
		err := errors.Join(w.WriteHeader(&tar.Header{Name: "out/"}), w.WriteHeader(&tar.Header{Name: "out/link", Typeflag: tar.TypeSymlink, Linkname: "/home"}), w.WriteHeader(entry), w.Close())
		if err != nil {
			t.Fatal(err)
		}
		if err := copyArchive(io.Discard, &archive, topName("/work/out/")); (err == nil) != allowed {
			t.Errorf("%s: got %v", entry.Name, err)
		}
	}
}
