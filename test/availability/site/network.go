package site

import (
	"bufio"
	"os/exec"
	"strconv"
	"syscall"
)

// The addresses of the guide that the test's own namespace has.
const (
	servicesIP = "192.0.2.5"
	balancerIP = "192.0.2.10"
)

// The test's servers listen on loopback, and the machines reach them at servicesIP.
const bridgeScript = `ip link add site address 02:00:00:00:00:01 type bridge
ip address add $0/24 dev site; ip address add $1/24 dev site; ip link set site up
echo 1 >/proc/sys/net/ipv4/conf/site/route_localnet
nft -f - <<EOF
table ip site {
	chain arrive { type nat hook prerouting priority -100; ip daddr $1 dnat to 127.0.0.1; }
	chain source { type nat hook input priority 100; ct status dnat snat to 127.0.0.1; }
	chain local { type nat hook output priority -100; ip daddr $1 dnat to 127.0.0.1; }
}
EOF`

// Machine is a network namespace with a data directory.
type Machine struct {
	Name, IP string

	site *Site
	pid  string   // of a process that holds the namespace
	env  []string // of its roles
}

func (s *Site) addNetwork() {
	s.run("sh", "-ec", bridgeScript, balancerIP, servicesIP)
	s.tb.Cleanup(func() { s.run("sh", "-ec", "ip link delete site; nft delete table ip site") })
}

func (s *Site) addMachine(name, ip string) *Machine {
	holder := exec.Command("sh", "-ec", "ip link set lo up; echo ready; exec cat")
	holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	in, err := holder.StdinPipe()
	s.Check(err)
	out, err := holder.StdoutPipe()
	s.Check(err)
	s.Check(holder.Start())
	_, err = bufio.NewReader(out).ReadString('\n')
	s.Check(err)
	m := &Machine{Name: name, IP: ip, site: s, pid: strconv.Itoa(holder.Process.Pid)}
	s.run("ip", "link", "add", name, "up", "master", "site", "type", "veth", "peer", "name", "eth0", "netns", m.pid)
	s.run("nsenter", "--target", m.pid, "--net", "sh", "-ec", "ip address add $0/24 dev eth0; ip link set eth0 up", ip)
	s.tb.Cleanup(func() {
		s.run("ip", "link", "delete", name)
		s.Check(in.Close())
		s.Check(holder.Wait())
	})
	return m
}

// enter makes a command run on the machine.
func (m *Machine) enter(cmd *exec.Cmd) (err error) {
	cmd.Args = append([]string{"nsenter", "--target", m.pid, "--net"}, cmd.Args...)
	cmd.Path, err = exec.LookPath("nsenter")
	return err
}

// CutOff drops all packets between the machine and the others.
func (m *Machine) CutOff() { m.site.run("ip", "link", "set", m.Name, "nomaster") }

// Reconnect undoes CutOff.
func (m *Machine) Reconnect() { m.site.run("ip", "link", "set", m.Name, "master", "site") }

func (s *Site) run(args ...string) {
	s.tb.Helper()
	if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
		s.tb.Fatalf("%q: %v: %s", args, err, out)
	}
}
