package setup

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

// deb describes a package. Files are executable, and DEBIAN/postinst is one of them.
type deb struct {
	name, version string
	relations     []string
	files         map[string]string
}

// system is a root directory with its own dpkg database and apt configuration.
type system struct {
	t    *testing.T
	root string
}

var must = testkit.Must

func write(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	// A child that a parallel test forks now would keep the file open, and running it would fail with ETXTBSY.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	must(t, os.WriteFile(path, []byte(text), 0o755))
}

// newSystem returns a system on which nothing is installed and apt offers packages.
func newSystem(t *testing.T, packages ...deb) *system {
	t.Helper()
	tier.Integration(t)
	s := &system{t, t.TempDir()}
	for _, dir := range []string{
		"repo", "etc/apt/apt.conf.d", "etc/apt/preferences.d", "var/lib/apt/lists/partial", "var/cache/apt/archives/partial",
		"var/log/apt", "var/lib/dpkg/info", "var/lib/dpkg/updates",
	} {
		must(t, os.MkdirAll(s.path(dir), 0o755))
	}
	var index strings.Builder
	for _, p := range packages {
		index.WriteString(s.build(p))
	}
	write(t, s.path("repo/Packages"), index.String())
	write(t, s.path("var/lib/dpkg/status"), "")
	write(t, s.path("etc/apt/sources.list"), "deb [trusted=yes] copy:"+s.path("repo")+" ./\n")
	write(t, s.path("apt.conf"), fmt.Sprintf(`Dir "%s"; Dir::State::status "%[1]s/var/lib/dpkg/status"; APT::Sandbox::User "root";
		DPkg::Options { "--root=%[1]s"; "--log=%[1]s/dpkg.log"; "--force-script-chrootless"; "--force-unsafe-io"; };`, s.root))
	s.must("apt-get update")
	return s
}

func (s *system) path(name string) string { return filepath.Join(s.root, name) }

// build adds p to the repository and returns its entry of the index.
func (s *system) build(p deb) string {
	s.t.Helper()
	control := fmt.Sprintf("Package: %s\nVersion: %s\nArchitecture: all\nMaintainer: nobody\nDescription: test\n", p.name, p.version)
	for _, relation := range p.relations {
		control += relation + "\n"
	}
	tree, file := s.t.TempDir(), p.name+"_"+p.version+".deb"
	write(s.t, filepath.Join(tree, "DEBIAN/control"), control)
	for name, text := range p.files {
		write(s.t, filepath.Join(tree, name), text)
	}
	s.must("dpkg-deb -Znone --build " + tree + " " + s.path("repo/"+file))
	data, err := os.ReadFile(s.path("repo/" + file))
	must(s.t, err)
	return fmt.Sprintf("%sFilename: ./%s\nSize: %d\nSHA256: %x\n\n", control, file, len(data), sha256.Sum256(data))
}

// run runs a script with the functions of set-up, which act on the system.
func (s *system) run(script string) (string, error) {
	const prelude = `. ../../scripts/lib.sh; . "$ROOT/scripts/programs.sh"; TOOLS=$DPKG_ROOT/tools; PATH=$TOOLS/bin:$PATH; `
	c := exec.CommandContext(s.t.Context(), "bash", "-c", prelude+script)
	c.Env = append(os.Environ(), "APT_CONFIG="+s.path("apt.conf"), "DPKG_ROOT="+s.root, "DPKG_ADMINDIR="+s.path("var/lib/dpkg"))
	out, err := c.CombinedOutput()
	return string(out), err
}

func (s *system) must(script string) string {
	s.t.Helper()
	out, err := s.run(script)
	if err != nil {
		s.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

// installed returns the names of the installed packages, sorted.
func (s *system) installed() string {
	s.t.Helper()
	return strings.Join(strings.Fields(s.must(`dpkg-query -W -f '${db:Status-Abbrev}${Package}\n' | sed -n 's/^ii //p'`)), " ")
}
