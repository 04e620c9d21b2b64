package streams

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestIdlePause(t *testing.T) {
	r := start(t, cluster.Options{Roles: withProxy})
	report := r.lateReports()
	r.run("any use wakes", anyUseWakes)
	r.run("a call that arrives first wins", func(r rig) { openCallsWin(r, report) })
	r.run("a user's pause stays", userPauseStays)
	r.run("timeouts", timeoutsApply)
}

func anyUseWakes(r rig) {
	ctx, id := r.t.Context(), r.createIdle(client.SandboxCreateRequest{})
	r.asleep(id)
	r.shell(id, "echo one >/dev/shm/step")
	sleeping := r.asleep(id).Generation
	snapshot := strings.TrimSpace(r.Must("sandbox", "snapshot", id))
	r.Must("sandbox", "rotate-tokens", id)
	r.want("the generation after a snapshot and a rotation", r.info(id).Generation, sleeping)
	for _, use := range []func(){
		func() {
			_, err := r.Master.WriteFile(ctx, id, "/dev/shm/step", strings.NewReader("two"))
			r.Check(err)
		},
		func() { r.echoByProxy(id, "hello") },
		func() { r.Must("sandbox", "rollback", id, snapshot) },
		func() { r.Must("sandbox", "resume", id) },
		func() {
			var out strings.Builder
			r.Check(r.Master.ReadFile(ctx, id, "/dev/shm/step", &out))
			r.want("the file after the rollback", out.String(), "one\n")
		},
	} {
		before := r.asleep(id).Generation
		use()
		r.want("a new generation", r.info(id).Generation > before, true)
	}
	r.Must("snapshot", "delete", snapshot)
	for _, action := range []string{"sandbox.pause", "sandbox.resume"} {
		entries, _, err := r.Master.ListAuditPage(ctx, client.AuditQuery{Subject: id, Action: action})
		r.Check(err)
		r.want("audit entries of "+action, len(entries), 0)
	}
}

func openCallsWin(r rig, report func(*client.Sandbox)) {
	id := r.createIdle(client.SandboxCreateRequest{})
	for name, open := range map[string]func() (finish func()){
		"command": func() func() { return r.occupy(id) },
		"command whose connection is cut": func() func() {
			cable := newRelay(r.t, r.address)
			leave := r.through(r.t, cable.address).occupy(id)
			cable.cut(true)
			return func() { cable.cut(false); leave() }
		},
		"port": func() func() {
			p := r.forward(id)
			p.echo("before")
			return func() { p.echo("after"); r.Check(p.in.Close()); r.Check(p.wait()) }
		},
		"download": func() func() {
			r.shell(id, "busybox truncate -s 96M /dev/shm/large")
			file, err := r.Master.OpenFile(r.t.Context(), id, "/dev/shm/large")
			r.Check(err)
			return func() {
				defer file.Close()
				r.Check(file.CopyTo(io.Discard))
			}
		},
		"proxy": func() func() {
			_, body := r.callCGI(id, "wait", "")
			p := peer{t: r.t, name: "proxy", out: bufio.NewReader(body)}
			p.expect("started")
			return func() { r.shell(id, "touch /tmp/end"); p.expect("ended") }
		},
	} {
		finish := open()
		for range 2 { // the second comes a heartbeat later, which is more than the idle time
			before := r.info(id)
			report(before)
			var after *client.Sandbox
			r.Eventually("the result of the pause", func() bool {
				after = r.info(id)
				return after.Status == client.SandboxPaused || after.Generation > before.Generation && after.Status != client.SandboxPausing
			})
			r.want("with an open "+name, after.Status+after.Reason, client.SandboxRunning)
		}
		finish()
		r.asleep(id)
	}
}

func userPauseStays(r rig) {
	id := r.createIdle(client.SandboxCreateRequest{Timeout: new(int64(3600))})
	for _, memory := range []bool{true, false} {
		r.asleep(id)
		s, err := r.Master.PauseSandbox(r.t.Context(), client.PauseRequest{SandboxID: id, Memory: &memory})
		if r.Check(err); s.Idle || s.EndAt != "" || s.Memory != memory {
			r.t.Fatalf("paused with memory %t: %+v", memory, s)
		}
		_, err = r.Master.Exec(r.t.Context(), script(id, "true"), nil, nil)
		r.want("a command", code(err), "sandbox_not_ready")
		status, _ := r.callCGI(id, "cat", "")
		r.want("a request", status >= http.StatusBadGateway, true)
		r.Must("sandbox", "resume", id)
	}
}

func timeoutsApply(r rig) {
	for _, deadline := range []*client.E2BOptions{nil, {}} {
		id := r.createIdle(client.SandboxCreateRequest{Timeout: new(int64(3600)), E2B: deadline})
		before := r.info(id).EndAt
		r.want("it expires", before != "", true)
		if deadline == nil {
			r.Eventually("use postpones the expiry", func() bool { r.shell(id, "true"); return r.asleep(id).EndAt > before })
		} else {
			r.echoByProxy(id, "hello")
			r.want("the deadline", r.asleep(id).EndAt, before)
		}
		expire := func(action, status string) {
			r.asleep(id)
			shortest := map[string]int64{client.OnTimeoutPause: 0, client.OnTimeoutKill: 1}[action]
			_, err := r.Master.SetSandboxTimeout(r.t.Context(), client.TimeoutRequest{SandboxID: id, OnTimeout: action, Timeout: shortest})
			r.Check(err)
			r.Eventually(action+" on timeout", func() bool { s := r.info(id); return s.Status == status && !s.Idle })
		}
		expire(client.OnTimeoutPause, client.SandboxPaused)
		r.Must("sandbox", "resume", id)
		expire(client.OnTimeoutKill, client.SandboxTerminated)
	}
}

// The calls arrive before, during and after a pause. Each must succeed, and take effect once.
func TestCallsRaceIdlePauses(t *testing.T) {
	tier.Long(t)
	r := start(t, cluster.Options{Roles: withProxy})
	id := r.createIdle(client.SandboxCreateRequest{})
	var want strings.Builder
	for i := range 150 {
		line := fmt.Sprintln(i)
		time.Sleep(time.Duration(80+i/3) * time.Millisecond)
		switch want.WriteString(line); i % 3 {
		case 0:
			r.echoByProxy(id, line)
		case 1:
			r.shell(id, fmt.Sprintf("echo %d >>/tmp/posted", i))
		default:
			_, err := r.Master.WriteFile(r.t.Context(), id, "/tmp/line", io.MultiReader(strings.NewReader(line))) // the client cannot repeat this
			r.Check(err)
			r.shell(id, "cat /tmp/line >>/tmp/posted")
		}
	}
	r.want("the lines", r.shell(id, "cat /tmp/posted"), want.String())
	t.Logf("%d generations", r.info(id).Generation)
}

func TestIdlePauseSurvivesRestarts(t *testing.T) {
	tier.Long(t)
	r := start(t, cluster.Options{Roles: withProxy})
	id := r.createIdle(client.SandboxCreateRequest{})
	r.shell(id, "echo kept >/dev/shm/state")
	for _, point := range []string{"master.life.after_commit", "master.life.after_host"} {
		leave := r.occupy(id)
		master := r.Launch("master", "PADDOCK_FAILPOINTS="+point+"=crash")
		r.WaitStarted(master)
		leave()
		r.Eventually("the crash in the pause", func() bool { return !master.Running() })
		r.WaitStarted(r.Launch("master"))
		r.echoByProxy(id, point)
	}
	leave := r.occupy(id)
	r.WaitStarted(r.Launch("cubelet"))
	leave()
	r.asleep(id)
	r.WaitStarted(r.Launch("cubelet"))
	r.want("the memory", r.shell(id, "cat /dev/shm/state"), "kept\n")
}

func TestIdleSandboxesShareAFullHost(t *testing.T) {
	tier.Long(t)
	r := start(t, cluster.Options{Masters: 2, Database: cluster.MariaDB})
	host := r.admitOnly(2)
	masters := []rig{r, r.through(t, r.GetenvOf("master1", "PADDOCK_MASTER_LISTEN"))}
	ids := make([]string, 8)
	for i := range ids {
		ids[i] = r.createIdle(client.SandboxCreateRequest{})
	}
	step := func() {
		var all errgroup.Group
		for _, id := range ids {
			for _, m := range masters {
				all.Go(func() error {
					_, err := m.Master.Exec(t.Context(), script(id, "echo -n x >>/dev/shm/steps"), nil, nil)
					return err
				})
			}
		}
		r.Check(all.Wait())
	}
	step()
	step()
	r.Must("host", "cordon", host)
	step()
	r.Must("host", "uncordon", host)
	for _, id := range ids {
		r.want("the steps", r.shell(id, "cat /dev/shm/steps"), "xxxxxx")
	}

	first, second := r.occupy(ids[0]), r.occupy(ids[1])
	_, err := r.Master.CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: "box"})
	r.want("a third sandbox", code(err), "no_capacity")
	result := r.queued(ids[2], "no_capacity")
	r.Must("sandbox", "delete", ids[2])
	r.want("a command in a deleted sandbox", code(<-result), "sandbox_gone")
	result = r.queued(ids[3], "no_capacity")
	time.Sleep(21 * time.Second) // beyond the command's timeout, and the client's slack
	first()
	r.Check(<-result)
	second()

	r.Must("tenant", "create", "acme", "--max-memory", "256Mi")
	r.Must("tpl", "share", "box")
	acme := r.through(t, r.address)
	acme.Master = client.New("http://"+r.address, strings.TrimSpace(r.Must("key", "create", "--tenant", "acme")))
	a, b := acme.createIdle(client.SandboxCreateRequest{}), acme.createIdle(client.SandboxCreateRequest{})
	leave := acme.occupy(a)
	result = acme.queued(b, "quota_exceeded")
	leave()
	r.Check(<-result)
}
