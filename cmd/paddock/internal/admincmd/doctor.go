// Package admincmd implements the commands that inspect and maintain a server's machine.
package admincmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/datadir"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/cgroup"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/images"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/firewallcheck"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/probe"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/runsc"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/sysstat"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/templates/rootfs"
)

// The minimum fits one sandbox of the default size and its image; the recommended amounts fit
// several.
const (
	minDisk, recommendedDisk     = 2 << 30, 10 << 30
	minMemory, recommendedMemory = 512 << 20, 2 << 30
)

// finding is the result of one check.
type finding struct {
	Check  string `json:"check"`
	OK     bool   `json:"ok"`
	Needed bool   `json:"needed"` // false: Paddock runs without it
	Detail string `json:"detail"`
	Remedy string `json:"remedy,omitempty"`
	// Tenant names the tenant that added the service, unless an operator did.
	Tenant string `json:"tenant,omitempty"`
	// TimedOut means that the check did not finish, so the feature may well be there.
	TimedOut bool `json:"timed_out,omitempty"`
	// Commands are the shell commands in Remedy, one by one.
	Commands []string `json:"commands,omitempty"`
}

func (f finding) status() string {
	switch {
	case f.OK:
		return "ok"
	case f.TimedOut:
		return "TIMEOUT"
	case f.Needed:
		return "FAILED"
	}
	return "note"
}

// DoctorCommand returns `paddock doctor`.
func DoctorCommand(a *cli.App) *cobra.Command {
	var services bool
	cmd := &cobra.Command{
		Use: "doctor", Short: "Check that this machine can run Paddock", Args: cli.Args(0, 0),
		Long: `Check that this machine can run all roles with the current configuration. Kernel features are
tested in temporary namespaces, and nothing is left behind. The exit status is 0 if every
required check passes.

With --services, try the outside services instead: the database, Redis, the object store, registries,
sign-on, the collector of traces, Kubernetes, and a running server's models, Git servers and webhooks.
Run it with a role's configuration and account. Each model's provider bills one short request.`,
		Example: `  paddock doctor
  paddock doctor --services
  paddock doctor --config paddock.yaml -o json`,
		RunE: func(c *cobra.Command, _ []string) error {
			run := runChecks
			if services {
				run = checkServices
			}
			list := run(c.Context(), a)
			bad := 0
			for _, f := range list {
				if f.Needed && !f.OK {
					bad++
				}
			}
			err := a.Show(list, cli.Table("STATUS\tCHECK\tDETAIL\tREMEDY", list, func(w io.Writer, f finding) {
				fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", f.status(), f.Check, cli.OneLine(f.Detail), f.Remedy)
			}))
			if err == nil && bad > 0 {
				err = fault.New(fault.MachineUnfit, "%d of %d checks failed", bad, len(list))
			}
			return err
		},
	}
	cmd.Flags().BoolVar(&services, "services", false, "try each configured outside service, instead of checking this machine")
	return cmd
}

func checkConfiguration(err error) finding {
	if err != nil {
		detail := fault.Describe(err).Cause
		if e, ok := errors.AsType[*fault.Error](err); ok && e.Message != "configuration" { // it names the setting
			detail = err.Error()
		}
		return newFinding("configuration", false, detail, "correct the listed errors; `paddock config show` prints every setting and its source")
	}
	return newFinding("configuration", true, "no errors", "")
}

// runChecks runs every check. An invalid configuration is one more finding, and the other checks
// use its valid settings.
func runChecks(ctx context.Context, a *cli.App) []finding {
	l, err := a.Load()
	list := []finding{
		checkConfiguration(err),
		newFinding("root", os.Geteuid() == 0, fmt.Sprintf("uid %d", os.Geteuid()), "run as root: the cubelet mounts images and creates namespaces"),
	}
	list = append(list, checkKernel(ctx, l.Config)...)
	list = append(list, checkPrograms(ctx, l.Config)...)
	list = append(list, checkGPUs(ctx, l.Cubelet)...)
	list = append(list, recommendDriver(l.Cubelet, offersKVM()))
	list = append(list, checkAddresses(ctx, l.Config)...)
	if datadir.Holder(l.DataDir, "master") != 0 {
		list = append(list, checkDomainFilter(ctx, a)...)
	}
	list = append(list, checkInstallation(ctx, a)...)
	return append(list, checkResources(l.Config)...)
}

// checkDomainFilter asks the master, whose settings may differ from this machine's. Without an answer,
// there is no finding.
func checkDomainFilter(ctx context.Context, a *cli.App) []finding {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	var settings client.EgressSettings
	if a.WithClient(func(c *client.Client) (err error) { settings, err = c.EgressSettings(ctx); return err }) != nil {
		return nil
	}
	if settings.DomainFilter == client.DomainFilterNames {
		return []finding{newFinding("domain rules", true, "they check names on ports 80 and 443", "")}
	}
	return []finding{{
		Check: "domain rules", Detail: "they filter by address, so they also admit other sites at that address",
		Remedy: "set master.domain_filter to names; domains then allow only ports 80 and 443",
	}}
}

func newFinding(check string, ok bool, detail, remedy string) finding {
	f := finding{Check: check, OK: ok, Needed: true, Detail: detail}
	if !ok {
		f.Remedy = remedy
	}
	return f
}

// findingFromError returns the finding of a check that returned err.
func findingFromError(check string, err error, good, remedy string) finding {
	if errors.Is(err, probe.ErrTimeout) {
		f := newFinding(check, false, err.Error(), "the machine may be overloaded, or the program hangs; run `paddock doctor` again")
		f.TimedOut = true
		return f
	}
	if err != nil {
		return newFinding(check, false, err.Error(), remedy)
	}
	return newFinding(check, true, good, "")
}

const inContainer = "; in a container, run it privileged"

func checkKernel(ctx context.Context, c config.Config) []finding {
	kind, groups := cgroup.Check()
	overlay := findingFromError("overlay", probe.Overlay(), "overlay filesystems can be mounted", "the oci driver, mounts, volumes and the update of old templates' guests need CONFIG_OVERLAY_FS")
	overlay.Needed = slices.Contains(c.Cubelet.Drivers, host.DriverOCI)
	release, tooOld := probe.Kernel()
	return []finding{
		findingFromError("kernel", tooOld, "Linux "+release, "upgrade the kernel; no module or setting helps"),
		findingFromError("namespaces", probe.Namespaces(), "mount, network, pid, ipc and uts namespaces can be created", "the kernel needs CONFIG_NAMESPACES and each namespace type"+inContainer),
		findingFromError("cgroups", groups, kind+" with memory, cpu, pids", "mount cgroup v2, or the v1 controllers memory, cpu and pids, writable"+inContainer),
		findingFromError("loop devices, ext4", probe.Image(os.TempDir()), "an image can be mounted read-only", "modprobe loop ext4; the kernel needs CONFIG_BLK_DEV_LOOP and CONFIG_EXT4_FS"+inContainer),
		findingFromError("network pairs", probe.Veth(), "a veth pair can be created", "modprobe veth; the kernel needs CONFIG_VETH"),
		findingFromError("packet filter", probe.Rules(ctx), "the rules that isolate sandboxes can be installed", "apt-get install nftables; the kernel needs CONFIG_NF_TABLES_INET, CONFIG_NFT_REJECT_INET, CONFIG_NFT_CT, CONFIG_NFT_FIB_INET, CONFIG_NFT_REDIR, CONFIG_NFT_MASQ, CONFIG_NFT_LIMIT and CONFIG_NFT_CONNLIMIT"),
		findingFromError("network barrier", probe.Barrier(), "sandboxes stay isolated when the nftables rules are flushed", "modprobe -a sch_ingress cls_bpf; the kernel needs CONFIG_BPF_SYSCALL, CONFIG_NET_SCH_INGRESS and CONFIG_NET_CLS_BPF"+inContainer),
		overlay,
	}
}

// checkPrograms checks the guest binary and the runtime of each enabled driver.
func checkPrograms(ctx context.Context, c config.Config) (list []finding) {
	for _, driver := range c.Cubelet.Drivers {
		switch driver {
		case host.DriverRunsc:
			version, err := probe.Runtime(ctx, c.Cubelet.Runsc)
			list = append(list, findingFromError("runtime", err, c.Cubelet.Runsc+", "+version, missingProgram+"cubelet.runsc"))
			list = append(list, checkGVisorHost(c.Cubelet)...)
		case host.DriverOCI:
			version, err := probe.Runc(ctx, c.Cubelet.Runc)
			list = append(list, findingFromError("driver oci", err, c.Cubelet.Runc+", "+version, "apt-get install runc e2fsprogs; or set cubelet.runc"))
		case host.DriverMicroVM:
			list = append(list, checkMicroVM(ctx, c.Cubelet.MicroVM)...)
		}
	}
	guest := c.TemplateCenter.GuestBinary
	return append(list, findingFromError("guest", probe.Guest(guest), guest, missingProgram+"templatecenter.guest_binary"))
}

// checkGVisorHost checks what gVisor needs of the kernel. The cubelet turns runsc's own checks off,
// because they would run at every start of a sandbox.
func checkGVisorHost(c config.Cubelet) []finding {
	const mappings = 4194304 // what gVisor recommends
	maps := findingFromError("memory mappings", probe.SysctlAtLeast(probe.SysctlDir, "vm.max_map_count", mappings), "vm.max_map_count is high enough for large sandboxes",
		fmt.Sprintf("sysctl -w vm.max_map_count=%d; a sandbox that reaches the limit ends", mappings))
	maps.Needed = maps.OK
	list := []finding{
		findingFromError("user namespaces", probe.SysctlAtLeast(probe.SysctlDir, "user.max_user_namespaces", 2), "gVisor can create user namespaces",
			fmt.Sprintf("sysctl -w user.max_user_namespaces=%d; the kernel needs CONFIG_USER_NS", max(15000, 4*c.MaxSandboxes))),
		maps,
	}
	if c.RunscPlatform == "kvm" {
		list = append(list, findingFromError("cubelet.runsc_platform", runsc.CheckKVM(), "/dev/kvm can be opened", "enable KVM, or set cubelet.runsc_platform to systrap"))
	}
	return list
}

func checkAddresses(ctx context.Context, c config.Config) []finding {
	list := []finding{
		checkPort(ctx, c.DataDir, "master", "master.listen", c.Master.Listen),
		checkPort(ctx, c.DataDir, "templatecenter", "templatecenter.listen", c.TemplateCenter.Listen),
		checkPort(ctx, c.DataDir, "cubelet", "cubelet.listen", c.Cubelet.Listen),
		checkPort(ctx, c.DataDir, "proxy", "proxy.listen", c.Proxy.Listen),
		checkPort(ctx, c.DataDir, "cloud", "control.grpc_addr", c.Control.GRPCAddr),
		checkPort(ctx, c.DataDir, "cloud", "control.http_addr", c.Control.HTTPAddr),
	}
	return append(list, checkSubnet(ctx, c)...)
}

func checkSubnet(ctx context.Context, c config.Config) (list []finding) {
	subnet, err := netip.ParsePrefix(c.Cubelet.Subnet)
	if err == nil && subnet.Addr().Is4() {
		pool := network.New(cubelet.Tag(c.DataDir), subnet)
		list = append(list, checkFirewall(ctx, pool))
		if err = probe.SubnetOverlap(subnet); err == nil {
			_, err = pool.Reserve("doctor")
		}
	}
	return append(list, findingFromError("cubelet.subnet", err, c.Cubelet.Subnet+" overlaps no route or name server of this machine", "set cubelet.subnet to another network"))
}

// checkFirewall looks for other programs' chains that drop sandbox traffic. Most such chains do not
// affect sandboxes without egress.
func checkFirewall(ctx context.Context, pool *network.Pool) finding {
	const check = "host firewall"
	blocks, err := probe.Firewall(ctx, pool)
	if len(blocks) == 0 {
		f := findingFromError(check, err, "no other firewall drops sandbox traffic", "run as root, with nft installed")
		f.Needed = f.OK
		return f
	}
	commands := firewallcheck.Commands(blocks)
	f := newFinding(check, false, firewallcheck.Describe(blocks), strings.Join(commands, " && "))
	f.Commands = commands
	f.Needed = slices.ContainsFunc(blocks, func(b firewallcheck.Block) bool { return b.Traffic == firewallcheck.Replies })
	return f
}

// checkPort checks that a role can listen on address, or already does.
func checkPort(ctx context.Context, dir, role, key, address string) finding {
	l, err := serve.Listen(ctx, key, address)
	switch {
	case err == nil:
		return findingFromError(key, l.Close(), address+" is free", "try again")
	case !errors.Is(err, syscall.EADDRINUSE):
		return newFinding(key, false, fault.Describe(err).Cause, "choose another address for "+key)
	}
	pid, name := portOwner(address)
	switch {
	case pid == 0:
		return newFinding(key, false, address+" is in use", "stop the process that listens there, or choose another address for "+key)
	case pid == datadir.Holder(dir, role):
		return newFinding(key, true, fmt.Sprintf("%s is held by paddock itself, process %d", address, pid), "")
	}
	return newFinding(key, false, fmt.Sprintf("%s is held by process %d (%s)", address, pid, name), "stop that process, or choose another address for "+key)
}

func portOwner(address string) (pid int, name string) {
	_, text, err := net.SplitHostPort(address)
	if err != nil {
		return 0, ""
	}
	n, err := net.LookupPort("tcp", text)
	if err != nil {
		return 0, ""
	}
	return probe.PortOwner(uint16(n)) // a port
}

func checkResources(c config.Config) []finding {
	detail := c.DataDir + " is writable"
	if _, err := os.Stat(c.DataDir); err != nil {
		detail = c.DataDir + " can be created"
	}
	list := []finding{findingFromError("data directory", datadir.Check(c.DataDir), detail, "choose a writable directory that only Paddock uses, with --data-dir")}
	for _, d := range []struct{ key, path string }{{"templatecenter.work_dir", c.TemplateCenter.WorkDir}, {"artifact_store.dir", c.ArtifactStore.Dir}} {
		if inside, err := filepath.Rel(c.DataDir, d.path); err != nil || !filepath.IsLocal(inside) {
			list = append(list, findingFromError(d.key, unix.Access(datadir.ExistingAncestor(d.path), unix.W_OK), d.path+" is writable", "choose a writable directory for "+d.key))
		}
	}
	disk, err := rootfs.FreeBytes(datadir.ExistingAncestor(c.DataDir))
	list = append(list, checkAmount("disk", "free for "+c.DataDir, disk, err, minDisk, recommendedDisk, "free up disk space, or choose another --data-dir"))
	list = append(list, checkSharedBlocks(datadir.ExistingAncestor(filepath.Join(c.DataDir, "cubelet", "images"))))
	memory, err := sysstat.Meminfo("MemAvailable")
	return append(list, checkAmount("memory", "available", memory, err, minMemory, recommendedMemory, "stop other programs, or use a machine with more memory"))
}

// checkSharedBlocks says what a file system with reflinks would save for the images in dir.
func checkSharedBlocks(dir string) finding {
	const check = "shared blocks"
	if images.SharesBlocks(dir) {
		return newFinding(check, true, "images store their common data once", "")
	}
	f := finding{
		Check: check, Detail: "the file system has no reflinks, so each image is stored in full",
		Remedy: "for many images on a common base, put the data directory on XFS or Btrfs; each then takes only what it adds, and starts sooner",
	}
	if all, distinct := images.Duplication(dir); distinct < all {
		f.Detail += fmt.Sprintf("; this host's images take %d MiB, and would take about %d MiB", all>>20, distinct>>20)
	}
	return f
}

// checkAmount fails below minimum, and adds a note below good.
func checkAmount(check, what string, have int64, err error, minimum, good int64, remedy string) finding {
	if err != nil {
		return newFinding(check, false, err.Error(), remedy)
	}
	f := newFinding(check, have >= good, fmt.Sprintf("%d MiB %s; %d MiB required, %d MiB recommended", have>>20, what, minimum>>20, good>>20), remedy)
	f.Needed = f.OK || have < minimum
	return f
}
