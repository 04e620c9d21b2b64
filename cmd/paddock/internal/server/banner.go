package server

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/platform/clientfile"
	"github.com/paddock-dev/paddock/internal/platform/datadir"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet"
)

// firstReportTimeout limits how long the banner of `up` waits for the host's first report.
const firstReportTimeout = 30 * time.Second

// printBannerWhenReady delays the banner of `up` until the master has the host's first report.
// Before that, the command that the banner suggests would fail.
func printBannerWhenReady(a *cli.App, dir *datadir.Dir, p *process) serve.Func {
	p.announced = make(chan struct{})
	return func(ctx context.Context) error {
		select {
		case <-ctx.Done():
			return nil
		case <-p.cubelet.Reported():
		case <-time.After(firstReportTimeout):
			p.log.WarnContext(ctx, "the master has not received a report from this host yet; check `paddock host list` and master.addr")
		}
		if err := printBanner(a, dir, p, "up"); err != nil {
			return err
		}
		close(p.announced)
		if p.container {
			if err := p.finishContainerStart(ctx, a); err != nil {
				return err
			}
		}
		<-ctx.Done() // returning would stop the process
		return nil
	}
}

// printBanner saves the client settings, and prints the listening addresses and the next command to
// run.
func printBanner(a *cli.App, dir *datadir.Dir, p *process, name string) error {
	if name == "up" || name == "master" {
		if err := clientfile.Master.Write(dir.Path, clientfile.Settings{Address: p.cfg.Master.Addr, CAFile: p.controlKeys.CAFile(), APIKey: p.cfg.Auth.APIKey.Reveal()}); err != nil {
			return err
		}
	}
	if name == "up" || name == "cloud" {
		saved := clientfile.Settings{Address: p.cfg.TLS.URL(p.cfg.Control.HTTPAddr), CAFile: p.controlKeys.CAFile(), APIKey: p.cfg.Auth.APIKey.Reveal(), Tenant: p.cfg.WorkspaceAPI.Tenant}
		if err := clientfile.Cloud.Write(dir.Path, saved); err != nil {
			return err
		}
	}
	if err := p.saveE2BAddresses(dir.Path); err != nil {
		return err
	}
	cli.Printf(a.Stderr, "paddock %s %s, data in %s\n", name, a.Version, dir.Path)
	for _, f := range p.listening {
		cli.Printf(a.Stderr, "  %s\n", f)
	}
	if ca := cmp.Or(p.controlKeys, p.hostKeys).CAFile(); ca != "" {
		cli.Printf(a.Stderr, "  TLS             on, with the CA in %s\n", ca)
	}
	if name == "up" {
		onStop := onStopText[p.cfg.Cubelet.OnStop]
		if p.cfg.Cubelet.OnStop == "keep" && endsWithContainer() {
			onStop = "running sandboxes and their files are LOST with the container; `up --container` pauses them"
		}
		cli.Printf(a.Stderr, "  API key         %s\n  on stop         %s\n", describeAPIKey(a, dir, p), onStop)
	}
	if name == "up" && !p.container {
		// The program is named as it was started, because after `make up` it is not in PATH.
		cli.Printf(a.Stderr, "\nNext, in another terminal:\n  %s tpl starter base --data-dir %s\n", os.Args[0], dir.Path)
	}
	if p.cfg.Auth.InsecureOpen {
		p.log.Warn("auth.insecure_open is on: every call is accepted without a token; never use it outside development")
	}
	return nil
}

var onStopText = map[string]string{
	"keep":  "sandboxes keep running (cubelet.on_stop=keep)",
	"pause": "running sandboxes are paused (cubelet.on_stop=pause)",
	"kill":  "running sandboxes and their files are DELETED (cubelet.on_stop=kill)",
}

// describeAPIKey returns the location of the API key. It includes the key itself only on a
// terminal, because otherwise standard error is a log. Docker logs a container's terminal too.
func describeAPIKey(a *cli.App, dir *datadir.Dir, p *process) string {
	where := "in " + dir.Path + "/secrets/api-key"
	if p.keyConfigured {
		where = "as configured in auth.api_key"
	}
	if cli.IsTerminal(a.Stderr) && !p.container && !endsWithContainer() {
		return fmt.Sprintf("%s (%s)", p.cfg.Auth.APIKey.Reveal(), where)
	}
	return where
}

// reportStop prints what happened to the sandboxes at shutdown, after the roles' last log lines.
func reportStop(ctx context.Context, a *cli.App, p *process) {
	r := p.cubelet.Stopped()
	p.log.InfoContext(ctx, "cubelet stopped", slog.Int("left_running", r.Running), slog.Int("left_paused", r.Paused), slog.Int("deleted", r.Deleted))
	fmt.Fprint(a.Stderr, describeStop(r, p.container || endsWithContainer()))
}

func describeStop(r cubelet.StopReport, inContainer bool) (text string) {
	if r.Deleted > 0 {
		text += fmt.Sprintf("Deleted %s with all files, because cubelet.on_stop is kill.\n", sandboxCount(r.Deleted, "running"))
	}
	if r.Running > 0 && inContainer {
		text += fmt.Sprintf("Lost the programs of %s: only paused sandboxes keep their memory when the container ends.\n", sandboxCount(r.Running, "running"))
	} else if r.Running > 0 {
		text += fmt.Sprintf("Kept %s: files and processes stay, and the next start adopts them.\n"+
			"To free the machine, start again and run `paddock sandbox delete`. Only paused sandboxes keep their memory in a reboot.\n", sandboxCount(r.Running, "running"))
	}
	if r.Paused > 0 {
		text += fmt.Sprintf("Kept %s on disk.\n", sandboxCount(r.Paused, "paused"))
	}
	return cmp.Or(text, "Stopped; there were no sandboxes.\n")
}

func sandboxCount(n int, state string) string {
	if n == 1 {
		return "1 " + state + " sandbox"
	}
	return fmt.Sprintf("%d %s sandboxes", n, state)
}
