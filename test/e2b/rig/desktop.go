package rig

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

// AddDesktop builds the starter "desktop". If image is not empty, it is the directory of an OCI layout,
// which is imported if it exists, and otherwise written after the build.
func AddDesktop(tb testing.TB, c *cluster.Cluster, image string) {
	tb.Helper()
	const disk = "--writable-layer-size=1Gi" // a host reserves it for each clone
	if _, err := os.Stat(image); !errors.Is(err, fs.ErrNotExist) {
		c.MustSlowly("", "tpl", "create-from-image", "--image", "oci:"+image, "--alias", "desktop", "--memory", "2Gi", disk)
		return
	}
	c.MustSlowly("", "tpl", "starter", "desktop", "--mirror", service.DebianMirror(tb, "desktop"), "--security-mirror", "none", disk)
	if image != "" {
		c.MustSlowly("", "tpl", "export", "desktop", "oci:"+image)
	}
}

// DesktopPython is like [Python], with E2B's desktop SDK.
func DesktopPython(tb testing.TB, vars map[string]string, args ...string) *exec.Cmd {
	tb.Helper()
	packages := service.Tool("desktop-python")
	if _, err := os.Stat(packages); err != nil {
		tb.Fatalf("the desktop SDK is missing: run scripts/setup.sh desktop: %v", err)
	}
	cmd := Python(tb, vars, args...)
	cmd.Env = append(cmd.Env, "PYTHONPATH="+packages+":"+service.Tool("e2b-python"))
	return cmd
}
