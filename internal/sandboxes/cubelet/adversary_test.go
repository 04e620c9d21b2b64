package cubelet_test

import (
	"errors"
	"net"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/testkit"
)

// A sandbox with internet access scans addresses that all have a listener, and reaches only the public one.
func TestScanFindsOnlyPublicServer(t *testing.T) {
	if !networktest.Isolated(t) {
		return
	}
	const metadata, private, hostIP = "169.254.169.254", "192.168.77.7", "203.0.113.1"
	newExternalNetwork(t, func() { configureLink(t, &netlink.Handle{}, "lo", metadata+"/32", private+"/32") })
	check(t, netlink.RouteAdd(&netlink.Route{Gw: net.ParseIP(externalIP)}))
	f := newFixture(t)
	f.cfg.Master.Addr = "http://" + externalIP2 + externalPort
	f.open().withImage()
	targets := []string{externalIP + externalPort, externalIP2 + externalPort, metadata + externalPort, private + externalPort}
	for _, port := range []string{":22", ":8089", ":8090", ":9999"} {
		l, err := net.Listen("tcp4", port)
		check(t, err)
		t.Cleanup(func() { check(t, l.Close()) })
		targets = append(targets, hostIP+port, "10.230.0.1"+port)
	}
	online := func(driver string) *hostpb.Sandbox {
		r := requestOn(driver)
		r.Egress = &hostpb.Egress{Internet: true}
		return f.create(r)
	}
	for _, driver := range containerDrivers {
		targets = append(targets, online(driver).GetIp()+":49983")
	}
	for _, address := range targets {
		c, err := net.DialTimeout("tcp", address, time.Minute)
		check(t, err)
		check(t, c.Close())
	}
	for _, driver := range containerDrivers {
		got := f.exec(online(driver).GetSandboxId(), append([]string{"probe", "scan"}, targets...)...)
		if got.out != externalIP+externalPort+"\n" {
			t.Errorf("%s reached: %+v", driver, got)
		}
	}
}

// These attacks target limits that the cubelet enforces; runtimetest covers the runtime's. After each, the
// attacker can be deleted and a neighbor still works.
func TestAttacksStayInTheirSandbox(t *testing.T) {
	t.Parallel()
	shared := newFixture(t).open().withImage()
	for _, driver := range containerDrivers {
		neighbor := shared.create(requestOn(driver)).GetSandboxId()
		for name, attack := range map[string]func(*fixture, *hostpb.CreateSandboxRequest){
			"disk": fillTheDisk, "log": floodTheLog, "files": openAllFiles, "host": tryEscape, "links": plantLinks,
		} {
			t.Run(driver+"/"+name, func(t *testing.T) {
				f, r := *shared, requestOn(driver)
				f.t = t
				attack(&f, r)
				if got := f.exec(neighbor, "probe", "fill", "/root/after", "4"); got.code != 0 {
					t.Errorf("the neighbor cannot write: %+v", got)
				}
				f.delete(r.GetSandboxId())
			})
		}
	}
}

func fillTheDisk(f *fixture, r *hostpb.CreateSandboxRequest) {
	id := f.create(r).GetSandboxId()
	for _, path := range []string{"/root/big", "/tmp/big"} {
		if got := f.exec(id, "probe", "fill", path, "96"); !strings.Contains(got.out, "ENOSPC") {
			f.t.Errorf("96 MiB into %s, of 32: %+v", path, got)
		}
	}
	if used := f.stats(id).GetDiskBytes(); used > r.GetWritableBytes()*5/4 {
		f.t.Errorf("a layer of %d bytes takes %d of the host's disk", r.GetWritableBytes(), used)
	}
}

func floodTheLog(f *fixture, r *hostpb.CreateSandboxRequest) {
	const mib = 64
	r.Command = []string{"/bin/probe", "shout", strconv.Itoa(mib), "/root/done"}
	id := f.create(r).GetSandboxId()
	testkit.Eventually(f.t, "the flood is over", func() bool {
		_, err := f.read(id, "/root/done")
		return err == nil
	})
	var st unix.Stat_t
	testkit.Eventually(f.t, "the log takes at most 1 MiB", func() bool {
		check(f.t, unix.Stat(f.path("sandboxes", id, "log"), &st))
		return st.Blocks*512 <= 1<<20
	})
	if st.Size < 64<<10 || st.Size > mib<<20/2 { // trimming leaves the size as it was
		f.t.Errorf("%d bytes of %d MiB were logged, want a small part", st.Size, mib)
	}
}

func openAllFiles(f *fixture, r *hostpb.CreateSandboxRequest) {
	r.OpenFiles = 2000
	got := f.exec(f.create(r).GetSandboxId(), "probe", "open", "/etc/passwd")
	if n, _ := strconv.Atoi(strings.TrimSpace(strings.TrimPrefix(got.out, "opened"))); n < 1900 || n > 2000 {
		f.t.Errorf("with a limit of 2000: %+v", got)
	}
}

func tryEscape(f *fixture, r *hostpb.CreateSandboxRequest) {
	id := f.create(r).GetSandboxId()
	if got := f.exec(id, "probe", "escape"); got.code != 0 || got.out != "" {
		f.t.Errorf("an escape succeeded: %+v", got)
	}
	for _, root := range []string{"", "/proc/1/root/../../../../../../..", "/proc/" + strconv.Itoa(os.Getpid()) + "/root"} {
		if _, err := f.read(id, root+f.path("sandboxes", id, "journal.json")); err == nil {
			f.t.Errorf("its journal is readable below %q", root)
		}
	}
}

// The host archives the layer on pause, and creates /tmp and /etc/hosts on resume. Symlinks there
// must not redirect those writes to host files.
func plantLinks(f *fixture, r *hostpb.CreateSandboxRequest) {
	id, victim := f.create(r).GetSandboxId(), f.t.TempDir()
	for link, target := range map[string]string{"/tmp": victim, "/etc/hosts": victim + "/hosts"} {
		if got := f.exec(id, "probe", "link", target, link); got.code != 0 {
			f.t.Fatalf("link at %s: %+v", link, got)
		}
	}
	check(f.t, f.pause(id, 2, false))
	resumed := f.resume(id, 3) // may fail, since the sandbox damaged its own files
	if written, err := os.ReadDir(victim); err != nil || len(written) > 0 {
		f.t.Errorf("written on the host: %v (%v)", written, errors.Join(err, resumed))
	}
}
