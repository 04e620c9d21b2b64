package sandboxcmd

import (
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/sandboxes/netpolicy"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// clearingFlags has the flags whose false or empty value a request cannot tell from an absent one.
var clearingFlags = []struct{ flag, setting string }{
	{"auto-resume", client.SettingAutoResume},
	{"node", client.SettingScope},
	{"allow-out", client.SettingAllowOut},
	{"allow-out-cidr", client.SettingAllowOut},
	{"deny-out", client.SettingDenyOut},
	{"deny-out-cidr", client.SettingDenyOut},
	{"no-new-privs", client.SettingNoNewPrivs},
	{"read-only", client.SettingReadonlyRootfs},
	{"cap-add", client.SettingCapabilities},
	{"cap-drop", client.SettingCapabilities},
	{"mount", client.SettingVolumeMounts},
}

// overrideSnapshot makes the flags that were given as false or empty win over a snapshot's settings.
func overrideSnapshot(c *cobra.Command, r *client.SandboxCreateRequest) {
	off := func(name string) bool {
		return c.Flags().Changed(name) && slices.Contains([]string{"false", "[]"}, c.Flag(name).Value.String())
	}
	for _, f := range clearingFlags {
		if off(f.flag) {
			r.NoInherit = append(r.NoInherit, f.setting)
		}
	}
	if off("no-public-traffic") {
		r.Network = netpolicy.Merge(r.Network, &client.NetworkConfig{AllowPublicTraffic: new(true)})
	}
}

// timeoutOf returns the value of --timeout for a request. Only a copy needs to be told "never".
func timeoutOf(a *cli.App, f cli.TimeoutFlag, isCopy bool) *int64 {
	if f.Duration > 0 {
		return new(a.Seconds(f.Duration))
	}
	if f.Given && f.Duration == 0 {
		a.Warnf("--timeout 0 means that the sandbox never times out")
	}
	if f.Given && isCopy {
		return new(int64(-1))
	}
	return nil
}

// idlePauseOf returns the value of --idle-pause for a request.
func idlePauseOf(c *cobra.Command, idle time.Duration) (ms int64, _ error) {
	switch {
	case !c.Flags().Changed("idle-pause"):
		return 0, nil
	case idle == 0:
		return -1, nil
	}
	return idle.Milliseconds(), sandbox.CheckIdlePause(idle)
}
