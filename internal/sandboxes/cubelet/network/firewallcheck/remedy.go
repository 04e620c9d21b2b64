package firewallcheck

import (
	"fmt"
	"slices"
	"strings"
)

// remedy names the program that owns the base chain, and returns its commands
// that accept the traffic, which is dropped in the chain named by at. They cover
// the links of all cubelets and open nothing: Paddock's own rules still apply.
func (t *table) remedy(base, at string, traffic Traffic, port string) (firewall string, commands []string) {
	switch {
	case t.name == "firewalld" || t.jumps(base, "FORWARD_ZONES", "FORWARD_IN_ZONES", "INPUT_ZONES") && at != "DOCKER-USER":
		return "firewalld", []string{"firewall-cmd --permanent --zone=trusted --add-interface=pd+", "firewall-cmd --reload"}
	case t.jumps(base, "ufw-before-forward", "ufw-before-input") && traffic != Replies && (at == base || strings.HasPrefix(at, "ufw-")):
		action := "allow"
		if strings.HasPrefix(at, "ufw-user-") {
			action = "prepend allow" // ahead of the operator's own deny rule
		}
		if traffic != Egress {
			return "ufw", []string{fmt.Sprintf("ufw %s in on pd+ to any port %s", action, port)}
		}
		return "ufw", []string{"ufw route " + action + " in on pd+"} // ufw accepts the replies by itself
	case (at == base || strings.HasPrefix(at, "DOCKER")) && t.reachesFirst(base, "DOCKER-USER"):
		return "Docker", t.accept("DOCKER-USER", traffic, port)
	case t.program != "":
		return "iptables", t.accept(base, traffic, port)
	}
	return "nftables", t.accept(base, traffic, port)
}

// jumps reports whether the chain from leads directly to one of the targets.
func (t *table) jumps(from string, targets ...string) bool {
	for _, r := range t.chains[from].rules {
		if slices.Contains(targets, r.target) {
			return true
		}
	}
	return false
}

// reachesFirst reports whether no rule of the chain from drops before it jumps to target.
func (t *table) reachesFirst(from, target string) bool {
	for _, r := range t.chains[from].rules {
		if r.target == target || r.verdict == "drop" {
			return r.target == target
		}
	}
	return false
}

// accept returns the commands that accept the traffic at the top of a chain.
func (t *table) accept(chain string, traffic Traffic, port string) (commands []string) {
	if t.program == "" {
		// No double quotes: a log line would escape them, and nft needs none here.
		for _, match := range map[Traffic][]string{
			Egress:  {`iifname pd*`, `oifname pd*`},
			DNS:     {fmt.Sprintf(`iifname pd* udp dport %s`, port), fmt.Sprintf(`iifname pd* tcp dport %s`, port)},
			Proxied: {`iifname pd* tcp dport ` + port},
			Replies: {`iifname pd* ct state established,related`},
		}[traffic] {
			commands = append(commands, fmt.Sprintf("nft 'insert rule %s %s %s %s accept'", t.family, t.name, chain, match))
		}
		return commands
	}
	program := t.program
	if t.name != "filter" {
		program += " -t " + t.name
	}
	for _, match := range map[Traffic][]string{
		Egress:  {"-i pd+", "-o pd+"},
		DNS:     {fmt.Sprintf("-i pd+ -p udp --dport %s", port), fmt.Sprintf("-i pd+ -p tcp --dport %s", port)},
		Proxied: {"-i pd+ -p tcp --dport " + port},
		Replies: {"-i pd+ -m conntrack --ctstate ESTABLISHED,RELATED"},
	}[traffic] {
		commands = append(commands, fmt.Sprintf("%s -I %s %s -j ACCEPT", program, chain, match))
	}
	return commands
}
