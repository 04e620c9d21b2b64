package upgrade

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runsc"
	"github.com/paddock-dev/paddock/test/cluster"
)

// The release first runs a copy of its runsc that has another version, and then retires that version everywhere.
func TestARetirementSurvivesTheUpgrade(t *testing.T) {
	t.Parallel()
	in := newInstallation(t, cluster.Options{Release: cluster.NewestRelease})
	installed := filepath.Join(in.Bin, "runsc")
	program, err := os.ReadFile(installed)
	check(t, err)
	version := runsc.Describe(installed).Version
	retired := version[:len(version)-4] + "gone"
	check(t, os.WriteFile(installed, bytes.ReplaceAll(program, []byte(version), []byte(retired)), 0o755))
	in.start()
	addBox(in, busybox(t))
	id := in.run("sandbox", "create", "box")
	in.shell(id, "echo kept >/root/file")
	in.run("sandbox", "pause", id)
	in.stop()
	in.InstallRelease(cluster.NewestRelease)
	in.start()
	in.run("runtime", "retire", "--everywhere", "--force", retired)

	in.upgrade()
	row := regexp.MustCompile(regexp.QuoteMeta(retired) + " +retired +" + id)
	if list := in.run("runtime", "list", "--everywhere"); !row.MatchString(list) {
		t.Errorf("no row %q in:\n%s", row, list)
	}
	_, err = in.try("sandbox", "resume", id)
	in.want("a resume with memory", fmt.Sprint(err), "was retired for the whole installation")
	in.run("sandbox", "resume", "--files-only", id)
	in.want("the sandbox's file", in.shell(id, "cat /root/file"), "kept")
	in.run("sandbox", "delete", id)
}
