package runs

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/test/cluster"
)

// The tests of internal/workspaces/node run on the host's kernel. These repeat what depends on the sandbox's.

// restlessDaemon is a step that leaves a process in a group of its own, which keeps changing a file.
const restlessDaemon = `run bash -c 'set -m; while :; do echo >>busy; sleep 0.05; done </dev/null >/dev/null 2>&1 & echo $! >/tmp/daemon'`

func agentIsUnprivileged(t *testing.T, c *cluster.Cluster) {
	id := c.Detach(strings.Join([]string{
		`run echo "ids=$(id -u):$(id -G):" $(grep CapEff /proc/self/status) >/dev/stderr`,
		`run for p in "$PADDOCK_AGENT_DIR" /workspace /workspace/.paddock ` + nodelink.StateDir + `; do test -w "$p" && w="$w $p"; done; echo "writable=[$w]"`,
		`run cd ` + nodelink.StateDir + `; for p in journal link; do test -d $p && ! ls $p && n=$((n+1)); done; echo closed=$n`,
		`run bash -c 'exec 3<>/dev/tcp/127.0.0.1/49983; printf "GET /node HTTP/1.0\r\n\r\n" >&3; head -1 <&3'`,
		restlessDaemon,
	}, "\n"))
	c.Must("run", "wait", id)
	wantContains(t, c.Output(id), "ids=1000:1000:", "CapEff: 0000000000000000", "writable=[]", "closed=2", "401 Unauthorized")
	c.WaitDone(id)
}
