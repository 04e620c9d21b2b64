package cluster

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/paddock-dev/paddock/test/service"
)

// NewestRelease is the version that scripts/released.sh builds by default.
const NewestRelease = "0.6.0"

// releases has the directory of each release in .tools.
var releases = map[string]string{
	"0.1.0": "released",
	"0.2.0": "released-0c01bd3c",
	"0.3.0": "released-a708f9d6",
	"0.4.0": "released-42bf08af",
	"0.5.0": "released-a419365f",
	"0.6.0": "released-a443c8be",
}

// choosePrograms sets Bin. A release is copied, so that an upgrade can replace it.
func (c *Cluster) choosePrograms(o Options) {
	c.tb.Helper()
	var err error
	c.current, err = filepath.Abs(cmp.Or(o.Bin, os.Getenv("PADDOCK_BIN"), service.Tool("..", "bin")))
	c.Check(err)
	if _, err := os.Stat(filepath.Join(c.current, "paddock")); err != nil {
		c.tb.Fatalf("%v: run `make build`", err)
	}
	if o.Release == "" {
		c.Bin = c.current
		return
	}
	c.Bin = filepath.Join(c.Dir, "bin")
	c.Check(os.Mkdir(c.Bin, 0o755))
	if o.Driver == "microvm" {
		c.linkMachine(c.current)
	}
	c.InstallRelease(o.Release)
}

// InstallRelease is the reverse of [Cluster.InstallCurrent].
func (c *Cluster) InstallRelease(version string) {
	c.tb.Helper()
	c.install(c.ReleaseDir(version), "scripts/released.sh all")
}

// ReleaseDir returns the directory in which scripts/released.sh puts the programs of a release.
func (c *Cluster) ReleaseDir(version string) string {
	c.tb.Helper()
	dir, ok := releases[version]
	if !ok {
		c.tb.Fatalf("unknown release %q", version)
	}
	return service.Tool(dir)
}

// InstallCurrent replaces the programs of Options.Release with this build's, in place, as an
// operator does. It restarts no process.
func (c *Cluster) InstallCurrent() {
	c.tb.Helper()
	c.install(c.current, "make build")
}

func (c *Cluster) install(from, remedy string) {
	c.tb.Helper()
	names := []string{"paddock", "paddock-guest", "runsc"}
	if _, err := os.Stat(filepath.Join(c.Bin, "microvm")); err == nil {
		names = append(names, "paddock-vminit")
		c.linkMachine(from)
	}
	for _, name := range []string{"runsc-0.2", "runsc-0.6"} {
		if _, err := os.Stat(filepath.Join(from, name)); err == nil {
			names = append(names, name)
		}
	}
	for _, name := range names {
		if out, err := exec.CommandContext(c.tb.Context(), "install", filepath.Join(from, name), c.Bin).CombinedOutput(); err != nil {
			c.tb.Fatalf("%v: %s: run %s", err, out, remedy)
		}
	}
}

// linkMachine uses the kernel and QEMU of a directory, if it has them. A release pins neither: to
// start with its own, unpack its microvm tarball next to its programs.
func (c *Cluster) linkMachine(from string) {
	for _, name := range []string{"microvm", "qemu"} {
		dir, link := filepath.Join(from, name), filepath.Join(c.Bin, name)
		if _, err := os.Stat(dir); err == nil {
			c.Check(os.RemoveAll(link))
			c.Check(os.Symlink(dir, link))
		}
	}
}
