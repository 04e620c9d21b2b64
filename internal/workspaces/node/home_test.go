package node

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestTheProfileRestoresWhatAnSSHClientDidNotSend(t *testing.T) {
	n := &Node{dirs: dirs{workspace: t.TempDir()}}
	if err := errors.Join(os.MkdirAll(n.dirs.managed(), 0o755), n.writeProfile([]string{"PATH=/old", "JAVA_HOME=setup", "LANG=setup", "PATH=/setup"})); err != nil {
		t.Fatal(err)
	}
	for env, want := range map[string]string{
		"PATH=/go:/setup":              "/setup setup setup",
		"PATH=/bin SSH_CLIENT=1":       "/setup setup setup",
		"PATH=/go:/setup SSH_CLIENT=1": "/go:/setup setup setup",
		"PATH=/bin SSH_CLIENT=1 PADDOCK_SSH_SENT=LANG:MY_JAVA_HOME:PATH": "/bin setup other",
	} {
		cmd := exec.Command("sh", "-euc", `. "$0"; echo $PATH $JAVA_HOME $LANG`, n.dirs.profile())
		cmd.Env = strings.Fields(env + " JAVA_HOME=other LANG=other")
		if got, err := cmd.Output(); err != nil || string(got) != want+"\n" {
			t.Errorf("%s: got %q, %v; want %q", env, got, err, want)
		}
	}
}
