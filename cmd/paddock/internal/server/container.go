package server

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/plainhttp"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
	"github.com/paddock-dev/paddock/internal/templates/starter"
	"github.com/paddock-dev/paddock/internal/templates/template"
)

const (
	// bundledBase is where the packaged image has the starter base, as an OCI layout.
	bundledBase = "/usr/share/paddock/base"
	// readyFile exists once `up --container` has finished its start. Health checks test for it.
	readyFile = "/run/paddock.ready"
)

// loadForContainer returns the configuration of `up --container`, which has its own defaults,
// once the container has passed its checks.
func loadForContainer(a *cli.App) (*config.Loaded, error) {
	l, err := a.Load()
	if err != nil {
		return nil, err
	}
	given := l.Explicit()
	defaults := []struct{ key, variable, value string }{
		// Docker forwards a published port to the container's address, not to its loopback.
		{"master.listen", "PADDOCK_MASTER_LISTEN", onAllInterfaces(l.Master.Listen)},
		{"proxy.listen", "PADDOCK_PROXY_LISTEN", onAllInterfaces(l.Proxy.Listen)},
		{"e2b.listen", "PADDOCK_E2B_LISTEN", onAllInterfaces(config.DefaultE2BListen)},
		{"tls.insecure_http", plainhttp.Variable, "true"}, // Only the ports that its user publishes leave the machine.
		{"cubelet.on_stop", "PADDOCK_ON_STOP", "pause"},
		{"cubelet.node_id", "PADDOCK_NODE_ID", containerNodeID(l.Config)},
	}
	for _, d := range defaults {
		if _, set := given[d.key]; !set {
			if err := os.Setenv(d.variable, d.value); err != nil {
				return nil, fault.Wrap(fault.BadConfig, err, "%s", d.key)
			}
		}
	}
	if l, err = a.Load(); err != nil {
		return nil, err
	}
	if l.Cubelet.OnStop == "keep" {
		return nil, &fault.Error{Code: fault.BadConfig, Message: "cubelet.on_stop is keep, but no process outlives its container", Remedy: "remove the setting, and a stop pauses the sandboxes"}
	}
	return l, checkContainer(l.DataDir)
}

func onAllInterfaces(address string) string {
	return "0.0.0.0:" + address[strings.LastIndexByte(address, ':')+1:]
}

// containerNodeID returns the ID that a restore or the previous container left in the data directory.
// The hostname will not do, because each container has a new one.
func containerNodeID(c config.Config) string {
	for _, dir := range []string{c.DataDir, filepath.Join(c.DataDir, "cubelet")} {
		saved, _ := textfile.ReadFile(filepath.Join(dir, config.NodeIDFile)) // absent at the first start
		if id := strings.TrimSpace(string(saved)); id != "" {
			return id
		}
	}
	if c.Cubelet.NodeName != "" {
		return c.Cubelet.NodeName
	}
	return "paddock"
}

// endsWithContainer reports whether this process runs under its own init, whose exit kills every sandbox.
func endsWithContainer() bool {
	self, selfErr := os.Stat("/proc/self/exe")
	first, firstErr := os.Stat("/proc/1/exe")
	return selfErr == nil && firstErr == nil && os.Getppid() == 1 && os.SameFile(self, first)
}

// finishContainerStart provides the template base, and prints how to use the server from outside.
func (p *process) finishContainerStart(ctx context.Context, a *cli.App) error {
	err := p.provideBase(ctx, a)
	if ctx.Err() != nil {
		return nil //nolint:nilerr // the server is stopping
	}
	docker := "docker exec " + containerName()
	if err != nil { // the server is of use without it
		cli.Printf(a.Stderr, "\nThe template base is missing: %v\nTo try again, restart the container, or run: %s paddock tpl starter base\n", err, docker)
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	login := "./paddock login " + p.cfg.Master.Addr
	if !p.keyConfigured {
		login = docker + " cat " + filepath.Join(p.cfg.DataDir, "secrets", "api-key") + " | " + login + " --key-stdin"
	}
	cli.Printf(a.Stderr, "\nPaddock is ready. On the machine that runs Docker:\n")
	for _, step := range [][2]string{
		{"first sandbox", docker + " paddock sandbox run base -- python3 -c 'print(6 * 7)'"},
		{"console link", docker + " paddock ui"},
		{"SDK variables", `eval "$(` + docker + ` paddock env)"`},
		{"CLI for Linux", "docker cp " + containerName() + ":" + self + " ."},
		{"CLI login", login},
	} {
		cli.Printf(a.Stderr, "  %-15s %s\n", step[0], step[1])
	}
	return os.WriteFile(readyFile, nil, 0o600)
}

// containerName returns the container's ID, which is its default hostname, or else the name in the guide.
func containerName() string {
	if name, _ := os.Hostname(); regexp.MustCompile(`^[0-9a-f]{12}$`).MatchString(name) {
		return name
	}
	return "paddock"
}

// provideBase imports or builds the template base, unless it exists. The command runs in a child, so
// that the server does not keep its memory.
func (p *process) provideBase(ctx context.Context, a *cli.App) error {
	api := client.New(p.cfg.Master.Addr, p.cfg.Auth.APIKey.Reveal(), client.WithInsecureHTTP(), client.WithTLSConfig(p.controlKeys.ClientTLS()))
	if _, err := api.GetTemplate(ctx, template.StarterBase); !errors.Is(err, fault.TemplateNotFound) {
		return err
	}
	base, err := starter.Find(template.StarterBase)
	if err != nil {
		return err
	}
	doing, args := "Building the template base from Debian's packages", []string{"tpl", "starter", base.Name}
	if _, err := os.Stat(bundledBase); err == nil {
		doing, args = "Importing the template base", []string{"tpl", "create-from-image", "--image", "oci:" + bundledBase, "--alias", base.Name, "--writable-layer-size", base.Disk}
	}
	cli.Printf(a.Stderr, "\n%s\n", doing)
	c := exec.CommandContext(ctx, "/proc/self/exe", append(args, "--data-dir", p.cfg.DataDir, "--config", p.configFile)...)
	c.Stderr = a.Stderr
	return c.Run()
}
