package service

import (
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
)

// Downloaded returns the directory that one of setup's scripts has filled.
func Downloaded(tb testing.TB, script string, args ...string) string {
	tb.Helper()
	cmd := exec.CommandContext(tb.Context(), Tool("..", "scripts", script), args...)
	cmd.Stderr = os.Stderr
	dir, err := cmd.Output()
	if err != nil {
		tb.Fatalf("the downloads of scripts/%s are missing: run it with network access: %v", script, err)
	}
	return strings.TrimSpace(string(dir))
}

// DebianMirror serves the packages of the starter templates on loopback. args are those of debian-mirror.sh.
func DebianMirror(tb testing.TB, args ...string) (url string) {
	tb.Helper()
	mirror := httptest.NewServer(http.FileServer(http.Dir(Downloaded(tb, "debian-mirror.sh", args...))))
	tb.Cleanup(mirror.Close)
	return mirror.URL
}

// OutsideAddress is in a second network namespace, because sandboxes cannot reach their host.
const OutsideAddress = "203.0.113.2"

// OutsideSecondPort is another port of the server at [OutsideAddress], besides 80.
const OutsideSecondPort = "8443"

// ServeOutside serves HTTP at [OutsideAddress]. The process needs a network namespace of its own,
// and can have one such server at a time.
func ServeOutside(tb testing.TB, handler http.Handler) {
	tb.Helper()
	server := &http.Server{Handler: handler, ReadHeaderTimeout: time.Minute}
	for _, listener := range listenOutside(tb) {
		go func() { _ = server.Serve(listener) }() // until Close
	}
	cleanUp(tb, server.Close)
}

// listenOutside listens on both ports of OutsideAddress, behind a veth pair.
func listenOutside(tb testing.TB) []net.Listener {
	tb.Helper()
	var (
		there     netns.NsHandle
		listeners []net.Listener
	)
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread() // if the thread ended, Pdeathsig would kill the servers that it has started
		here, err := netns.Get()
		if err != nil {
			done <- err
			return
		}
		defer here.Close()
		if there, err = netns.New(); err == nil {
			for _, port := range []string{"80", OutsideSecondPort} {
				listener, failure := net.Listen("tcp4", ":"+port) // the namespace has one link
				listeners, err = append(listeners, listener), errors.Join(err, failure)
			}
			err = errors.Join(err, netns.Set(here))
		}
		done <- err
	}()
	must(tb, <-done)
	defer there.Close()
	if earlier, err := netlink.LinkByName("mirror"); err == nil {
		_ = netlink.LinkDel(earlier) // The kernel may be removing it already, with the namespace of an earlier server.
	}
	must(tb, netlink.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "mirror"}, PeerName: "mirror", PeerNamespace: netlink.NsFd(there)}))
	outside, err := netlink.NewHandleAt(there)
	must(tb, err)
	defer outside.Close()
	for address, h := range map[string]*netlink.Handle{"203.0.113.1/24": {}, OutsideAddress + "/24": outside} {
		link, err := h.LinkByName("mirror")
		must(tb, err)
		parsed, err := netlink.ParseAddr(address)
		must(tb, err)
		must(tb, h.AddrAdd(link, parsed))
		must(tb, h.LinkSetUp(link))
	}
	return listeners
}
