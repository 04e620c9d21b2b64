package starters_test

import (
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/e2b/rig"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestKernelsOfRAndJava(t *testing.T) {
	tier.Long(t)
	mirror := service.DebianMirror(t, "kernels")
	c := cluster.Start(t, cluster.Options{Env: []string{"DEBIAN_MIRROR=" + mirror, "DEBIAN_SECURITY_MIRROR=none", "PIP_INDEX_URL=" + mirror + "/simple"}})
	shell(t, c, "paddock tpl starter code-interpreter-v1 --with r,java")
	cmd := rig.Python(t, rig.Env(t, c), "kernels_test.py", "--verbose")
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	if err := cmd.Run(); err != nil {
		t.Error(err)
	}
}
