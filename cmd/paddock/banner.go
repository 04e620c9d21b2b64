package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"time"

	"golang.org/x/term"

	"github.com/paddock-dev/paddock/internal/cubelet"
	"github.com/paddock-dev/paddock/internal/platform/datadir"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

// firstReportTime bounds how long the banner of `up` waits for its host.
const firstReportTime = 30 * time.Second

// announceWhenReady holds the banner of `up` back until the master has heard
// the host: before that, the command that it suggests would be refused.
func (a *app) announceWhenReady(dir *datadir.Dir, p *process) serve.Func {
	return func(ctx context.Context) error {
		select {
		case <-ctx.Done():
			return nil
		case <-p.cubelet.Reported():
		case <-time.After(firstReportTime):
			p.log.WarnContext(ctx, "the master has not heard this host yet; see `paddock host list` and master.addr")
		}
		if err := a.announce(dir, p, "up"); err != nil {
			return err
		}
		<-ctx.Done() // a part that returns ends the process
		return nil
	}
}

// announce says where the roles listen and what to type next.
func (a *app) announce(dir *datadir.Dir, p *process, name string) error {
	if name == "up" || name == "master" {
		if err := dir.WriteClient(datadir.Client{Address: p.cfg.Master.Addr, APIKey: p.cfg.Auth.APIKey.Reveal()}); err != nil {
			return err
		}
	}
	printf(a.stderr, "paddock %s %s, data in %s\n", name, version, dir.Path)
	for _, f := range p.faces {
		printf(a.stderr, "  %s\n", f)
	}
	if name == "up" {
		printf(a.stderr, "  API key         %s\n  on stop         %s\n", a.describeAPIKey(dir, p), onStopText[p.cfg.Cubelet.OnStop])
		printf(a.stderr, "\nNext, in another terminal:\n  paddock tpl create-from-image --data-dir %s --image IMAGE --alias first\n", dir.Path)
	}
	if p.cfg.Auth.InsecureOpen {
		p.log.Warn("auth.insecure_open is on: every call is accepted without a token; never use it outside development")
	}
	return nil
}

var onStopText = map[string]string{
	"keep": "sandboxes keep running (cubelet.on_stop=keep)",
	"kill": "running sandboxes and their files are DELETED (cubelet.on_stop=kill)",
}

// describeAPIKey says where the API key is. It includes the key only for a terminal:
// any other standard error is a log.
func (a *app) describeAPIKey(dir *datadir.Dir, p *process) string {
	where := "in " + dir.Path + "/secrets/api-key"
	if p.keyConfigured {
		where = "as configured in auth.api_key"
	}
	if f, ok := a.stderr.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		return fmt.Sprintf("%s (%s)", p.cfg.Auth.APIKey.Reveal(), where)
	}
	return where
}

// reportStop says what the stop did with the sandboxes. It comes last, after the log
// lines of the roles that stop.
func (a *app) reportStop(ctx context.Context, p *process) {
	r := p.cubelet.Stopped()
	p.log.InfoContext(ctx, "cubelet stopped", slog.Int("left_running", r.Running), slog.Int("left_paused", r.Paused), slog.Int("deleted", r.Deleted))
	fmt.Fprint(a.stderr, describeStop(r))
}

func describeStop(r cubelet.StopReport) (text string) {
	if r.Deleted > 0 {
		text += fmt.Sprintf("Deleted %s with all files, because cubelet.on_stop is kill.\n", sandboxCount(r.Deleted, "running"))
	}
	if r.Running > 0 {
		text += fmt.Sprintf("Kept %s: files and processes stay, and the next start adopts them.\n"+
			"To free the machine, start again and run `paddock sandbox delete`. Only paused sandboxes survive a reboot.\n", sandboxCount(r.Running, "running"))
	}
	if r.Paused > 0 {
		text += fmt.Sprintf("Kept %s on disk.\n", sandboxCount(r.Paused, "paused"))
	}
	if text == "" {
		return "Stopped; there were no sandboxes.\n"
	}
	return text
}

func sandboxCount(n int, state string) string {
	if n == 1 {
		return "1 " + state + " sandbox"
	}
	return fmt.Sprintf("%d %s sandboxes", n, state)
}
