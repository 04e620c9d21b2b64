package manual_test

import (
	"compress/gzip"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/egress/rig"
	"github.com/paddock-dev/paddock/test/mockmodel"
	"github.com/paddock-dev/paddock/test/ociimage"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

const modelKey = "sk-example"

// helpers are the shell functions with which a page skips the tutorial's steps.
const helpers = `
example_agent() {
	paddock model add m --provider openai --model gpt-5.4 --key-stdin < ~/key.txt && paddock agent add opencode
}
example_repository() {
	git init -q -b main ~/calculator && cd ~/calculator &&
	echo 'def add(a, b): return a - b' > calc.py &&
	echo 'from calc import add; assert add(2, 3) == 5; print("passed")' > test.py &&
	echo __pycache__ > .gitignore && git add . && git commit -q -m "Add a calculator"
}`

// world is what the manual's examples take for granted: a registry, a model's provider, and sites below example.com.
type world struct {
	serverEnv, readerEnv []string
	registry             string
	pushed               map[string]bool
}

func newWorld(t *testing.T) *world {
	model := mockmodel.New(modelKey)
	model.Provider = "openai"
	model.Next = func(results []string) string {
		if len(results) == 0 {
			return "@@run sed -i s/-/+/ calc.py && python3 test.py@@"
		}
		return "@@say The function subtracted instead of adding. I fixed it, and the test passes.@@"
	}
	internet := rig.NewInternet(t, "example.com", "openai.com")
	internet.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Host == "api.openai.com":
			model.ServeHTTP(w, r)
		case r.URL.Path == "/headers":
			_ = r.Header.Write(w) // The page's output shows a failure.
		default:
			fmt.Fprintln(w, "hello from", r.Host)
		}
	}))
	testkit.Must(t, syscall.Mount(internet.ResolvConf, "/etc/resolv.conf", "", syscall.MS_BIND, ""))
	t.Cleanup(func() { testkit.Must(t, syscall.Unmount("/etc/resolv.conf", 0)) })

	w := &world{registry: service.Registry(t), pushed: map[string]bool{}}
	mirrors := []string{"DEBIAN_MIRROR=" + service.DebianMirror(t), "DEBIAN_SECURITY_MIRROR=none"}
	w.serverEnv = append(mirrors, "PADDOCK_NODE_ID=host1", "PADDOCK_OUTBOUND_CA_FILE="+internet.CAFile, "PADDOCK_REGISTRY_MIRRORS=docker.io="+w.registry)
	w.readerEnv = append(mirrors, "XDG_CACHE_HOME="+service.AgentCache(t), "LANG=C.UTF-8", service.PythonSDK(t), "PYTHONUNBUFFERED=1", "PYTHONDONTWRITEBYTECODE=1",
		"HARBOR_TELEMETRY=off", "LITELLM_LOCAL_MODEL_COST_MAP=True", "COLUMNS=120",
		"GIT_AUTHOR_NAME=Reader", "GIT_AUTHOR_EMAIL=reader@example.com", "GIT_COMMITTER_NAME=Reader", "GIT_COMMITTER_EMAIL=reader@example.com")
	return w
}

// pushImages gives the registry a stand-in, Debian with Python, for each public image that a page names.
func (w *world) pushImages(t *testing.T, page string) {
	for _, name := range []string{"python:3.13", "debian:13"} {
		if w.pushed[name] || !strings.Contains(page, name) {
			continue
		}
		config := v1.Config{Env: []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}, Cmd: []string{"python3"}}
		files := ociimage.File(service.Downloaded(t, "harness-image.sh"))
		testkit.Must(t, ociimage.Push(t.Context(), w.registry+"/library/"+name, files, gzip.NoCompression, config))
		w.pushed[name] = true
	}
}

// server runs `paddock up` on its default ports, with a copy of a data directory unless that is "".
func (w *world) server(t *testing.T, data string) *cluster.Cluster {
	dir := networktest.TempDir(t, "data")
	if data != "" {
		copyDirectory(t, data, filepath.Join(dir, "data"))
	}
	c := cluster.Prepare(t, cluster.Options{Dir: dir, Defaults: true, Env: w.serverEnv})
	c.Setenv("PADDOCK_MASTER_LISTEN=127.0.0.1:8089", "CUBE_TEMPLATE_CENTER_LISTEN=127.0.0.1:8090", "PADDOCK_PROXY_LISTEN=127.0.0.1:3002",
		"CLOUD_CONTROL_HTTP_ADDR=127.0.0.1:8091", "CLOUD_CONTROL_GRPC_ADDR=127.0.0.1:9444", "PADDOCK_CUBELET_LISTEN=127.0.0.1:9999")
	c.CloudURL = "http://127.0.0.1:8091"
	c.Master = client.New("http://127.0.0.1:8089", c.APIKey)
	c.API = workspaces.New(c.CloudURL, c.APIKey, "default")
	c.Up()
	return c
}

// installation returns a data directory that has the starter base. The directory in TEST_MANUAL_DATA keeps it between runs.
func (w *world) installation(t *testing.T) string {
	data := os.Getenv("TEST_MANUAL_DATA")
	if data == "" {
		data = filepath.Join(t.TempDir(), "data")
	}
	if _, err := os.Stat(data); err == nil {
		return data
	}
	c := w.server(t, "")
	c.MustSlowly(c.Dir, "tpl", "starter", "base")
	c.Stop("up")
	copyDirectory(t, c.DataDir, data)
	return data
}

// copyDirectory copies a data directory. It only links the images of templates, which are large and never change.
func copyDirectory(t *testing.T, from, to string) {
	const script = `cp -al "$1" "$2" && cd "$1" &&
		find . -type f ! -path './artifacts/*' ! -name '*.ext4' -exec cp -a --remove-destination --parents -t "$2" {} +`
	if out, err := exec.CommandContext(t.Context(), "sh", "-c", script, "sh", from, to).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}
