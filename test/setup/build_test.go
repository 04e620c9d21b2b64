package setup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/service"
)

// withPrograms sources the functions of set-up in a checkout.
const withPrograms = `. scripts/lib.sh; . scripts/programs.sh; `

// fakeGVisorBuild stands in for scripts/runsc.sh, which takes minutes. It records each build in the file builds.
const fakeGVisorBuild = `#!/bin/sh
if [ "$1" = old ]; then kind=$2; shift 2; else kind=current; fi
echo $kind >>builds
printf '#!/bin/sh\necho runsc version paddock-new\n' >"$1"
chmod +x "$1"
`

func TestOldRuntimeIsBuiltOnlyForDataThatNeedsIt(t *testing.T) {
	c := newCheckout(t, "")
	must(t, os.CopyFS(c.path("tools/runsc/old"), os.DirFS("../../tools/runsc/old")))
	write(t, c.path("scripts/runsc.sh"), fakeGVisorBuild)
	write(t, c.path("bin/paddock"), "#!/bin/sh\nexec "+filepath.Clean(service.Tool("..", "bin", "paddock"))+` "$@"`+"\n")
	build := func(want ...string) {
		t.Helper()
		c.expect(true, withPrograms+`export PADDOCK_DATA_DIR=$PWD/data PADDOCK_RUNSC=$PWD/bin/runsc; provide_runtime; provide_runtime_of_data`)
		builds, err := os.ReadFile(c.path("builds"))
		must(t, err)
		if got := strings.Join(strings.Fields(string(builds)), " "); got != strings.Join(want, " ") {
			t.Fatalf("gVisor was built as %q, want %q", got, want)
		}
	}

	build("current")
	write(t, c.path("data/cubelet/snapshots/.keep"), "")
	write(t, c.path("data/cubelet/sandboxes/.keep"), "")
	write(t, c.path("data/cubelet/evictions"), "paddock-new\n")
	build("current")

	write(t, c.path("data/cubelet/evictions"), "VERSION_MISSING\n") // the memory of 0.1.0
	build("current", "0.2")
	build("current", "0.2")
}

func TestGoWithKnownFlawsIsRefused(t *testing.T) {
	c := newCheckout(t, "")
	goMod, err := os.ReadFile("../../go.mod")
	must(t, err)
	write(t, c.path("go.mod"), string(goMod))
	for version, accepted := range map[string]bool{"go1.26.12": false, "go1.27.1": false, "go1.27.2": true, "go1.27.10": true, "go1.28.0": true} {
		write(t, c.path(".tools/bin/go"), "#!/bin/sh\necho "+version+"\n")
		if out := c.expect(accepted, "unset MACHINE_GOROOT; "+withPrograms+"check_machine"); !accepted && !strings.Contains(out, "install go1.27.2 or newer") {
			t.Errorf("the refusal of %s does not name the version to install:\n%s", version, out)
		}
	}
}

func TestBackgroundStepsOverlapAndReportFailures(t *testing.T) {
	c := newCheckout(t, "")
	// Each step can end only while the other one runs.
	c.expect(true, withPrograms+`mkfifo pipe; in_background cat pipe; echo overlapped >pipe; finish_background`, "^overlapped$")
	c.expect(false, withPrograms+`in_background quiet download false; in_background true; finish_background`, "download failed")
}
