package streams

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/console/consoletest"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestCommandsSurviveDeploys(t *testing.T) {
	tier.Long(t)
	r := start(t, cluster.Options{Masters: 2, Hosts: 2, Database: cluster.MariaDB, Balancer: service.Traefik, Env: []string{"PADDOCK_ON_STOP=keep"}})
	r.Must("host", "cordon", "host1")
	id := r.create()
	r.Must("host", "uncordon", "host1")

	counter := r.cli("sandbox", "exec", "--timeout", "1h", id, "--", "sh", "-c", "n=0; until [ -e /tmp/stop ]; do echo $((n += 1)); sleep 0.1; done; echo $n >/tmp/last; exit 7")
	counter.expect("1")
	terminal, exit := r.terminal(t.Context(), id, "head -n 8; exit 3")
	dialogue := r.cli("sandbox", "exec", "-i", id, "--", "cat")
	browser := consoletest.New(t, "http://"+r.address).Login("key", r.APIKey)
	console, _ := browser.Dial("sandbox_id=" + id)
	console.Type("kept=42; echo shell-$kept\n")
	console.Await("shell-42")
	shell, offset := console.Ready.Terminal, 0

	restart := func(name string, stop func(string)) func() {
		return func() { stop(name); r.Launch(name); r.WaitReady() }
	}
	kill := func(name string) { r.Process(name).Kill() }
	for i, step := range []func(){
		restart("master0", r.Stop), restart("master1", r.Stop), restart("master0", kill), restart("master1", kill),
		restart("host0", r.Stop), restart("host0", kill),
		func() { r.Must("host", "drain", "host0", "--move", "--wait") },
		func() {
			for _, name := range []string{"master0", "master1"} {
				r.Process(name).Signal(syscall.SIGSTOP)
				dialogue.echo("while " + name + " is frozen")
				r.Process(name).Signal(syscall.SIGCONT)
			}
		},
	} {
		dialogue.echo("before")
		step()
		line := "step " + strconv.Itoa(i)
		dialogue.echo(line)
		terminal.echo(line)

		offset += len(console.Output)
		_ = console.Conn.CloseNow() // its master may have closed it
		if console, _ = browser.Dial(fmt.Sprintf("sandbox_id=%s&terminal=%s&offset=%d", id, shell, offset)); !console.Ready.Resumed || console.Ready.Offset != int64(offset) {
			t.Fatalf("%s: the console resumed from %d with %+v", line, offset, console.Ready)
		}
		console.Type(fmt.Sprintf("echo %d-$kept\n", i))
		console.Await(fmt.Sprintf("%d-42", i))
	}
	if s, err := r.Master.GetSandbox(t.Context(), id); err != nil || s.HostID != "host1" {
		t.Errorf("the sandbox did not move: %+v, %v", s, err)
	}
	if err := terminal.wait(); err != nil || exit.Code != 3 {
		t.Errorf("the terminal: %+v, %v", exit, err)
	}
	r.Check(dialogue.in.Close())
	r.Check(dialogue.wait())
	r.shell(id, "touch /tmp/stop")
	rest, err := io.ReadAll(counter.out)
	r.Check(err)
	if err := counter.wait(); err == nil || !strings.Contains(err.Error(), "exit status 7") || string(rest) != r.shell(id, "seq 2 $(cat /tmp/last)") {
		t.Errorf("the counter: %v, after %q", err, rest)
	}
}

func TestAnOldGuestRunsCommands(t *testing.T) {
	tier.Long(t)
	r := start(t, cluster.Options{Release: "0.3.0", Roles: cluster.SandboxRoles, Env: []string{"PADDOCK_ON_STOP=keep"}})
	id := r.createServer()
	for _, role := range cluster.SandboxRoles {
		r.Stop(role)
	}
	r.InstallCurrent()
	r.Up()
	p, exit := r.exec(t.Context(), script(id, "cat; exit 7"), client.ExecStreams{Attached: func(client.ExecPosition) { t.Error("an old guest can reattach") }})
	terminal, _ := r.terminal(t.Context(), id, "head -n 1")
	for _, p := range []peer{p, terminal, r.forward(id)} {
		p.echo("after the upgrade")
		r.Check(p.in.Close())
		r.Check(p.wait())
	}
	if exit.Code != 7 {
		t.Errorf("%+v", exit)
	}
}

func TestMemoryOfAThousandStreams(t *testing.T) {
	tier.Long(t)
	r := start(t, cluster.Options{Roles: cluster.SandboxRoles, Env: []string{"GOGC=100", "GODEBUG="}})
	line := strings.Repeat("x", 20<<10)
	for range 10 {
		id := r.createServer()
		for range 50 {
			command, _ := r.exec(t.Context(), client.ExecRequest{SandboxID: id, Command: []string{"cat"}, TimeoutMS: 3_600_000}, client.ExecStreams{})
			command.echo(line)
			port, err := r.Master.DialPort(t.Context(), id, echoPort)
			r.Check(err)
			_, err = io.WriteString(port, line)
			r.Check(err)
			_, err = io.ReadFull(port, make([]byte, len(line)))
			r.Check(err)
		}
	}
	for _, role := range []string{"master", "cubelet"} {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", r.Process(role).PID))
		r.Check(err)
		kib, err := strconv.Atoi(string(regexp.MustCompile(`VmRSS:\s*(\d+)`).FindSubmatch(status)[1]))
		r.Check(err)
		if t.Logf("%s: %d MiB", role, kib>>10); kib > 200_000_000>>10 {
			t.Errorf("the %s has %d MiB", role, kib>>10)
		}
	}
}
