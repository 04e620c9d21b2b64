package load

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

const echoScript = `while read -r line; do [ "$line" != end ] || exit 7; echo "<$line>"; done`

var echoed = regexp.MustCompile(`<\d+>`)

// converse sends numbers to one command until the work ends. Each must come back once and in order.
func (l *Load) converse(id string, terminal *client.TerminalSize) {
	in, keyboard := io.Pipe()
	started, sent := make(chan struct{}), make(chan string, 1)
	l.workers.Go(func() {
		var want strings.Builder
		for n := 0; l.wait(); n++ {
			fmt.Fprintln(keyboard, n)
			fmt.Fprintf(&want, "<%d>", n)
		}
		fmt.Fprintln(keyboard, "end")
		sent <- want.String()
	})
	ended := make(chan struct{})
	l.workers.Go(func() {
		var out strings.Builder
		r := client.ExecRequest{SandboxID: id, Command: []string{"sh", "-c", echoScript}, Terminal: terminal, TimeoutMS: time.Hour.Milliseconds()}
		exit, err := l.site.Master.ExecWithStreams(l.tb.Context(), r, client.ExecStreams{Stdin: in, Stdout: &out, Started: func(uint32) { close(started) }})
		close(ended)
		_ = in.Close() // never fails
		// A terminal mixes the echo of its input into the output, but not into one write.
		if got := strings.Join(echoed.FindAllString(out.String(), -1), ""); err == nil && (exit.Code != 7 || got != <-sent) {
			err = fmt.Errorf("exit %d with %s", exit.Code, got)
		}
		l.count(fmt.Sprint("session, terminal ", terminal != nil), err)
	})
	select {
	case <-started:
	case <-ended:
	}
}

// startRun starts a run whose agent waits until the work ends, and then asks the model and changes a file.
func (l *Load) startRun() {
	s, repo := l.site, l.tb.TempDir()
	s.Check(os.WriteFile(repo+"/README.md", []byte("# App\n"), 0o600))
	service.Git(l.tb, repo, "init", "-b", "main")
	service.Git(l.tb, repo, "add", ".")
	service.Git(l.tb, repo, "commit", "-m", "Start")
	id := strings.TrimSpace(s.MustIn(repo, "run", "--detach", "--agent", cluster.Agent, "--model", cluster.Model, "--template", cluster.Template,
		"say waiting\nawait /tmp/continue\nmodel hello\nwrite result.txt done"))
	run := s.WaitOutput(id, "waiting")
	l.finish = append(l.finish, func() {
		_, err := s.Master.WriteFileWithOptions(l.tb.Context(), run.SandboxID, "/tmp/continue", strings.NewReader(""), client.FileOptions{})
		if err == nil {
			run = s.WaitRun(id, "its end", func(r workspaces.Run) bool { return r.Phase == "done" })
			if fetched := s.Exec(s.SlowCommand(repo, "run", "fetch", id, "--branch", "result")); run.Error != nil || fetched.Code != 0 {
				err = fmt.Errorf("%+v: %s", run.Error, fetched.Stderr)
			} else if !strings.Contains(service.Git(l.tb, repo, "show", "result:result.txt"), "done") {
				err = errors.New("its change is missing")
			}
		}
		l.count("run", err)
	})
}
