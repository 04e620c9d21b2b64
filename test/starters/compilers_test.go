package starters_test

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// Neither package comes with binaries, and the sandbox has no network from which to get headers.
func TestCompilersBuildNativePackages(t *testing.T) {
	tier.Long(t)
	c := cluster.Start(t, cluster.Options{Env: []string{"DEBIAN_MIRROR=" + service.DebianMirror(t, "compilers"), "DEBIAN_SECURITY_MIRROR=none"}})
	shell(t, c, "paddock tpl starter base --with build")
	id := strings.TrimSpace(c.Must("sandbox", "create", "base"))
	defer c.Must("sandbox", "delete", id)
	c.Must("sandbox", "cp", service.Downloaded(t, "native-packages.sh"), id+":/sources")
	got := c.MustSlowly("", "sandbox", "exec", id, "--user", "user", "--timeout", "20m", "--", "bash", "-ec", `
		cd "$(mktemp -d)"
		pip install --no-index --no-build-isolation /sources/bitarray-*.tar.gz >&2
		npm install --offline --no-audit /sources/*.tgz >&2
		python -c 'import bitarray; print(bitarray.bitarray("1011").count())'
		node -e 'const dgram = require("unix-dgram"), text = Buffer.from("native")
			dgram.createSocket("unix_dgram", (message) => { console.log(String(message)); process.exit() }).bind("socket")
			dgram.createSocket("unix_dgram").send(text, 0, text.length, "socket")'
		pkg-config --exists libffi openssl zlib`)
	if got != "3\nnative\n" {
		t.Errorf("the packages printed %q", got)
	}
}
