package e2e

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	harness "github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// The moments at which a crash is sure to happen.
var failpoints = []string{
	"master.submit.after_commit", "rootfs.pull", "rootfs.before_finish", "rootfs.before_rename", "master.built.after_commit", "cubelet.artifact.verified", "master.resume.after_distribute",
	"cubelet.create.journal", "cubelet.create.parts", "cubelet.create.runtime", "cubelet.create.init", "cubelet.create.confirm", "master.create.after_host",
}

// A crash at any moment loses nothing and leaves nothing: the next start ends
// what was on its way, reclaims what was made, and works.
func TestCrashAtEachFailpoint(t *testing.T) {
	t.Parallel()
	registry := service.Registry(t)
	image := busybox(t, registry, "box:1")
	for _, place := range tier.Sample(t, failpoints) {
		t.Run(place, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, shortLeases...)
			clean := c.Env
			c.Env = append(clean, "PADDOCK_FAILPOINTS="+place+"=crash")
			c.start("up")
			stop := c.user(func(ctx context.Context) {
				_, errs, code := c.runUntil(ctx, "", "tpl", "create-from-image", "--image", image, "--alias", "box")
				if code == 0 {
					_, errs, _ = c.runUntil(ctx, "", "sandbox", "create", "box")
				}
				t.Log(errs)
			})
			c.crashed("up")
			stop()
			c.Env = clean
			c.start("up")
			c.converge()
			c.demo(image)
		})
	}
}

func TestCrashAtRandomMoments(t *testing.T) {
	tier.Slice(t)
	t.Parallel()
	registry := service.Registry(t)
	image := busybox(t, registry, "box:1")
	c := newCluster(t, shortLeases...)
	seed := tier.Seed(t)
	rng := rand.New(rand.NewPCG(seed, seed))
	for round := range tier.Rounds(0, 5, 40) {
		c.start("up")
		stop := c.user(func(ctx context.Context) {
			for range 50 {
				if _, _, code := c.runUntil(ctx, "", "tpl", "create-from-image", "--image", image, "--alias", "r"); code != 0 && code != 5 {
					return
				}
				id, _, code := c.runUntil(ctx, "", "sandbox", "create", "r")
				if code != 0 {
					return
				}
				_, _, _ = c.runUntil(ctx, "", "sandbox", "delete", strings.TrimSpace(id))
			}
		})
		after := time.Duration(100+rng.IntN(1900)) * time.Millisecond
		<-time.After(after)
		c.kill()
		stop()
		t.Logf("round %d of seed %d: killed after %s", round, seed, after)
	}
	c.start("up")
	c.converge()
	c.demo(image)
}

// user runs commands beside the test until stop is called. Left alone, one that
// follows a job would wait a minute for a crashed master to return.
func (c *cluster) user(commands func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		commands(ctx)
	}()
	stop = func() { cancel(); <-done }
	c.t.Cleanup(stop)
	return stop
}

// crashed waits for the end of a process, which must be by SIGKILL, as at a failpoint.
func (c *cluster) crashed(name string) {
	c.t.Helper()
	p := c.Process(name)
	select {
	case <-p.Exited:
	case <-time.After(2 * time.Minute):
		c.t.Fatalf("%s never reached its failpoint", name)
	}
	c.live = slices.DeleteFunc(c.live, func(other *harness.Process) bool { return other == p })
	if !p.Killed() {
		c.t.Fatalf("%s ended by itself: %s", name, p.State())
	}
}

// converge waits until nothing is on its way, without lending a hand, and then
// removes what exists.
func (c *cluster) converge() {
	c.t.Helper()
	var boxes []struct {
		SandboxID string `json:"sandbox_id"`
		Status    string `json:"status"`
	}
	c.eventually("an end of every sandbox on its way", 100*time.Second, func() bool {
		boxes = nil
		if json.Unmarshal([]byte(c.Must("sandbox", "list", "-o", "json")), &boxes) != nil {
			return false
		}
		for _, b := range boxes {
			if b.Status != "RUNNING" {
				return false
			}
		}
		return true
	})
	for _, b := range boxes {
		if out := c.Must("sandbox", "exec", b.SandboxID, "--", "echo", "alive"); out != "alive\n" {
			c.t.Errorf("sandbox %s is RUNNING and said %q", b.SandboxID, out)
		}
		c.Must("sandbox", "delete", b.SandboxID)
	}
	var templates []struct {
		TemplateID string `json:"template_id"`
	}
	if err := json.Unmarshal([]byte(c.Must("tpl", "list", "-o", "json")), &templates); err != nil {
		c.t.Fatal(err)
	}
	for _, tpl := range templates {
		c.eventually("a delete of "+tpl.TemplateID, time.Minute, func() bool {
			_, _, code := c.run("", "tpl", "delete", tpl.TemplateID)
			return code == 0 || code == 4
		})
	}
}

func (c *cluster) demo(image string) {
	c.t.Helper()
	c.Must("tpl", "create-from-image", "--image", image, "--alias", "after")
	id := c.sandbox("after")
	if out := c.Must("sandbox", "exec", id, "--", "echo", "again"); out != "again\n" {
		c.t.Errorf("said %q", out)
	}
	c.Must("sandbox", "delete", id)
	c.Must("tpl", "delete", "after")
}
