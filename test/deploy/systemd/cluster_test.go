package systemd

import (
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/goccy/go-yaml"

	"github.com/paddock-dev/paddock/test/deploy/render"
	"github.com/paddock-dev/paddock/test/testkit"
)

// neighbor is the other machine of a cluster: the tarball's programs, run beside the emulated one.
type neighbor struct{ program, data string }

func (m *vm) newNeighbor(t *testing.T) neighbor {
	t.Helper()
	dir := t.TempDir()
	outside(t, `tar -xf "$1"/paddock-[0-9]*-linux-amd64.tar.gz --strip-components=1 -C "$2"`, m.dist, dir)
	return neighbor{filepath.Join(dir, "bin/paddock"), filepath.Join(dir, "data")}
}

// run executes paddock with arguments that are shell text.
func (n neighbor) run(t *testing.T, args string) string {
	t.Helper()
	return outside(t, `"$1" --data-dir "$2" `+args, n.program, n.data)
}

// newCA returns a directory with ca.crt and ca.key.
func (n neighbor) newCA(t *testing.T) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "ca")
	n.run(t, "certs ca --dir "+dir)
	return dir
}

func (n neighbor) start(t *testing.T, command string, env ...string) {
	t.Helper()
	c := exec.Command(n.program, command, "--data-dir", n.data)
	var log strings.Builder
	c.Stderr = &log
	c.Env = append(append(strings.Fields(slowMachine), env...), "PATH="+os.Getenv("PATH"), "PADDOCK_TLS=true", "PADDOCK_NODE_ID=neighbor", "PADDOCK_ON_STOP=kill",
		"PADDOCK_HOST_IP="+outerIP, "PADDOCK_CUBELET_LISTEN="+outerIP+":9999")
	must(t, c.Start())
	t.Cleanup(func() {
		_ = c.Process.Signal(syscall.SIGTERM)
		if err := c.Wait(); err != nil || t.Failed() {
			t.Errorf("the neighbor's paddock %s: %v\n%s", command, err, log.String())
		}
	})
}

var joinCommand = regexp.MustCompile(`sudo paddock install --join (\S+) --token (\S+)`)

// firstMachine lets the neighbor join with what the installer prints.
func (m *vm) firstMachine(t *testing.T) {
	m.run(t, installPackage)
	if out := m.run(t, "JOURNAL_STREAM=1:1 paddock install --skip-checks --host-ip "+vmIP); joinCommand.MatchString(out) {
		t.Errorf("a token went to a log:\n%s", out)
	}
	report := m.follow(t, "Add a machine")
	printed := joinCommand.FindStringSubmatch(report)
	if printed == nil || printed[1] != "https://"+vmIP+":8089" {
		t.Fatalf("no command to join with:\n%s", report)
	}
	m.fails(t, printed[0], "runs a master")
	m.expect(t, "ss --listening --tcp --numeric", "127.0.0.1:8090")

	t.Run("Neighbor", func(t *testing.T) {
		n := m.newNeighbor(t)
		outside(t, `PADDOCK_NODE_ID=neighbor "$1" --data-dir "$2" host join "$3" --token "$4"`, n.program, n.data, printed[1], printed[2])
		n.start(t, "cubelet", "CUBE_MASTER_ADDR="+printed[1])
		m.eventually(t, "[[ $(paddock host info neighbor) = *healthy* ]]")
		m.run(t, `paddock tpl create-from-image --image "$IMAGE" --alias first`)
		m.expectIntact(t, m.newWitness(t, "paddock", "--node neighbor"))
	})
	m.run(t, purge)
}

// secondMachine joins the neighbor's cluster: from the .rpm with the printed command, and then
// with the cloud-init of the Terraform module.
func (m *vm) secondMachine(t *testing.T) {
	t.Run("Neighbor", func(t *testing.T) {
		n, secrets := m.newNeighbor(t), render.Secrets()
		ca := n.newCA(t)
		n.start(t, "up", "PADDOCK_TLS_CA_FILE="+ca+"/ca.crt", "PADDOCK_TLS_CA_KEY_FILE="+ca+"/ca.key",
			"PADDOCK_MASTER_LISTEN=0.0.0.0:8089", "CUBE_MASTER_ADDR=https://"+outerIP+":8089", "PADDOCK_JOIN_TOKEN="+secrets["join_token"],
			"PADDOCK_INSECURE_REGISTRIES="+outerIP+":5000")
		testkit.Eventually(t, "the neighbor is healthy", func() bool { return strings.Contains(n.run(t, "host list || true"), "healthy") })
		works := func(host string) {
			t.Helper()
			n.run(t, "tpl create-from-image --alias "+host+" --node "+host+" --image "+strings.Replace(m.image, "127.0.0.1", outerIP, 1))
			id := n.run(t, "sandbox create "+host+" --node "+host)
			contains(t, "a sandbox on "+host, n.run(t, "sandbox exec "+id+" -- uname"), "Linux")
		}

		command := regexp.MustCompile(`paddock install --join .*`).FindString(n.run(t, "host token"))
		m.run(t, "dpkg --remove paddock; rpm --install --nodeps paddock-*.x86_64.rpm; "+command)
		m.expect(t, "rpm --upgrade --nodeps --force paddock-*.x86_64.rpm", "paddock-cubelet.service")
		works("first")
		m.run(t, "rpm --erase paddock")
		m.expectNothingRunning(t)
		m.run(t, installPackage)
		m.expect(t, "paddock install --dry-run --skip-checks", "paddock-cubelet.service")
		m.run(t, purge)

		m.run(t, "hostname second")
		defer m.run(t, "hostname first")
		m.cloudInit(t, render.Terraform(t, m.variables(t, outerIP, ca, secrets)).ComputeCloudInit["default"])
		works("second")
	})
	m.run(t, purge)
}

func (m *vm) controlFromCloudInit(t *testing.T) {
	secrets := render.Secrets()
	log := m.cloudInit(t, render.Terraform(t, m.variables(t, vmIP, m.newNeighbor(t).newCA(t), secrets)).ControlCloudInit)
	m.expect(t, "paddock host list --api-key "+secrets["api_key"], "healthy")
	contains(t, "the first sandbox", m.follow(t, "First sandbox"), "Linux")
	log += m.run(t, "journalctl --no-pager")
	for name, secret := range secrets {
		if strings.Contains(log, secret) {
			t.Errorf("%s is in a log", name)
		}
	}
	m.run(t, purge)
}

func (m *vm) variables(t *testing.T, control, ca string, secrets map[string]string) map[string]any {
	t.Helper()
	sum, file, _ := strings.Cut(outside(t, `grep " paddock_.*_amd64.deb" "$1/SHA256SUMS"`, m.dist), "  ")
	return map[string]any{
		"control_address": control, "secrets": secrets,
		"cluster_ca": map[string]string{"certificate": outside(t, `cat "$1/ca.crt"`, ca), "key": outside(t, `cat "$1/ca.key"`, ca)},
		"package":    map[string]string{"url": "http://127.0.0.1:5000/" + file, "sha256": sum},
	}
}

// cloudInit does what cloud-init would do with the write_files and runcmd of a document.
func (m *vm) cloudInit(t *testing.T, document string) string {
	t.Helper()
	var config struct {
		Files    []struct{ Path, Permissions, Content string } `yaml:"write_files"`
		Commands [][]string                                    `yaml:"runcmd"`
	}
	must(t, yaml.Unmarshal([]byte(document), &config))
	quote := func(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
	var script strings.Builder
	for _, f := range config.Files {
		fmt.Fprintf(&script, "echo %s | base64 -d | install -D -m %s /dev/stdin %s\n", base64.StdEncoding.EncodeToString([]byte(f.Content)), f.Permissions, quote(f.Path))
	}
	for _, command := range config.Commands {
		script.WriteString("JOURNAL_STREAM=1:1") // as in cloud-init's own unit
		for _, word := range command {
			script.WriteString(" " + quote(word))
		}
		script.WriteString("\n")
	}
	return m.run(t, script.String())
}
