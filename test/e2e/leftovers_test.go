package e2e

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/mount/mounttest"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/test/service"
)

// resources are what a cluster can leave on the machine, in an order in which
// they can be removed. The first word of a line of list is $1 of remove.
var resources = []struct{ kind, list, remove string }{
	{"process", "ps -ww -eo pid,args", "kill -KILL $1"},
	{"link", `ip -brief link | sed "s/[@ ].*//"`, "ip link delete $1"},
	{"namespace", "ip netns", "ip netns delete $1"},
	{"mount", "cut -d' ' -f5- /proc/self/mountinfo", "umount --lazy $1"},
	{"loop device", "losetup --list -O NAME,BACK-FILE", "losetup -d $1"},
	{"table", "nft list tables | cut -d' ' -f3", "nft delete table inet $1"},
	// A glob, since find fails when another test removes a group under it.
	{"cgroup", `printf '%s\n' /sys/fs/cgroup/paddock-* /sys/fs/cgroup/*/paddock-*`, "find $1 -depth -type d -delete"},
}

type leftover struct{ kind, line, remove string }

func shell(script string, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	return exec.CommandContext(ctx, "bash", append([]string{"-o", "pipefail", "-c", script, "bash"}, args...)...).CombinedOutput()
}

// tags are what the cluster's cubelets put into the names of their resources.
func (c *cluster) tags() (tags []string) {
	for _, data := range c.data {
		if name := filepath.Base(data); name == "data" || strings.HasPrefix(name, "host") {
			tags = append(tags, networktest.Tag(data))
		}
	}
	return tags
}

func (c *cluster) leftovers() (left []leftover) {
	c.t.Helper()
	own := regexp.MustCompile(`(` + regexp.QuoteMeta(c.Dir) + `|\b(pd|paddock[-_])(` + strings.Join(c.tags(), "|") + `))(\b|_)`)
	for _, r := range resources {
		out, err := shell(r.list)
		if err != nil {
			c.t.Errorf("%s: %v: %s", r.list, err, out)
		}
		for line := range strings.SplitSeq(string(out), "\n") {
			if own.MatchString(line) {
				left = append(left, leftover{r.kind, line, r.remove})
			}
		}
	}
	return left
}

// checkClean fails if anything of the cluster is left on the machine, and
// removes it, so that one failure does not cause others.
func (c *cluster) checkClean() {
	c.t.Helper()
	for _, data := range c.data {
		for _, sub := range []string{"cubelet/sandboxes", "cubelet/mounts"} {
			left, err := os.ReadDir(filepath.Join(data, sub))
			if err != nil && !os.IsNotExist(err) {
				c.t.Error(err)
			}
			for _, f := range left {
				c.t.Errorf("left behind: %s/%s", sub, f.Name())
			}
		}
	}
	if _, err := mounttest.LoopDevices(c.Dir + "/"); err != nil { // waits for those that are being released
		c.t.Error(err)
	}
	left := c.leftovers()
	for _, l := range left {
		c.t.Errorf("%s left behind: %s", l.kind, l.line)
	}
	if len(left) > 0 {
		c.reclaim()
	}
}

// reclaim removes the cluster's resources without the product, which may be what is broken.
func (c *cluster) reclaim() {
	c.t.Helper()
	c.eventually("the removal of what was left behind", time.Minute, func() bool {
		left := c.leftovers()
		for _, l := range left {
			_, _ = shell(l.remove, strings.Fields(l.line)[0]) // gone or still busy: the next round tells
		}
		return len(left) == 0
	})
	for _, tag := range c.tags() {
		if err := os.RemoveAll("/run/paddock-" + tag); err != nil {
			c.t.Error(err)
		}
	}
}

func TestLeftoversAreSeenAndReclaimed(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.start("up")
	c.Must("tpl", "create-from-image", "--image", busybox(t, service.Registry(t), "box:1"), "--alias", "box")
	c.sandbox("box")
	c.kill()
	left := c.leftovers()
	for _, r := range resources {
		if !slices.ContainsFunc(left, func(l leftover) bool { return l.kind == r.kind }) {
			t.Errorf("no %s among %v", r.kind, left)
		}
	}
	c.reclaim()
	if err := os.RemoveAll(c.data[0]); err != nil {
		t.Error(err)
	}
}
