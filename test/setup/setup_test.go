package setup

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/paddock-dev/paddock/test/tier"
)

// programs returns files that print how they were called.
func programs(paths ...string) map[string]string {
	files := map[string]string{}
	for _, path := range paths {
		files[path] = "#!/bin/sh\necho " + filepath.Base(path) + ` "$@"` + "\n"
	}
	return files
}

// archive has the relations of the real packages with these names.
var archive = []deb{
	{"containerd.io", "1", []string{"Provides: runc", "Conflicts: runc", "Replaces: runc"}, programs("usr/bin/runc")},
	{"docker-ce", "1", []string{"Depends: containerd.io"}, nil},
	{"mysql-server-8.0", "1", []string{"Provides: virtual-mysql-server-core, virtual-mysql-client-core"}, programs("usr/sbin/mysqld")},
	{"busybox", "1", nil, programs("usr/bin/busybox")},

	{"debian-archive-keyring", "1", nil, nil},
	{"runc", "1", nil, programs("usr/bin/runc")},
	{"nftables", "1", []string{"Depends: libnftables1"}, programs("usr/sbin/nft")},
	{"libnftables1", "1", nil, nil},
	{"docker-registry", "1", nil, programs("usr/bin/docker-registry")},
	{"mariadb-server-core", "1", []string{"Conflicts: virtual-mysql-server-core", "Depends: liburing2"}, programs("usr/sbin/mariadbd", "usr/bin/mariadb-install-db")},
	{"mariadb-client-core", "1", []string{"Conflicts: virtual-mysql-client-core"}, programs("usr/bin/mariadb")},
	{"liburing2", "1", nil, map[string]string{"usr/lib/liburing.so.2": ""}},
	{"redis-tools", "1", nil, programs("usr/bin/redis-check-rdb")},
	{"haproxy", "1", nil, programs("usr/sbin/haproxy")},
	{"nginx", "1", nil, programs("usr/sbin/nginx")},
	{"skopeo", "1", nil, programs("usr/bin/skopeo")},
	{"busybox-static", "1", []string{"Conflicts: busybox", "Replaces: busybox"}, programs("bin/busybox")},
}

// onlyOwnPrograms hides the host's copies of the archive's programs. The system
// is taken to have all others.
const onlyOwnPrograms = `has() {
	case $1 in runc | nft | docker-registry | mariadbd | redis-server | haproxy | nginx | skopeo | busybox)
		PATH=$TOOLS/bin:$DPKG_ROOT/usr/bin:$DPKG_ROOT/usr/sbin command -v "$1" >/dev/null
	esac
}; `

func TestSetUpBesideDockerAndMySQL(t *testing.T) {
	t.Parallel()
	s := newSystem(t, archive...)
	s.must("apt-get install -y docker-ce mysql-server-8.0")

	out := s.must(onlyOwnPrograms + "provide_programs test")
	if got, want := s.installed(), "containerd.io docker-ce libnftables1 mysql-server-8.0 nftables"; got != want {
		t.Errorf("installed: %s; want %s", got, want)
	}
	if !strings.Contains(out, "installing with apt: libnftables1 nftables\n") {
		t.Errorf("the packages are not announced:\n%s", out)
	}
	out = s.must("mariadbd --no-defaults; redis-server a; docker-registry b; skopeo c; busybox d; ls $TOOLS/debian/mariadb/usr/lib")
	want := "mariadbd --no-defaults --basedir=" + s.path("tools/debian/mariadb/usr") + "\nredis-check-rdb a\ndocker-registry b\nskopeo c\nbusybox d\nliburing.so.2\n"
	if out != want {
		t.Errorf("the unpacked programs print\n%swant\n%s", out, want)
	}
	if out := s.must(onlyOwnPrograms + "provide_programs test"); out != "" {
		t.Errorf("a second run is not idle:\n%s", out)
	}
}

func TestDemoInstallsNoRuncAndNoServer(t *testing.T) {
	t.Parallel()
	s := newSystem(t, archive...)
	s.must(onlyOwnPrograms + "provide_programs run")
	if got, want := s.installed(), "libnftables1 nftables"; got != want {
		t.Errorf("installed: %s; want %s", got, want)
	}
}

// Ubuntu has mmdebstrap, but not the keys with which it verifies Debian's packages.
func TestDemoInstallsDebiansKeys(t *testing.T) {
	t.Parallel()
	s := newSystem(t, archive...)
	s.must(`has() { [[ $1 != /usr/share/keyrings/* ]]; }; provide_programs run`)
	if got, want := s.installed(), "debian-archive-keyring"; got != want {
		t.Errorf("installed: %s; want %s", got, want)
	}
}

func TestNodeIsProvidedUnlessTheMachinesWillDo(t *testing.T) {
	t.Parallel()
	for machine, want := range map[string]string{"exit 127": "v26.10.0\n", "echo v24.9.0": "v26.10.0\n", "echo v26.1.0": "v26.1.0\n"} {
		s := &system{t, t.TempDir()}
		for _, name := range []string{"node", "npm"} {
			write(t, s.path("own/"+name), "#!/bin/sh\n"+machine+"\n")
			write(t, s.path("conda/bin/"+name), "#!/bin/sh\necho v26.10.0\n")
		}
		got := s.must(`PATH=$TOOLS/bin:$DPKG_ROOT/own:$PATH
			from_conda() { mkdir -p "$TOOLS"; cp -r "$DPKG_ROOT/conda" "$TOOLS/$1"; }
			provide_node; node; npm`)
		if got != want+want {
			t.Errorf("with a node that runs %q, node and npm print %q, want %q", machine, got, want)
		}
	}
}

func TestConflictIsRefused(t *testing.T) {
	t.Parallel()
	s := newSystem(t, archive...)
	s.must("apt-get install -y docker-ce mysql-server-8.0 busybox")
	before := s.installed()
	for _, name := range []string{"runc", "mariadb-server-core", "busybox-static"} {
		out, err := s.run("install_packages nftables " + name)
		if err == nil || !strings.Contains(out, "nothing was installed") {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
		if after := s.installed(); after != before {
			t.Fatalf("%s changed the packages from %s to %s", name, before, after)
		}
	}
}

// daemon is a package that enables its service as debhelper's scripts do, and
// records which programs it would start it with.
func daemon(name, version string, relations ...string) deb {
	return deb{name, version, relations, map[string]string{
		"lib/systemd/system/" + name + ".service": "[Install]\nWantedBy=multi-user.target\n",
		"etc/init.d/" + name:                      "#!/bin/sh\n### BEGIN INIT INFO\n# Provides: " + name + "\n# Default-Start: 2\n# Default-Stop: 0\n### END INIT INFO\n",
		"DEBIAN/postinst": strings.ReplaceAll(`#!/bin/sh -e
			if deb-systemd-helper --quiet was-enabled NAME.service; then
				deb-systemd-helper enable NAME.service
			else
				deb-systemd-helper update-state NAME.service
			fi
			update-rc.d NAME defaults
			for starter in invoke-rc.d deb-systemd-invoke; do readlink -f "$(command -v $starter)"; done >"$DPKG_ROOT/NAME.starters"
		`, "NAME", name),
	}}
}

func TestServicesKeepTheirState(t *testing.T) {
	t.Parallel()
	s := newSystem(t,
		daemon("theirs", "1"), daemon("theirs", "2"), daemon("dependency", "1"),
		daemon("wanted", "1", "Depends: dependency, theirs (>= 2)"))
	const bootLinks = `cd $DPKG_ROOT/etc; find . -type l \( -path '*.wants/*' -o -name 'S*' \) | sort`
	const want = "./rc2.d/S01theirs\n./systemd/system/multi-user.target.wants/theirs.service\n"
	s.must("apt-get install -y theirs=1")
	if got := s.must(bootLinks); got != want {
		t.Fatalf("after a plain install:\n%s", got)
	}

	if out := s.must("install_packages wanted"); !strings.Contains(out, "newer versions of: theirs\n") {
		t.Errorf("the upgrade is not announced:\n%s", out)
	}
	if got := s.must(bootLinks); got != want {
		t.Errorf("after set-up:\n%s", got)
	}
	for _, starter := range strings.Split(strings.TrimSpace(s.must("cat $DPKG_ROOT/*.starters")), "\n") {
		if !strings.HasSuffix(starter, "scripts/no-services/invoke-rc.d") {
			t.Errorf("a package can start its service with %s", starter)
		}
	}
	s.must("apt-get install -y --reinstall wanted dependency")
	if got := s.must(bootLinks); got != want {
		t.Errorf("after a later plain upgrade:\n%s", got)
	}
}

func TestEveryInstallForbidsRemoval(t *testing.T) {
	paths, err := filepath.Glob("../../scripts/*.sh")
	must(t, err)
	changes := regexp.MustCompile(`apt(-get)? +(install|remove|purge|autoremove|[a-z-]*upgrade)\b|dpkg +(-i|-r|-P)\b`)
	for _, path := range append(paths, "../../Makefile", "../../.ci/run") {
		text, err := os.ReadFile(path)
		must(t, err)
		for line := range strings.Lines(string(text)) {
			if changes.MatchString(line) && !strings.Contains(line, " --no-remove ") {
				t.Errorf("%s: use install_packages of scripts/apt.sh: %s", path, line)
			}
		}
	}
}

// TestSuiteHasNoNetwork runs scripts/test.sh with a go command that reports its surroundings.
func TestSuiteHasNoNetwork(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	s := &system{t, t.TempDir()}
	write(t, s.path("tools/bin/go"), "#!/bin/sh\necho $GOPROXY $(ip -brief link show up | cut -d' ' -f1) $(ip -brief link | wc -l)\nreadlink /proc/self/ns/net\n")
	ours, err := os.Readlink("/proc/self/ns/net")
	must(t, err)
	if out := s.must("../../scripts/test.sh ./..."); !strings.HasPrefix(out, "off lo 1\n") || strings.Contains(out, ours) {
		t.Errorf("want GOPROXY=off and only loopback, in a namespace other than %s:\n%s", ours, out)
	}
}

// TestEachPackageHasItsOwnMounts runs the scripts' go_test on a test that mounts a file system and leaves it.
func TestEachPackageHasItsOwnMounts(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	s := &system{t, t.TempDir()}
	write(t, s.path("p/go.mod"), "module p\n\ngo 1.26\n")
	write(t, s.path("p/p_test.go"), `package p
import ("syscall"; "testing")
func TestMount(t *testing.T) {
	if err := syscall.Mount("left-by-a-test", ".", "tmpfs", 0, ""); err != nil { t.Fatal(err) }
}
`)
	s.must("cd " + s.path("p") + " && CGO_ENABLED=0 LINK_CACHE=" + s.path("links") + " go_test .")
	if err := syscall.Unmount(s.path("p"), 0); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("the test's mount must not be visible outside its package; unmount returned %v", err)
	}
}
