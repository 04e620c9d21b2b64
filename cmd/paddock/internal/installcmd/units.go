package installcmd

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/server"
	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	unitDir    = "/etc/systemd/system/"
	unitHeader = "# Written by `paddock install`, which replaces it. To change it, use `systemctl edit`.\n"

	// sandboxesUnit owns the cgroup of all sandboxes. They cannot live in the cubelet's own unit:
	// systemd could not start a new process in a cgroup whose children have controllers.
	sandboxesUnit   = "paddock-sandboxes.service"
	sandboxesCgroup = "/system.slice/" + sandboxesUnit

	// allInOne is the command that runs every role in one process.
	allInOne = "up"
)

// unitName returns the unit that runs `paddock COMMAND`.
func unitName(command string) string {
	if command == allInOne {
		return "paddock.service"
	}
	return "paddock-" + command + ".service"
}

// installation is the files that `paddock install` owns.
type installation struct {
	config   []byte            // nil if there is no file
	commands []string          // allInOne, or roles in start order
	units    map[string][]byte // by name
}

func (in installation) roles() []string {
	if slices.Contains(in.commands, allInOne) {
		return server.Roles()
	}
	return in.commands
}

func (in installation) runs(role string) bool { return slices.Contains(in.roles(), role) }

// services returns the units of the roles.
func (in installation) services() (names []string) {
	for _, command := range in.commands {
		names = append(names, unitName(command))
	}
	return names
}

// unitNames returns all units in start order.
func (in installation) unitNames() []string {
	if in.units[sandboxesUnit] != nil {
		return append([]string{sandboxesUnit}, in.services()...)
	}
	return in.services()
}

// installed reads the current files. Units of these names that somebody else wrote are returned
// separately.
func (m *machine) installed() (in installation, foreign []string, err error) {
	if in.config, err = readOptional(m.root + cli.InstalledConfig); err != nil {
		return in, nil, fault.Wrap(fault.BadConfig, err, "configuration file")
	}
	in.units = map[string][]byte{}
	for _, command := range append([]string{"sandboxes", allInOne}, server.Roles()...) {
		name := unitName(command)
		text, err := readOptional(m.root + unitDir + name)
		switch {
		case err != nil:
			return in, nil, fault.Wrap(fault.InstallFailed, err, "read the unit %s", name)
		case text == nil:
		case !bytes.HasPrefix(text, []byte(unitHeader)):
			foreign = append(foreign, unitDir+name)
		default:
			if in.units[name] = text; name != sandboxesUnit {
				in.commands = append(in.commands, command)
			}
		}
	}
	return in, foreign, nil
}

// unitPath matches absolute paths that mean the same in a unit file when they are quoted.
var unitPath = regexp.MustCompile(`^/[^\p{C}"'\\$%]*$`)

func checkUnitPath(what, path string) error {
	if !unitPath.MatchString(path) {
		return fault.New(fault.BadConfig, `%s: %q must be an absolute path without control characters or any of " ' \ $ %%`, what, path)
	}
	return nil
}

// renderUnits sets in.units for in.commands.
func (in *installation) renderUnits(program, dataDir string) {
	mounts := fmt.Sprintf(`RequiresMountsFor="%s" "%s"`, filepath.Dir(program), dataDir)
	in.units = map[string][]byte{}
	for i, command := range in.commands {
		var dependencies, environment string
		// Roles stop in reverse, so a cubelet can tell the master what it paused.
		for _, earlier := range in.commands[:i] {
			dependencies += "After=" + unitName(earlier) + "\n"
		}
		if command == allInOne || command == "cubelet" {
			dependencies += "Requires=" + sandboxesUnit + "\nAfter=" + sandboxesUnit + "\n"
			dependencies += "After=nvidia-cdi-refresh.service\n" // It writes the specification of the GPUs at each boot.
			environment = "Environment=PADDOCK_CGROUP_PARENT=" + sandboxesCgroup + "\n"
			in.units[sandboxesUnit] = fmt.Appendf(nil, sandboxesTemplate, mounts, program)
		}
		in.units[unitName(command)] = fmt.Appendf(nil, roleTemplate, command, dependencies, mounts, program, environment)
	}
}

// The cubelet's mounts must outlive it, so these units use no option that gives them a mount
// namespace of their own, such as PrivateTmp or ProtectSystem.
const roleTemplate = unitHeader + `[Unit]
Description=Paddock (%[1]s)
Wants=network-online.target
After=network-online.target nftables.service
%[2]s%[3]s
StartLimitIntervalSec=0

[Service]
Type=notify
ExecStart="%[4]s" %[1]s --config ` + cli.InstalledConfig + `
EnvironmentFile=-` + cli.InstalledEnv + `
%[5]sRestart=always
RestartSec=3
KillMode=mixed
TimeoutStartSec=10min
TimeoutStopSec=8min
LimitNOFILE=1048576
TasksMax=infinity

[Install]
WantedBy=multi-user.target
`

// The unit stops after the cubelet's, and pauses whatever that one left running. It waits for udev,
// because a cubelet that starts before /dev/kvm is ready would fail or choose emulation.
const sandboxesTemplate = unitHeader + `[Unit]
Description=Paddock sandboxes
After=network.target nftables.service
%[1]s

[Service]
Type=exec
ExecStartPre=-/bin/udevadm settle --timeout=60
ExecStart=/bin/sleep infinity
ExecStop="%[2]s" ` + pauseAllCommand + `
Delegate=yes
OOMPolicy=continue
TimeoutStopSec=8min
LimitNOFILE=1048576
TasksMax=infinity
`

// apply changes the files from one installation to another, and stops the units that go. It
// starts nothing.
func (m *machine) apply(ctx context.Context, from, to installation) error {
	for _, name := range slices.Backward(from.unitNames()) {
		if to.units[name] != nil {
			continue
		}
		if err := m.systemctl(ctx, "disable", "--now", name); err != nil {
			return err
		}
		_ = m.systemctl(ctx, "reset-failed", name) // fails if the unit has not failed
		if name == sandboxesUnit {
			m.removeEmptyCgroups()
		}
		if err := replaceFile(m.root+unitDir+name, nil, 0); err != nil {
			return err
		}
	}
	if !bytes.Equal(from.config, to.config) || (from.config == nil) != (to.config == nil) {
		if err := replaceFile(m.root+cli.InstalledConfig, to.config, 0o600); err != nil {
			return err
		}
	}
	for name, text := range to.units {
		if err := replaceFile(m.root+unitDir+name, text, 0o644); err != nil {
			return err
		}
	}
	if err := m.systemctl(ctx, "daemon-reload"); err != nil || len(to.commands) == 0 {
		return err
	}
	return m.systemctl(ctx, append([]string{"enable", "--no-reload"}, to.services()...)...)
}

// removeEmptyCgroups cleans up in the cgroup v1 hierarchies that systemd does not manage.
func (m *machine) removeEmptyCgroups() {
	groups, _ := filepath.Glob(m.root + "/sys/fs/cgroup/*" + sandboxesCgroup) // the pattern is valid
	for _, group := range groups {
		_ = os.Remove(group) // an empty group does no harm
	}
}

// parseRoles returns the commands for --roles.
func parseRoles(roles []string) ([]string, error) {
	all := server.Roles()
	if slices.Equal(roles, []string{"all"}) {
		return []string{allInOne}, nil
	}
	for _, role := range roles {
		if !slices.Contains(all, role) {
			return nil, fault.New(fault.InvalidInput, "--roles: %q is not a role; use all, or some of %s", role, strings.Join(all, ", "))
		}
	}
	return slices.DeleteFunc(all, func(role string) bool { return !slices.Contains(roles, role) }), nil
}
