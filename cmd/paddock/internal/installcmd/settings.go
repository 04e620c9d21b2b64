package installcmd

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

const newConfig = `# Paddock's settings. Upgrades keep this file. After a change, run: paddock install
# For every setting and its value, run: paddock config show
`

// draft is a configuration file that has not been written yet.
type draft struct {
	m    *machine
	name string // for messages
	text []byte
	errs []error
}

// draft returns the file of --config, else the installed one, else a new one, with the changes of
// --data-dir and --set.
func (m *machine) draft(o options, installed []byte) (*draft, error) {
	d := &draft{m: m, name: cli.InstalledConfig, text: installed}
	if file := cmp.Or(m.ConfigFile, os.Getenv(config.FileVariable)); file != "" {
		text, err := textfile.ReadFile(file)
		if err != nil {
			return nil, fault.Wrap(fault.BadConfig, err, "configuration file")
		}
		d.name, d.text = file, append([]byte{}, text...)
	} else if installed == nil {
		d.text = []byte(newConfig)
	}
	if dir := cmp.Or(m.DataDir, os.Getenv("PADDOCK_DATA_DIR")); dir != "" {
		abs, err := filepath.Abs(dir)
		if err != nil {
			return nil, fault.Wrap(fault.BadConfig, err, "data_dir")
		}
		d.set("data_dir", abs)
	}
	for _, pair := range o.set {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, fault.New(fault.InvalidInput, "--set: must be SETTING=VALUE")
		}
		d.set(key, value)
	}
	d.pinNodeID(installed)
	return d, nil
}

func (d *draft) set(key, value string) {
	text, err := config.Edit(d.text, key, value)
	if err == nil {
		d.text = text
	} else if !slices.ContainsFunc(d.errs, func(e error) bool { return e.Error() == err.Error() }) {
		d.errs = append(d.errs, err)
	}
}

// current returns the settings so far, which need not be valid yet.
func (d *draft) current() *config.Loaded {
	l, _ := d.m.load(d.name, d.text) // validate reports the errors
	return l
}

// validate returns the settings, or every error in them.
func (d *draft) validate() (*config.Loaded, error) {
	l, err := d.m.load(d.name, d.text)
	if err != nil && len(d.errs) > 0 && strings.Contains(d.errs[0].Error(), "the configuration file:") {
		return nil, err // the file's own errors, which made every edit fail
	}
	return l, errors.Join(append(d.errs, err, checkUnitPath("data_dir", l.DataDir))...)
}

// offer sets key unless the operator has. A value that names the host's former address counts as
// an earlier offer.
func (d *draft) offer(key, value, formerIP string) {
	for _, s := range d.current().Settings() {
		if s.Key != key {
			continue
		}
		stale := strings.Contains("//"+fmt.Sprint(s.Value), "//"+net.JoinHostPort(formerIP, "")) && !isLoopback(formerIP)
		if s.Source == "default" || s.Source == "derived" || stale {
			d.set(key, value)
		}
	}
}

func isLoopback(ip string) bool { return net.ParseIP(ip).IsLoopback() }

func withHost(host, address string) string {
	_, port, _ := net.SplitHostPort(address) // validate reports a bad address
	return net.JoinHostPort(host, port)
}

// setHostIP makes the cubelet reachable at ip.
func (d *draft) setHostIP(ip string) {
	c := d.current().Cubelet
	d.offer("cubelet.listen", withHost(ip, c.Listen), c.HostIP)
	d.set("cubelet.host_ip", ip)
}

// serveOthers opens the public listeners of a first machine, with TLS. The template center and
// the control API stay on loopback.
func (d *draft) serveOthers(ip string) {
	const everywhere = "0.0.0.0"
	d.offer("tls.enabled", "true", "")
	c := d.current()
	scheme := "http://"
	if c.TLS.Enabled {
		scheme = "https://"
	}
	d.offer("master.addr", scheme+withHost(ip, c.Master.Listen), c.Cubelet.HostIP)
	d.offer("master.listen", withHost(everywhere, c.Master.Listen), c.Cubelet.HostIP)
	d.offer("proxy.listen", withHost(everywhere, c.Proxy.Listen), c.Cubelet.HostIP)
	d.offer("e2b.listen", withHost(everywhere, cmp.Or(c.E2B.Listen, config.DefaultE2BListen)), c.Cubelet.HostIP)
	d.offer("control.http_addr", withHost(everywhere, c.Control.HTTPAddr), c.Cubelet.HostIP)
	d.setHostIP(ip)
}

// checkHostIP requires an address of this machine that others can dial.
func checkHostIP(text string) error {
	ip, err := netip.ParseAddr(text)
	if err != nil || !ip.IsGlobalUnicast() || ip.Zone() != "" {
		return fault.New(fault.InvalidInput, "--host-ip: %q must be an IP address at which other machines reach this one", text)
	}
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		return fault.Wrap(fault.MachineUnfit, err, "--host-ip: list this machine's addresses")
	}
	for _, a := range addresses {
		if own, err := netip.ParsePrefix(a.String()); err == nil && own.Addr() == ip {
			return nil
		}
	}
	return &fault.Error{Code: fault.InvalidInput, Message: fmt.Sprintf("--host-ip: %s is not an address of this machine", ip), Remedy: "choose one that `ip address` lists; for a NAT address or a name that users dial, set tls.names"}
}
