package egress_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/egress/rig"
)

// openDownloads starts a server on port 7000, and downloads without a length: only the end of its connection
// ends each. The server finishes its responses, and the download `late` continues, once /tmp/go exists.
const openDownloads = `cd /tmp
cat >serve <<'END'
while read -r line && [ ${#line} -gt 1 ]; do :; done
printf 'HTTP/1.0 200 OK\r\n\r\nfirst\n'
until [ -e go ]; do sleep 1; done
echo last
END
late() {
	exec 3<>/dev/tcp/` + rig.OtherAddress + `/8080
	printf 'GET /endless HTTP/1.0\r\n\r\n' >&3
	read -r <&3 && echo first
	until [ -e go ]; do sleep 1; done
	if busybox dmesg 2>&1 | grep -q gVisor; then cat <&3 &>/dev/null; fi # there, every read fails
	cat <&3
}
start() {
	{ "${@:2}"; echo "status $?"; } >$1 2>&1 &
	until grep -qsE 'first|status' $1; do sleep .2; done
}
busybox nc -ll -p 7000 -e bash serve >/dev/null 2>&1 &
start direct curl -0sSN http://` + rig.OtherAddress + `:8080/endless
start proxied curl -0sSN http://` + api + `/endless
start loopback curl -0sN --retry 9 --retry-connrefused http://127.0.0.1:7000
start late late
echo $(cat direct proxied loopback late).`

func checkCutConnections(w world) {
	s := w.create(template, "--allow-out", api+","+rig.OtherAddress)
	s.want("first first first first.", openDownloads)
	ends := func(s sandbox, name, want string) {
		w.t.Helper()
		s.want(want, fmt.Sprintf("until grep -q status /tmp/%s; do sleep .2; done; busybox sed 's/Software caused connection abort/Connection reset by peer/' /tmp/%[1]s", name))
	}
	wereCut := func(s sandbox) {
		w.t.Helper()
		ends(s, "direct", "status 56")
		ends(s, "proxied", "status 56")
	}
	finish := func(s sandbox) {
		w.t.Helper()
		s.shell(": >/tmp/go")
		ends(s, "loopback", "first\nlast\nstatus 0")
		ends(s, "late", "Connection reset by peer\nstatus 1")
	}

	snapshot := strings.TrimSpace(s.do("snapshot"))
	clone := w.own(s.do("clone"))
	wereCut(clone)
	finish(clone)
	s.want("first first.", "echo $(cat /tmp/direct /tmp/proxied).")

	s.cutsCallers(func() { s.do("pause") })
	s.do("resume")
	wereCut(s)

	s.cutsCallers(func() { s.do("rollback", snapshot) })
	wereCut(s)
	s.do("pause") // an error that no program has seen yet must survive another restore
	s.do("resume")
	finish(s)
	w.Must("snapshot", "delete", snapshot)
}

// cutsCallers checks that cut resets downloads from port 7000, through the proxy and through a port forward.
func (s sandbox) cutsCallers(cut func()) {
	s.t.Helper()
	forward := s.Command("sandbox", "port-forward", s.id, "0:7000")
	out, err := forward.StdoutPipe()
	s.Check(errors.Join(err, forward.Start()))
	defer func() { _, _ = forward.Process.Kill(), forward.Wait() }()
	var local string
	_, err = fmt.Fscan(out, &local)
	s.Check(err)
	s.do("url", "7000")
	downloads := map[string]io.Reader{}
	for name, address := range map[string]string{"port forward": local, "proxy": s.Getenv("PADDOCK_PROXY_LISTEN")} {
		s.Eventually("a download through the "+name, func() bool { // the proxy may not know of a resume yet
			conn, err := net.Dial("tcp", address)
			s.Check(err)
			s.t.Cleanup(func() { _ = conn.Close() })
			_, err = fmt.Fprintf(conn, "GET / HTTP/1.0\r\nHost: 7000-%s.localhost\r\n\r\n", s.id)
			s.Check(errors.Join(err, conn.SetDeadline(time.Now().Add(2*cluster.Patience))))
			downloads[name] = conn
			status, _ := bufio.NewReader(conn).ReadString('\n') // empty after an error
			return strings.Contains(status, " 200 ")
		})
	}
	cut()
	for name, rest := range downloads {
		if _, err := io.ReadAll(rest); !errors.Is(err, syscall.ECONNRESET) {
			s.t.Errorf("the download through the %s ended with %v, want a reset", name, err)
		}
	}
}
