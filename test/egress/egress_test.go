package egress_test

import (
	"crypto/rand"
	"net"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/egress/rig"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestEgress(t *testing.T) {
	w := newWorld(t, "PADDOCK_LOG_LEVEL=debug")
	w.run("names", checkNames)
	w.run("forms of rules", checkForms)
	w.run("life of a secret", checkSecret)
	w.run("rules added later", checkUpdates)
	w.run("read-only root", checkReadOnlyRoot)
	w.run("cut connections", checkCutConnections)
	w.run("downloads", checkDownloads)
	w.run("crashes", checkCrashes)
	w.run("upgraded installation", func(w world) { // last: it changes the settings
		tier.Long(w.t) // needs a build of 0.1.0
		checkUpgraded(w)
	})
}

func TestEgressOnMicroVM(t *testing.T) {
	tier.Long(t)
	w := newWorld(t, service.DriverEnv("microvm", "PADDOCK_LOG_LEVEL=debug")...)
	w.run("names", checkNames)
	w.run("life of a secret", checkSecret)
	w.run("rules added later", checkUpdates)
	w.run("read-only root", checkReadOnlyRoot)
	w.run("cut connections", checkCutConnections)
}

// Exit statuses of curl.
const unresolved, refused, handshakeFailed = "(6)", "(7)", "(35)"

func checkNames(w world) {
	s := w.create(template, "--allow-out", api+","+rig.OtherAddress)
	const atAPI = " --connect-to ::" + api + ": "
	for _, c := range [][2]string{
		{"https://" + api, digest("")},
		{"http://" + api, digest("")},
		{"https://" + neighbor, unresolved},
		{atAPI + "https://" + neighbor, handshakeFailed},
		{atAPI + "http://" + neighbor, "403"},
		{"https://" + rig.Address, handshakeFailed},
		{atAPI + "https://" + neighbor + ":8443", refused},
		{"https://" + rig.OtherAddress, digest("")},
		{"https://" + rig.OtherAddress + ":8443", digest("")},
	} {
		s.want(c[1], "curl -fsS "+c[0])
	}

	var quic net.PacketConn
	w.internet.Inside(func() (err error) { quic, err = net.ListenPacket("udp4", ":443"); return err })
	defer quic.Close()
	s.shell("printf name >/dev/udp/" + api + "/443; printf address >/dev/udp/" + rig.OtherAddress + "/443")
	w.Check(quic.SetDeadline(time.Now().Add(cluster.Patience)))
	first := make([]byte, 100)
	if n, _, err := quic.ReadFrom(first); string(first[:n]) != "address" {
		w.t.Errorf("the first datagram to port 443: %q, %v", first[:n], err)
	}

	s.do("pause", "--memory=false")
	for _, summary := range []string{
		"allowed tcp " + api + ":80",
		"blocked dns " + neighbor + ":0 " + neighbor,
		"blocked tcp " + neighbor + ":443 " + neighbor,
		"blocked tcp " + api + ":8443 " + api + ":8443",
		"blocked udp " + api + ":443",
		"allowed tcp " + rig.OtherAddress + ":8443",
	} {
		s.logged(summary)
	}
	if e := s.logged("allowed tcp " + api + ":443"); e.SentBytes == 0 || e.ReceivedBytes == 0 {
		w.t.Errorf("no bytes: %+v", e)
	}

	s.do("update", "--allow-internet-access", "--deny-out", neighbor)
	s.do("resume")
	s.sends("") // although the denied name has the same address
	s.want(handshakeFailed, "curl -sS"+atAPI+"https://"+neighbor)
}

func checkSecret(w world) {
	first, second, literal, visible := rand.Text(), rand.Text(), rand.Text(), rand.Text()
	w.setSecret("key", first)
	s := w.create(template, inject("key", "--allow-out", neighbor, "--inject", neighbor+":Authorization="+literal)...)
	s.sends(first)
	s.want(digest(literal), "curl -sS https://"+neighbor)
	s.want(digest(""), "curl -sS http://"+api)
	s.want(digest(first), "env -i /usr/bin/"+callAPI)

	finish := s.stream()
	w.setSecret("key", second)
	s.await(digest(second), callAPI)
	if got := finish(); got != "complete" {
		w.t.Errorf("a request that was open during the rotation: %q", got)
	}

	s.shell("echo file" + visible + " >/root/file; V=memory" + visible + " sleep 1d &>/dev/null &")
	s.do("pause")
	for _, text := range []string{"file" + visible, "memory" + visible} {
		if w.search(text) == "" {
			w.t.Errorf("the search does not find %s in the saved sandbox", text)
		}
	}
	if found := w.search(first + "\n" + second + "\n" + literal); found != "" {
		w.t.Errorf("a secret is in %s", found)
	}

	w.setSecret("key", "while paused")
	s.do("resume")
	s.sends("while paused")
	clone := w.own(s.do("clone"))
	clone.do("timeout", "1h")
	clone.sends("while paused")
	clone.want("<1>", `echo "<$(grep -cFx "$(sed -n 3p "$NODE_EXTRA_CA_CERTS")" "$SSL_CERT_FILE")>"`)
	if e := s.logged("allowed tcp " + api + ":443"); !slices.Equal(e.Secrets, []string{"key"}) {
		w.t.Errorf("the secrets on record: %+v", e)
	}

	w.Check(w.Master.DeleteSecret(w.t.Context(), "key"))
	s.await("error: 403", callAPI+" -f")
	clone.await("error: 403", callAPI+" -f")
}

// search returns the files that have one of the lines, among the logs, the database and all else in the data directory.
func (w world) search(lines string) string {
	out, _ := exec.CommandContext(w.t.Context(), "grep", "-rlsF", "--exclude-dir=mounts", "--exclude-dir=runtimes", "--", lines, w.Dir).Output() // files may vanish
	return string(out)
}

func checkUpdates(w world) {
	s := w.create(template)
	s.want(unresolved, callAPI)
	s.logged("blocked dns " + api + ":0 " + api)
	s.want(refused, "curl -sS http://"+rig.Address)
	s.logged("blocked tcp " + rig.Address + ":80 " + rig.Address)

	w.setSecret("late", "added later")
	s.do("update", inject("late")...)
	s.sends("added later")
	s.want("NODE_EXTRA_CA_CERTS=/", "cat /.paddock/trust/env")

	finish := s.stream()
	s.do("update", inject("late", "--allow-out", neighbor)...)
	if got := finish(); got != "complete" {
		w.t.Errorf("a request that the new policy allows: %q", got)
	}
	finish = s.stream()
	s.do("update", "--allow-out", rig.OtherAddress)
	if got := finish(); got == "complete" {
		w.t.Error("a request that the new policy forbids was completed")
	}
	s.want(digest(""), "curl -sS --connect-to ::"+rig.OtherAddress+": https://"+api)
}

func checkReadOnlyRoot(w world) {
	w.setSecret("fixed", "read-only")
	s := w.create(template, inject("fixed", "--read-only", "--allow-out", neighbor)...)
	s.sends("read-only")
	s.want(digest(""), "curl -sS https://"+neighbor) // the image's roots still count
}

func checkCrashes(w world) {
	w.setSecret("lasting", "survives")
	s := w.create(template, inject("lasting")...)
	s.want(unresolved, "curl -sS https://"+neighbor)

	finish := s.stream()
	out, err := exec.CommandContext(w.t.Context(), "pgrep", "-P", strconv.Itoa(w.Process("up").PID), "-xf", "paddock-egress").Output()
	w.Check(err)
	proxy, err := strconv.Atoi(strings.TrimSpace(string(out)))
	w.Check(err)
	w.Check(syscall.Kill(proxy, syscall.SIGKILL))
	w.Eventually("the proxy's end", func() bool { return syscall.Kill(proxy, 0) != nil })
	if got := finish(); got == "complete" {
		w.t.Error("a request outlived the proxy")
	}
	recovers := func() {
		w.Eventually("the secret arrives again", func() bool {
			got := s.shell(callAPI)
			if got == digest("") {
				w.t.Fatal("a request reached the server without its header")
			}
			return got == digest("survives")
		})
		s.logged("blocked dns " + neighbor + ":0 " + neighbor)
	}
	recovers()
	w.Spawn("up", "up")
	w.WaitReady()
	recovers()
}

// checkUpgraded uses the domain filter of an upgraded installation, and a template with an earlier release's guest.
func checkUpgraded(w world) {
	w.Stop("up")
	w.Spawn("up", "up", "PADDOCK_DOMAIN_FILTER=addresses", "PADDOCK_GUEST_BINARY="+service.Tool("released", "paddock-guest"))
	w.WaitReady()
	if r := w.Try("doctor"); !strings.Contains(r.Stdout, "set master.domain_filter to names") {
		w.t.Errorf("doctor: %+v", r)
	}
	w.AddTemplate("old", w.image)
	s := w.create("old", "--allow-out", api)
	s.want(digest(""), "curl -sS --connect-to ::"+api+": https://"+neighbor)
	s.logged("allowed tcp " + api + ":443")

	w.setSecret("old", "old guest")
	s.do("update", inject("old")...)
	s.sends("old guest")
	s.want(digest(""), callAPI+":8443")
}
