package runs

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/scriptagent"
	"github.com/paddock-dev/paddock/test/service"
)

// A file that comes from a checkpoint has a ctime before that of the run's checkout.
func TestRunsStartFromCheckpoint(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{})
	c.AddTemplate("serving", service.GitImage(t, c.Registry), "--cmd", "sh", "--arg", "-c", "--arg", "echo $HOSTNAME >>/tmp/started")
	const hold = "run echo work >work.txt; sleep 9999"
	awaitCheckpoints := func(n int, runs ...string) {
		c.WaitRun(runs[0], "a checkpoint", func(workspaces.Run) bool { return metricOf(t, c, "paddock_start_checkpoints") == n })
		for _, id := range runs {
			c.Must("run", "cancel", id)
			c.WaitDone(id)
		}
	}
	origin := func(file string) string {
		return "find " + file + " -newercc code.txt -printf 'own ' -o -printf 'preloaded '; "
	}

	r := newSetupRepo(t, c, `test ! -e /.paddock/node/preloaded
mkdir deps; head -c 5M /dev/urandom >deps/large; git hash-object deps/large >deps/sum; echo generated >generated.txt
sudo sh -c 'echo system >/etc/installed; rm /usr/bin/uname'`)

	// Without a setup, parallel attempts leave a checkpoint with their agent.
	agent, padding := t.TempDir(), make([]byte, 5<<20)
	_, _ = rand.Read(padding)
	c.Check(os.CopyFS(agent, os.DirFS(scriptagent.Build(t))))
	c.Check(os.WriteFile(filepath.Join(agent, "padding"), padding, 0o644))
	c.Must("agent", "add", cluster.Agent, "--dir", agent, "--", "scriptagent")
	awaitCheckpoints(1, strings.Fields(c.Detach(hold, "--repo", r.dir, "--no-setup", "-n", "2"))...)
	r.want("", origin("/workspace/.paddock/plugins/*/files/padding")+"ls work.txt 2>/dev/null", "preloaded", "--no-setup")

	// Of the first attempts with a setup, one runs it, and the other starts from the checkpoint.
	var starts []string
	for id := range strings.FieldsSeq(c.Detach("run echo work >work.txt; echo from-$("+origin("deps/large")+")", "--repo", r.dir, "--template", "serving", "-n", "2")) {
		starts = append(starts, c.WaitDone(id).SetupStatus+" "+regexp.MustCompile(`from-\w+`).FindString(c.Output(id)))
	}
	slices.Sort(starts)
	wantEqual(t, "the attempts", strings.Join(starts, ", "), "cached from-preloaded, succeeded from-own")
	r.commit("code.txt", "second\n")
	id := r.want("cached", origin("deps/large")+`git hash-object deps/large | grep -qxf deps/sum && echo intact; cat /etc/installed code.txt; ls work.txt /usr/bin/uname 2>/dev/null; git status --short; `+
		`until [ -s /tmp/started ]; do sleep 0.1; done; [ "$(cat /tmp/started)" = $HOSTNAME ] && echo started; echo new >new.txt`,
		"preloaded intact system second started", "--template", "serving")
	if diff := c.Must("run", "diff", id); !strings.Contains(diff, "new.txt") || strings.Contains(diff, "generated") {
		t.Errorf("the work of the run:\n%s", diff)
	}

	// The checkpoint is outdated once the entry has been replaced.
	_, sum := r.run("succeeded", origin("deps/large")+"cat deps/sum", "--no-setup-cache", "--template", "serving")
	sum, own := strings.CutPrefix(sum, "own ")
	if !own {
		t.Errorf("the setup did not run again: %s", sum)
	}
	r.want("cached", "git hash-object deps/large", sum, "--template", "serving")
}
