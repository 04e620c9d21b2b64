package installcmd

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/admincmd"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/clitest"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/server"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/textfile/textfiletest"
)

// fakeHost is a root directory with a scripted systemd. test/deploy/systemd uses the real one.
type fakeHost struct {
	root, data         string
	active, status     string // of every unit
	unfit              error
	checked            []admincmd.Listener
	calls              []string
	install, uninstall clitest.Program
}

func newHost(t *testing.T) *fakeHost {
	t.Helper()
	h := &fakeHost{root: t.TempDir(), active: "active", status: server.StatusRunning}
	h.data = filepath.Join(h.root, "data")
	clitest.Must(t, os.MkdirAll(h.root+"/run/systemd/system", 0o700))
	build := func(a *cli.App) *machine {
		return &machine{
			App: a, root: h.root, run: h.run,
			program: func() (string, error) { return "/opt/my paddock/paddock", nil },
			preflight: func(_ context.Context, _ *cli.App, _ config.Config, _ []string, l []admincmd.Listener) error {
				h.checked = l
				return h.unfit
			},
		}
	}
	h.install = func(a *cli.App) *cobra.Command { return build(a).installCommand() }
	h.uninstall = func(a *cli.App) *cobra.Command { return build(a).uninstallCommand() }
	return h
}

func (h *fakeHost) run(_ context.Context, name string, args ...string) (string, error) {
	switch {
	case name == "journalctl":
		return "Error: the disk is \x1b[31mfull\n", nil
	case args[0] == "show":
		return "ActiveState=" + h.active + "\nStatusText=" + h.status + "\n", nil
	}
	h.calls = append(h.calls, strings.Join(args, " "))
	return "", nil
}

func (h *fakeHost) must(t *testing.T, p clitest.Program, args ...string) {
	t.Helper()
	if r := p.Run(t, args...); r.Exit != 0 {
		t.Fatalf("%q: %+v", args, r)
	}
}

func (h *fakeHost) write(t *testing.T, path, text string) {
	t.Helper()
	clitest.Must(t, replaceFile(h.root+path, []byte(text), 0o600))
}

// files returns the content of each file below the root.
func (h *fakeHost) files(t *testing.T) map[string]string {
	t.Helper()
	all := map[string]string{}
	clitest.Must(t, filepath.WalkDir(h.root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		all[strings.TrimPrefix(path, h.root)] = string(text)
		return err
	}))
	return all
}

func TestABadValueChangesNothing(t *testing.T) {
	for _, c := range []struct {
		args       string
		file, text string
		code       *fault.Code
		want       string
	}{
		{args: "--set cubelet.subnet=x --set log.level=loud --set log.colour=red", code: fault.BadConfig, want: "cubelet.subnet log.level log.colour"},
		{args: "--set auth.api_key=hunter2", code: fault.BadConfig, want: "auth.api_key"},
		{args: "--set hunter2", code: fault.InvalidInput, want: "--set"},
		{args: "--set e2b.listen=0.0.0.0:8089", code: fault.BadConfig, want: "e2b.listen master.listen"},
		{args: "--data-dir /srv/a\nExecStartPre=x", code: fault.BadConfig, want: "data_dir"},
		{args: "--data-dir /srv/%h", code: fault.BadConfig, want: "data_dir"},
		{args: "--roles master,cubelt", code: fault.InvalidInput, want: "cubelt"},
		{args: "--timeout 0s", code: fault.InvalidInput, want: "--timeout"},
		{args: "--host-ip 127.0.0.1", code: fault.InvalidInput, want: "--host-ip"},
		{args: "--host-ip 192.0.2.7", code: fault.InvalidInput, want: "--host-ip"},
		{args: "--token hunter2", code: fault.InvalidInput, want: "--join"},
		{args: "--join http://127.0.0.1:1 --token hunter2", code: fault.InvalidInput, want: "--join"},
		{args: "--join https://127.0.0.1:1 --token hunter2", code: fault.InvalidInput, want: "token"},
		{args: "--config /no/such.yaml", code: fault.BadConfig, want: "/no/such.yaml"},
		{file: cli.InstalledConfig, text: "log:\n  levl: x\n", code: fault.BadConfig, want: "paddock.yaml:2 log.levl"},
		{file: cli.InstalledEnv, text: "PADDOCK_MAX_SANDBOXES='many'\n", code: fault.BadConfig, want: "PADDOCK_MAX_SANDBOXES"},
		{file: cli.InstalledEnv, text: "# a\nexport A=hunter2\n", code: fault.BadConfig, want: "paddock.env:2"},
		{file: unitDir + "paddock.service", text: "[Service]\n", code: fault.AlreadyExists, want: "paddock.service"},
		{file: "/data/thesis.tex", code: fault.DataDirUnusable, want: "data_dir"},
	} {
		h := newHost(t)
		if c.file != "" {
			h.write(t, c.file, c.text)
		}
		before := h.files(t)
		args := append([]string{"install", "--data-dir", h.data}, strings.FieldsFunc(c.args, func(r rune) bool { return r == ' ' })...)
		got := h.install.Fails(t, c.code, args...)
		for want := range strings.FieldsSeq(c.want) {
			if !strings.Contains(got.Message, want) || strings.Contains(got.Message, "hunter2") {
				t.Errorf("%+v: %q; want %s and no secret", c, got.Message, want)
			}
		}
		if len(h.calls) > 0 || !maps.Equal(before, h.files(t)) {
			t.Errorf("%+v changed the machine: %q, %q", c, h.calls, h.files(t))
		}
	}
}

func TestAFailedCheckOrADryRunChangesNothing(t *testing.T) {
	h := newHost(t)
	if r := h.install.Run(t, "install", "--data-dir", h.data, "--dry-run"); !strings.Contains(r.Stdout, `ExecStart="/opt/my paddock/paddock" up --config`) {
		t.Errorf("%+v", r)
	}
	h.unfit = fault.New(fault.MachineUnfit, "a check")
	h.install.Fails(t, fault.MachineUnfit, "install", "--data-dir", h.data)
	if files := h.files(t); len(files)+len(h.calls) > 0 {
		t.Errorf("%q, %q", files, h.calls)
	}
}

func TestInstallingAgainKeepsRolesAndSettings(t *testing.T) {
	h := newHost(t)
	h.must(t, h.install, "install", "--data-dir", h.data, "--roles", "proxy,cubelet", "--set", "log.level=warn")
	first := h.files(t)
	want := []string{cli.InstalledConfig, unitDir + "paddock-cubelet.service", unitDir + "paddock-proxy.service", unitDir + sandboxesUnit}
	if got := slices.Sorted(maps.Keys(first)); !slices.Equal(got, want) || len(h.checked) != 3 {
		t.Fatalf("wrote %q and checked %v", got, h.checked)
	}
	h.calls = nil
	h.must(t, h.install, "install")
	if !maps.Equal(first, h.files(t)) || len(h.checked) > 0 {
		t.Errorf("wrote %q and checked its own ports %v", h.files(t), h.checked)
	}
	if calls := strings.Join(h.calls, "\n"); !strings.Contains(calls, "restart paddock-cubelet.service paddock-proxy.service") || strings.Contains(calls, sandboxesUnit) {
		t.Errorf("the roles must restart, and the sandboxes must not: %s", calls)
	}
	h.install.Fails(t, fault.BadConfig, "install", "--data-dir", h.data+"2")
}

func TestAFailedStartIsExplainedAndUndone(t *testing.T) {
	h := newHost(t)
	args := []string{"install", "--data-dir", h.data, "--roles", "cubelet"}
	h.active = "failed"
	if r := h.install.Run(t, args...); r.Exit == 0 || !strings.Contains(r.Stderr, "journal: Error: the disk is") || strings.Contains(r.Stderr, "\x1b") || len(h.files(t)) > 0 {
		t.Fatalf("%+v, leaving %q", r, h.files(t))
	}
	h.active = "active"
	h.must(t, h.install, args...)
	h.write(t, cli.InstalledEnv, "\ufeffPADDOCK_ZONE=north\n") // systemd has ignored this line so far
	before := h.files(t)
	h.status = "Waiting for the master"
	got := h.install.Fails(t, fault.InstallFailed, "install", "--roles", "cubelet,proxy", "--set", "log.level=warn", "--timeout", "1ms")
	if !strings.Contains(got.Cause, "not healthy after 1ms") || !maps.Equal(before, h.files(t)) {
		t.Errorf("%+v, leaving %q", got, h.files(t))
	}
}

func TestServeOthers(t *testing.T) {
	d := &draft{m: &machine{root: t.TempDir()}, name: "f", text: []byte("master:\n  listen: 127.0.0.1:7000\nproxy:\n  domain: a.example\n")}
	for _, ip := range []string{"192.0.2.1", "2001:db8::1", "192.0.2.2"} { // each replaces the one before
		d.serveOthers(ip)
		c, err := d.validate()
		clitest.Must(t, err)
		got := []string{c.Master.Addr, c.Master.Listen, c.Cubelet.Listen, c.Cubelet.HostIP, c.Proxy.Listen, c.TemplateCenter.Listen}
		want := []string{"https://" + withHost(ip, ":7000"), "127.0.0.1:7000", withHost(ip, ":9999"), ip, "0.0.0.0:3002", "127.0.0.1:8090"}
		if !c.TLS.Enabled || !slices.Equal(got, want) {
			t.Errorf("got %q, want %q and TLS", got, want)
		}
	}
}

func TestUninstallKeepsDataUnlessPurged(t *testing.T) {
	h := newHost(t)
	h.must(t, h.install, "install", "--data-dir", h.data, "--roles", "cubelet")
	h.write(t, "/data/secrets/api-key", "k")
	h.must(t, h.uninstall, "uninstall")
	if got := slices.Sorted(maps.Keys(h.files(t))); !slices.Equal(got, []string{"/data/secrets/api-key", cli.InstalledConfig}) {
		t.Errorf("left %q", got)
	}
	h.uninstall.Fails(t, fault.BadConfig, "uninstall", "--purge", "--data-dir", h.root)
	h.must(t, h.uninstall, "uninstall", "--purge")
	if _, err := os.Stat(h.data); !errors.Is(err, fs.ErrNotExist) || len(h.files(t)) > 0 {
		t.Errorf("left %q: %v", h.files(t), err)
	}
	h.must(t, h.uninstall, "uninstall", "--purge")
}

func TestPurgeSparesADirectoryThatIsNotPaddocks(t *testing.T) {
	h := newHost(t)
	h.write(t, cli.InstalledConfig, "data_dir: "+h.data)
	h.write(t, "/data/thesis.tex", "mine")
	h.uninstall.Fails(t, fault.DataDirUnusable, "uninstall", "--purge")
	if h.files(t)["/data/thesis.tex"] != "mine" {
		t.Error("the file is gone")
	}
}

func TestEnvFileIsConvertedForSystemd(t *testing.T) {
	for name, text := range textfiletest.Forms("PADDOCK_ZONE=north\n") {
		h := newHost(t)
		h.write(t, cli.InstalledEnv, text)
		args := []string{"install", "--data-dir", h.data, "--roles", "proxy"}
		if r := h.install.Run(t, append(args, "--dry-run")...); r.Exit != 0 || !strings.Contains(r.Stderr, "systemd") || h.files(t)[cli.InstalledEnv] != text {
			t.Errorf("%s: a dry run must only warn: %+v", name, r)
		}
		h.must(t, h.install, args...)
		info, err := os.Stat(h.root + cli.InstalledEnv)
		clitest.Must(t, err)
		if got := h.files(t)[cli.InstalledEnv]; strings.TrimSpace(got) != "PADDOCK_ZONE=north" || info.Mode() != 0o600 {
			t.Errorf("%s: the file has %q and the mode %v", name, got, info.Mode())
		}
	}
}

func TestMisnamedEnvFileGetsANotice(t *testing.T) {
	h := newHost(t)
	h.write(t, cli.InstalledEnv+".txt", "PADDOCK_ZONE=north\n")
	if r := h.install.Run(t, "install", "--data-dir", h.data, "--dry-run"); r.Exit != 0 || !strings.Contains(r.Stderr, "paddock.env.txt") {
		t.Errorf("%+v", r)
	}
}
