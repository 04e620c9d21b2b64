package admincmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
)

// missingProgram is the remedy for a program that `go install` does not provide.
const missingProgram = "this paddock works as a client; to run a server, install the .deb, .rpm or tarball, or run `make up` or `make install` in a clone (docs/guides/install.md); or set "

// Listener is an address that a role listens on, and its setting.
type Listener struct{ Role, Key, Address string }

// Listeners returns the addresses of the given roles. Separate processes have a few more than
// `paddock up`.
func Listeners(c config.Config, roles []string, separate bool) []Listener {
	list := []Listener{
		{"master", "master.listen", c.Master.Listen},
		{"master", "cubemaster.listen", c.CubeMaster.Listen},
		{"templatecenter", "templatecenter.listen", c.TemplateCenter.Listen},
		{"cubelet", "cubelet.listen", c.Cubelet.Listen},
		{"proxy", "proxy.listen", c.Proxy.Listen},
		{"cloud", "control.grpc_addr", c.Control.GRPCAddr},
		{"cloud", "control.http_addr", c.Control.HTTPAddr},
		{"e2b", "e2b.listen", cmp.Or(c.E2B.Listen, config.DefaultE2BListen)},
	}
	if separate {
		list = append(list,
			Listener{"cubelet", "cubelet.metrics_listen", c.Cubelet.MetricsListen},
			Listener{"proxy", "proxy.metrics_listen", c.Proxy.MetricsListen},
			Listener{"e2b", "e2b.metrics_listen", c.E2B.MetricsListen},
			Listener{"controller", "controller.listen", c.Controller.Listen})
	} else if c.E2B.Listen == "" {
		list = list[:len(list)-1] // it gives way to a free port
	}
	return slices.DeleteFunc(list, func(l Listener) bool { return l.Address == "" || !slices.Contains(roles, l.Role) })
}

// Preflight runs the checks of `paddock doctor` that concern the given roles and listeners. It
// prints notes, and returns one error that lists each failed check with its remedy.
func Preflight(ctx context.Context, a *cli.App, c config.Config, roles []string, listeners []Listener) error {
	list := checkResources(c)
	for _, l := range listeners {
		list = append(list, checkPort(ctx, c.DataDir, l.Role, l.Key, l.Address))
	}
	if slices.Contains(roles, "cubelet") {
		list = slices.Concat(list, checkKernel(ctx, c), checkSubnet(ctx, c))
	} else {
		c.Cubelet.Drivers = nil
	}
	list = append(list, checkPrograms(ctx, c)...)
	var failed []error
	var remedies []string
	for _, f := range list {
		switch {
		case f.OK:
		case f.TimedOut: // a slow machine is not unfit, and the start will show a real fault
			cli.Printf(a.Stderr, "Note: %s: not checked: %s\n", f.Check, cli.OneLine(f.Detail))
		case f.Needed:
			failed = append(failed, fmt.Errorf("%s: %s", f.Check, cli.OneLine(f.Detail)))
			remedies = append(remedies, f.Check+": "+f.Remedy)
		default:
			cli.Printf(a.Stderr, "Note: %s: %s; %s\n", f.Check, cli.OneLine(f.Detail), f.Remedy)
		}
	}
	if len(failed) == 0 {
		return nil
	}
	return &fault.Error{
		Code: fault.MachineUnfit, Message: fmt.Sprintf("%d of %d checks failed, and nothing was changed", len(failed), len(list)),
		Cause: errors.Join(failed...), Remedy: strings.Join(remedies, "\n"),
	}
}
