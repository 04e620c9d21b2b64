// Package systemd tests the packages and `paddock install` in an emulated Debian host with systemd
// and cgroup v2. `make test-deploy` runs it.
package systemd

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

// The machine has one link, to the test's own network namespace.
const (
	outerIP = "192.0.2.1"
	vmIP    = "192.0.2.10"

	repository = "../../.."
	patience   = 15 * time.Minute // for one script or event, under emulation on a busy machine
	exitMarker = "\nexit status "

	// slowMachine reaches every unit as a default, so the guide's commands need no change.
	slowMachine = "PADDOCK_START_TIMEOUT=10m PADDOCK_CREATE_TIMEOUT=12m PADDOCK_LIFE_TIMEOUT=10m PADDOCK_HOST_STALE_AFTER=5m " +
		"PADDOCK_WARM_MAX_PER_TEMPLATE=0 PADDOCK_NETWORK_POOL=1 PADDOCK_CPU_OVERCOMMIT=10 PADDOCK_HEARTBEAT_INTERVAL=10s"
)

// guestFiles give the machine its address, a shell for the test, and a registry on its loopback.
var guestFiles = map[string]string{
	"etc/hostname":    "first\n",
	"etc/hosts":       "127.0.0.1 localhost first\n",
	"etc/resolv.conf": "nameserver 127.0.0.1\n",
	"etc/fstab":       "/dev/vda / ext4 defaults 0 0\n",
	"usr/local/bin/test-shell": `#!/bin/bash
script=$(cat)
unset JOURNAL_STREAM
cd /root && HOME=/root bash -eo pipefail -c "$script" </dev/null 2>&1
echo "` + exitMarker + `$?"
`,
	"etc/systemd/system/test-link.service": `[Unit]
Before=network.target
[Service]
Type=oneshot
ExecStart=/bin/sh -c 'until ip link set eth0 up; do sleep 1; done; ip address add ` + vmIP + `/24 dev eth0'
`,
	"etc/systemd/system/test-shell.socket":     "[Socket]\nListenStream=2222\nAccept=yes\n",
	"etc/systemd/system/test-shell@.service":   "[Service]\nExecStart=/usr/local/bin/test-shell\nStandardInput=socket\nStandardError=socket\n",
	"etc/systemd/system/test-registry.socket":  "[Socket]\nListenStream=127.0.0.1:5000\n",
	"etc/systemd/system/test-registry.service": "[Service]\nExecStart=/usr/lib/systemd/systemd-socket-proxyd " + outerIP + ":5000\n",

	"etc/systemd/system.conf.d/test.conf":              "[Manager]\nDefaultEnvironment=" + slowMachine + "\n",
	"etc/systemd/system/multi-user.target.d/test.conf": "[Unit]\nWants=test-link.service test-shell.socket test-registry.socket nftables.service\n",
}

// vm is the emulated host. Root's home has the packages, and released/ has the last release.
type vm struct {
	dist  string
	image string // as the machine names it
	ended chan struct{}
}

func boot(t *testing.T) *vm {
	t.Helper()
	m := &vm{dist: os.Getenv("PADDOCK_DIST"), ended: make(chan struct{})}
	if m.dist == "" {
		t.Skip("deployment test: run make test-deploy")
	}
	dir := t.TempDir()
	root := filepath.Join(dir, "root")
	outside(t, `mkdir "$1" && tar -xf "$("$2"/scripts/systemd-image.sh)" -C "$1"
		cp "$3"/paddock{,-microvm}_*_amd64.deb "$3"/paddock-[0-9]*.x86_64.rpm "$1/root/"
		cp -r "$4" "$1/root/released"
		cp "$5" "$1/usr/local/bin/"
		rm -f "$1"/etc/resolv.conf "$1"/etc/systemd/system/timers.target.wants/*`, root, repository, m.dist, service.Tool("released"), service.Busybox(t))
	for name, text := range guestFiles {
		mode := os.FileMode(0o644)
		if strings.HasPrefix(text, "#!") {
			mode = 0o755
		}
		must(t, os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o755))
		must(t, os.WriteFile(filepath.Join(root, name), []byte(text), mode))
	}
	outside(t, `cd "$1" && mke2fs -q -t ext4 -d root disk 20G && mv root/boot . && rm -r root
		ip tuntap add tap0 mode tap && ip address add `+outerIP+`/24 dev tap0 && ip link set tap0 up`, dir)
	t.Cleanup(func() { outside(t, "ip link delete tap0") }) // The next test of this process creates it again.
	m.serve(t)

	console := filepath.Join(dir, "console")
	// Without tsc=reliable the kernel falls back to the HPET, and each reading of the clock is slow.
	// A second CPU would mostly spin, waiting for the first, when this machine is busy.
	qemu := exec.Command("qemu-system-x86_64", "-nodefaults", "-no-user-config", "-display", "none", "-serial", "file:console",
		"-accel", "tcg", "-cpu", "max,la57=off", "-smp", "1", "-m", "4096", "-device", "virtio-rng-pci",
		"-netdev", "tap,id=net,ifname=tap0,script=no,downscript=no", "-device", "virtio-net-pci,netdev=net,romfile=",
		"-kernel", "boot/kernel", "-initrd", "boot/initrd", "-drive", "if=virtio,format=raw,cache=unsafe,file=disk",
		"-append", "root=/dev/vda rootfstype=ext4 rw console=ttyS0 quiet net.ifnames=0 tsc=reliable no_timer_check nowatchdog cryptomgr.notests mitigations=off init_on_alloc=0")
	qemu.Dir, qemu.Stderr, qemu.SysProcAttr = dir, os.Stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, qemu.Start())
	go func() { _ = qemu.Wait(); close(m.ended) }()
	t.Cleanup(func() {
		_ = qemu.Process.Kill()
		<-m.ended
		if text, _ := os.ReadFile(console); t.Failed() {
			t.Logf("console:\n%s", text[max(0, len(text)-4000):])
		}
	})
	m.awaitBoot(t, "")
	return m
}

// serve offers the machine a registry with a small image, and the packages for download.
func (m *vm) serve(t *testing.T) {
	t.Helper()
	registry := service.Registry(t)
	image := service.BusyboxImage(t, registry, "uname", "cat", "sleep", "dd", "nc", "echo", "pidof", "setsid")
	m.image = strings.Replace(image, registry, "127.0.0.1:5000", 1)
	mux := http.NewServeMux()
	mux.Handle("/v2/", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: registry}))
	mux.Handle("/", http.FileServer(http.Dir(m.dist)))
	l, err := net.Listen("tcp", outerIP+":5000")
	must(t, err)
	s := &http.Server{Handler: mux, ReadHeaderTimeout: patience}
	go func() { _ = s.Serve(l) }()
	t.Cleanup(func() { _ = s.Close() })
}

// awaitBoot waits until a boot other than the given one has started all its units.
func (m *vm) awaitBoot(t *testing.T, previous string) {
	t.Helper()
	m.eventually(t, `[ "$(cat /proc/sys/kernel/random/boot_id)" != '`+previous+`' ]; systemctl is-system-running --wait || [ "$(systemctl is-system-running)" = degraded ]`)
}

func (m *vm) reboot(t *testing.T) {
	t.Helper()
	previous := m.run(t, "cat /proc/sys/kernel/random/boot_id; systemd-run --quiet --on-active=1 --timer-property=AccuracySec=1ms systemctl reboot")
	m.awaitBoot(t, previous)
}

// try runs a script in bash, which stops at the first failure, and returns its output.
func (m *vm) try(script string) (string, error) {
	conn, err := net.DialTimeout("tcp", vmIP+":2222", 10*time.Second)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	_, err = io.WriteString(conn, "IMAGE="+m.image+"\n"+script)
	if err = errors.Join(err, conn.SetDeadline(time.Now().Add(patience)), conn.(*net.TCPConn).CloseWrite()); err != nil {
		return "", err
	}
	text, err := io.ReadAll(conn)
	out, status, _ := strings.Cut(string(text), exitMarker)
	if status != "0\n" {
		err = errors.Join(err, fmt.Errorf("exit status %q", strings.TrimSpace(status)))
	}
	return strings.TrimSpace(out), err
}

func (m *vm) run(t *testing.T, script string) string {
	t.Helper()
	out, err := m.try(script)
	if err != nil {
		m.fatalf(t, "%s\n%v\n%s", script, err, out)
	}
	return out
}

// expect runs a script whose output must contain each of want.
func (m *vm) expect(t *testing.T, script string, want ...string) {
	t.Helper()
	contains(t, script, m.run(t, script), want...)
}

// fails runs a script that must fail with each of want in its output.
func (m *vm) fails(t *testing.T, script string, want ...string) {
	t.Helper()
	out, err := m.try(script)
	if err == nil {
		m.fatalf(t, "%s\nsucceeded:\n%s", script, out)
	}
	contains(t, script, out, want...)
}

// eventually repeats a script until it succeeds.
func (m *vm) eventually(t *testing.T, script string) {
	t.Helper()
	for deadline := time.Now().Add(patience); ; {
		out, err := m.try(script)
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			m.fatalf(t, "%s\nstill fails: %v\n%s", script, err, out)
		}
		select {
		case <-m.ended:
			t.Fatal("QEMU has ended")
		case <-time.After(2 * time.Second):
		}
	}
}

func (m *vm) fatalf(t *testing.T, format string, args ...any) {
	t.Helper()
	journal, _ := m.try("journalctl --no-pager --lines=60 --unit='paddock*'")
	t.Fatalf("%s\njournal:\n%s", fmt.Sprintf(format, args...), journal)
}

func contains(t *testing.T, script, out string, want ...string) {
	t.Helper()
	for _, w := range want {
		if !strings.Contains(out, w) {
			t.Errorf("%s\nprinted no %q:\n%s", script, w, out)
		}
	}
}

// outside runs a script beside the machine, and returns its standard output.
func outside(t *testing.T, script string, args ...string) string {
	t.Helper()
	c := exec.Command("bash", append([]string{"-eo", "pipefail", "-c", script, "-"}, args...)...)
	var stderr strings.Builder
	c.Stderr = &stderr
	out, err := c.Output()
	if err != nil {
		t.Fatalf("%s\n%v\n%s%s", script, err, out, stderr.String())
	}
	return strings.TrimSpace(string(out))
}

var must = testkit.Must
