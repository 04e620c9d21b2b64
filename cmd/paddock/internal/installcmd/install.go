package installcmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
)

type options struct {
	set, roles             []string
	hostIP                 string
	join, token, tokenFile string
	timeout                time.Duration
	skipChecks, dryRun     bool
}

// InstallCommand returns `paddock install`.
func InstallCommand(a *cli.App) *cobra.Command { return thisMachine(a).installCommand() }

func (m *machine) installCommand() *cobra.Command {
	var o options
	c := &cobra.Command{
		Use: "install", Short: "Run Paddock under systemd, now and at every boot", Args: cli.Args(0, 0),
		Long: `Validate the settings, run the checks of ` + "`paddock doctor`" + `, write ` + cli.InstalledConfig + ` and the
units, start them, and wait until they work. Nothing changes if a setting or a check fails, and
a start that fails is undone. The file of --config replaces the installed configuration.

Run it again to apply new settings or programs. Roles, settings and running sandboxes stay.`,
		Example: `  paddock install
  paddock install --set cubelet.subnet=10.77.0.0/16 --data-dir /srv/paddock
  paddock install --host-ip 192.0.2.10
  paddock install --join https://192.0.2.10:8089 --token-file token.txt`,
		RunE: func(c *cobra.Command, _ []string) error { return m.install(c.Context(), o) },
	}
	f := c.Flags()
	f.StringArrayVar(&o.set, "set", nil, "write `SETTING=VALUE` to the configuration file; repeatable, and not for secrets")
	f.StringSliceVar(&o.roles, "roles", nil, "roles to run, each in its own unit, or all for one process (default: as installed, else all)")
	f.StringVar(&o.hostIP, "host-ip", "", "address at which other machines reach this one; turns on TLS and opens the public listeners")
	f.StringVar(&o.join, "join", "", "`URL` of a master; run only a cubelet, as a host of that cluster")
	f.StringVar(&o.token, "token", "", "join token, as \"paddock host token\" prints it")
	f.StringVar(&o.tokenFile, "token-file", "", "file with the join token, or - for standard input")
	f.DurationVar(&o.timeout, "timeout", 5*time.Minute, "how long to wait for the master to join, and then for a healthy start")
	f.BoolVar(&o.skipChecks, "skip-checks", false, "do not run the checks of \"paddock doctor\"")
	f.BoolVar(&o.dryRun, "dry-run", false, "validate, check and print the units, but change nothing")
	return c
}

func (o options) check() error {
	switch {
	case o.timeout <= 0:
		return fault.New(fault.InvalidInput, "--timeout: must be positive")
	case o.join == "" && o.token+o.tokenFile != "":
		return fault.New(fault.InvalidInput, "--token and --token-file need --join")
	case o.join != "" && o.roles != nil:
		return fault.New(fault.InvalidInput, "--roles: a machine that joins runs only a cubelet")
	case o.hostIP != "":
		return checkHostIP(o.hostIP)
	}
	return nil
}

// commands returns what the units are to run.
func (o options) commands(old installation, joined bool) ([]string, error) {
	switch {
	case o.join != "" && old.runs("master"):
		return nil, &fault.Error{Code: fault.StateConflict, Message: "--join: this machine runs a master", Remedy: "run the command on the other machine, or run `paddock uninstall --purge` first"}
	case o.join != "":
		return []string{"cubelet"}, nil
	case o.roles != nil:
		return parseRoles(o.roles)
	case old.commands != nil:
		return old.commands, nil
	case joined, bytes.Contains(old.config, []byte(joinedMark)):
		return []string{"cubelet"}, nil
	}
	return []string{allInOne}, nil
}

// plan is an installation that has passed validation.
type plan struct {
	options
	old, next installation
	draft     *draft
	settings  *config.Loaded
	program   string
	secret    config.Secret // the join token
}

func (m *machine) install(ctx context.Context, o options) error {
	p, err := m.plan(o)
	if err != nil {
		return err
	}
	if err := m.check(ctx, p); err != nil {
		return err
	}
	if o.dryRun {
		for _, name := range p.next.unitNames() {
			cli.Printf(m.text(), "# %s%s\n", unitDir, name)
			if _, err := m.text().Write(append(p.next.units[name], '\n')); err != nil {
				return err
			}
		}
		return m.ShowData(p.result("validated"))
	}
	if o.join != "" {
		if err := m.enroll(ctx, p); err != nil {
			return err
		}
	}
	if p.old.config != nil && p.draft.name != cli.InstalledConfig && !bytes.Equal(p.old.config, p.next.config) {
		if err := replaceFile(m.root+cli.InstalledConfig+".previous", p.old.config, 0o600); err != nil {
			return fault.Wrap(fault.InstallFailed, err, "keep the previous configuration")
		}
	}
	restoreEnvFile, err := m.convertEnvFile()
	if err != nil {
		return fault.Wrap(fault.InstallFailed, err, "convert %s to UTF-8", cli.InstalledEnv)
	}
	if err = m.apply(ctx, p.old, p.next); err == nil {
		err = m.start(ctx, p)
	}
	if err != nil {
		return m.undo(ctx, p, errors.Join(err, restoreEnvFile()))
	}
	return cmp.Or(m.report(ctx, p), m.ShowData(p.result("installed")))
}

// plan validates the flags and the settings. It only reads.
func (m *machine) plan(o options) (_ *plan, err error) {
	p := &plan{options: o}
	if err := o.check(); err != nil {
		return nil, err
	}
	if m.euid != 0 { // only root can read the installed settings
		return nil, m.requireSystemd()
	}
	var foreign []string
	if p.old, foreign, err = m.installed(); err != nil {
		return nil, err
	}
	if len(foreign) > 0 {
		return nil, &fault.Error{Code: fault.AlreadyExists, Message: foreign[0] + " was not written by `paddock install`", Remedy: "stop, disable and remove that unit; with cubelet.on_stop=keep its sandboxes are adopted"}
	}
	if p.draft, err = m.draft(o, p.old.config); err != nil {
		return nil, err
	}
	if p.next.commands, err = o.commands(p.old, hasJoined(p.draft.current().Config)); err != nil {
		return nil, err
	}
	switch {
	case o.join != "":
		if err := m.planJoin(p); err != nil {
			return nil, err
		}
	case o.hostIP != "" && p.next.runs("master"):
		p.draft.serveOthers(o.hostIP)
	case o.hostIP != "":
		p.draft.setHostIP(o.hostIP)
	}
	if p.program, err = m.program(); err != nil {
		return nil, fault.Wrap(fault.InstallFailed, err, "find this program")
	}
	return p, errors.Join(p.finish(), checkUnitPath("the path of this program", p.program))
}

// finish validates the draft and renders the files.
func (p *plan) finish() (err error) {
	if p.settings, err = p.draft.validate(); err != nil {
		return err
	}
	p.next.config = p.draft.text
	p.next.renderUnits(p.program, p.settings.DataDir)
	return nil
}

// undo restores the previous files after cause, and returns the error to report.
func (m *machine) undo(ctx context.Context, p *plan, cause error) error {
	const undoTimeout = 10 * time.Minute // longer than a unit may take to stop
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	failure := &fault.Error{Code: fault.InstallFailed, Message: "Paddock did not start, and its units were removed again", Cause: cause}
	if p.old.commands != nil {
		if bytes.Equal(p.old.config, p.next.config) && slices.Equal(p.old.commands, p.next.commands) {
			failure.Message = "Paddock did not start, and systemd keeps trying"
			return failure
		}
		failure.Message = "Paddock did not start, and the previous settings were restored"
	}
	err := m.apply(ctx, p.next, p.old)
	if err == nil && p.old.commands != nil {
		err = m.systemctl(ctx, append([]string{"restart"}, p.old.services()...)...)
	}
	if err != nil {
		failure.Message, failure.Cause = "Paddock did not start, and the change could not be undone", errors.Join(cause, err)
	}
	return failure
}
