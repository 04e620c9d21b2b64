package control_test

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"
)

// The guide takes a Workspace through its life with curl and `paddock ctl`. Its
// comment lines are what the commands print.
func TestWorkspaceGuideRunsAsWritten(t *testing.T) {
	guide, err := os.ReadFile("../../docs/guides/control-walkthrough.md")
	check(t, err)
	var script strings.Builder
	script.WriteString("trap 'kill $RENEWER 2>/dev/null || true' EXIT\n")
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllSubmatch(guide, -1) {
		script.Write(block[1])
	}
	c := newCloud(t)
	bash := exec.CommandContext(c.ctx, "bash", "-eo", "pipefail", "-c", script.String())
	bash.Env = []string{
		"PATH=" + c.cluster.Bin + ":" + os.Getenv("PATH"), "PADDOCK_DATA_DIR=" + c.cluster.DataDir, "CLOUD_CONTROL_GRPC_ADDR=" + c.grpc,
		"CLOUD_CONTROL_HTTP_ADDR=" + strings.TrimPrefix(c.http, "http://"),
	}
	bash.WaitDelay = time.Minute
	out, err := bash.CombinedOutput()
	t.Logf("%s", out)
	check(t, err)
	promised := regexp.MustCompile(`(?m)^# (.*\n)`).FindAllStringSubmatch(script.String(), -1)
	if len(promised) == 0 {
		t.Error("the guide shows no output")
	}
	for _, line := range promised {
		if !strings.Contains(string(out), line[1]) {
			t.Errorf("nothing printed %s", line[1])
		}
	}
}
