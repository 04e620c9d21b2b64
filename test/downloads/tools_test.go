// Package downloads_test records and replays the downloads of real package managers, from mirrors in the test's own
// network namespace.
package downloads_test

import (
	"compress/gzip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/egress/rig"
	"github.com/paddock-dev/paddock/test/ociimage"
	"github.com/paddock-dev/paddock/test/service"
)

const aptUpdate = "rm -rf /etc/apt/sources.list.d; echo 'deb [trusted=yes] http://MIRROR/debian ./' >/etc/apt/sources.list; apt-get update"

// installs has a script for each tool, which installs the newest greeting and prints its text.
var installs = [][2]string{
	{"apt", aptUpdate + "; apt-get install -y greeting; cat /opt/greeting"},
	{"pip", "python -m pip install --index-url https://MIRROR/simple --target . greeting; cat greeting.txt"},
	{"uv", "uv pip install --index-url https://MIRROR/simple --target . greeting; cat greeting.txt"},
	{"npm", "echo {} >package.json; npm install --registry https://MIRROR/npm/ greeting; cat node_modules/greeting/text"},
	{"go", "GOPROXY=https://MIRROR/go GOSUMDB=off GOMODCACHE=$PWD go mod download example.test/greeting@latest; cat example.test/*/text"},
	{"cargo", `export CARGO_HOME=$PWD/home CARGO_REGISTRIES_MIRROR_INDEX=sparse+https://MIRROR/cargo/
cargo init --quiet --vcs none --name app; echo 'greeting = { version = "1", registry = "mirror" }' >>Cargo.toml
cargo fetch; tar -xzOf home/registry/cache/*/*.crate --wildcards '*/text'`},
	{"curl", "curl -fsSL https://MIRROR/release"},
}

// toolbox is a cluster whose sandboxes have the real programs, and the volume "recording".
type toolbox struct {
	*cluster.Cluster
	mounts []string
}

func newToolbox(t *testing.T, internet *rig.Internet) toolbox {
	// The sandboxes mount the tools where they are installed, so the image stays small.
	tools, err := filepath.EvalSymlinks(service.Tool("package-managers"))
	if err != nil {
		t.Fatal(err)
	}
	bun, err := filepath.EvalSymlinks(service.Tool("bun"))
	if err != nil {
		t.Fatal(err)
	}
	goRoot, err := exec.CommandContext(t.Context(), "go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	goDir := strings.TrimSpace(string(goRoot))
	c := cluster.Start(t, cluster.Options{Env: append(internet.Env, "PADDOCK_HOST_MOUNTS="+tools+":ro,"+bun+":ro,"+goDir+":ro")})
	image, config := c.Registry+"/tools:latest", v1.Config{Env: []string{"PATH=" + tools + "/bin:/bun/bin:/goroot/bin:/usr/sbin:/usr/bin:/sbin:/bin"}}
	c.Check(ociimage.Push(t.Context(), image, ociimage.File(service.Downloaded(t, "harness-image.sh")), gzip.NoCompression, config))
	c.AddTemplate("tools", image)
	c.Must("volume", "create", "recording", "--size", "32Mi")
	return toolbox{c, []string{"--mount", tools + ":" + tools + ":ro", "--mount", bun + ":/bun:ro", "--mount", goDir + ":/goroot:ro"}}
}

func (c toolbox) create(flags ...string) string {
	args := []string{"sandbox", "create", "tools", "--memory", "1Gi", "--disk", "256Mi", "--timeout", "1h"}
	return strings.TrimSpace(c.Must(slices.Concat(args, c.mounts, flags)...))
}

func (c toolbox) shell(id, script string) string {
	r := c.Try("sandbox", "exec", id, "--user", "root", "--timeout", "10m", "--", "bash", "-ec", "cd $(mktemp -d)\n"+strings.ReplaceAll(script, "MIRROR/", mirror+"/"))
	return r.Stderr + r.Stdout
}

// installAll runs scripts that each print the first greeting, in a sandbox that records or replays, and expects no incident.
func (c toolbox) installAll(t *testing.T, phase, option string, scripts [][2]string) {
	id := c.create(option, "recording")
	for _, tool := range scripts {
		if got := c.shell(id, tool[1]); !strings.HasSuffix(got, "greeting 1.0.0\n") {
			t.Errorf("%s, %s:\n%s", phase, tool[0], got)
		}
	}
	incidents, err := c.Master.SandboxIncidents(t.Context(), id, true)
	c.Check(err)
	for _, i := range incidents.List {
		isAudit := strings.Contains(i.Subject, "/-/npm/v1/security/") // a POST, which the recording notes
		if i.Kind != client.IncidentDownloadMissed || !isAudit || option != "--record" {
			t.Errorf("%s: %s", phase, i)
		}
	}
	c.Must("sandbox", "delete", id)
}

func needTools(t *testing.T) {
	if os.Getenv("TEST_REAL") == "" {
		t.Skip("needs the package managers: run make test-all TESTS=test/downloads")
	}
}

func TestPackageManagers(t *testing.T) {
	needTools(t)
	registries, internet := &mirrors{}, rig.NewInternet(t)
	registries.publish("1.0.0")
	internet.Serve(registries)
	c := newToolbox(t, internet)
	installAll := func(phase, option string) { c.installAll(t, phase, option, installs) }

	live := c.create("--allow-internet-access")
	if got := c.shell(live, aptUpdate); !strings.Contains(got, "is expired") {
		t.Errorf("without a recording, apt must refuse the index:\n%s", got)
	}
	c.Must("sandbox", "delete", live)

	installAll("recording", "--record")
	recorded := registries.count()
	registries.publish("1.1.0")
	installAll("after a new release", "--replay")
	internet.CutOff()
	installAll("without a route", "--replay")
	if got := registries.count(); got != recorded {
		t.Errorf("the replays sent %d requests to the mirrors", got-recorded)
	}
}
