package buildplan

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/instructions"
	"github.com/moby/buildkit/frontend/dockerfile/parser"
	"github.com/moby/buildkit/frontend/dockerfile/shell"
)

// maxPorts is how many ports of each protocol EXPOSE records. The others make no difference, because
// EXPOSE opens no port.
const maxPorts = 1024

// eval applies an instruction to s. It parses the node again because expansion works in place.
func (d *dockerfile) eval(s *State, node *parser.Node, from map[string]*Source) (Op, error) {
	parsed, err := instructions.ParseInstruction(node)
	if err != nil {
		return Op{}, err
	}
	lex := shell.NewLex(d.escape)
	switch c := parsed.(type) {
	case *instructions.ArgCommand:
		return Op{}, d.arg(s, c)
	case *instructions.CopyCommand:
		return copyOp(s, lex, c, from[c.From], nil)
	case *instructions.AddCommand:
		return d.addOp(s, lex, c)
	case *instructions.RunCommand:
		return d.run(s, lex, c, from)
	case *instructions.ExposeCommand:
		return Op{}, expose(s, lex, c.Ports)
	case instructions.SupportsSingleWordExpansion:
		if err := c.Expand(s.expander(lex)); err != nil {
			return Op{}, err
		}
	}
	return configure(s, parsed, strings.ToUpper(node.Value))
}

// configure applies an expanded instruction that changes the configuration.
func configure(s *State, parsed any, keyword string) (Op, error) {
	config := &s.Config
	switch c := parsed.(type) {
	case *instructions.EnvCommand:
		for _, v := range c.Env {
			if err := s.setEnv(v.Key, v.Value); err != nil {
				return Op{}, err
			}
		}
	case *instructions.WorkdirCommand:
		config.WorkingDir = s.absolute(c.Path)
		return Op{Mkdir: &Mkdir{Path: config.WorkingDir, User: config.User}}, nil
	case *instructions.UserCommand:
		config.User = c.User
	case *instructions.ShellCommand:
		config.Shell = c.Shell
	case *instructions.CmdCommand:
		config.Cmd, s.cmdSet = s.command(c.CmdLine, c.PrependShell), true
	case *instructions.EntrypointCommand:
		config.Entrypoint = s.command(c.CmdLine, c.PrependShell)
		if !s.cmdSet {
			config.Cmd = nil
		}
	case *instructions.HealthCheckCommand:
		config.Healthcheck = nil
		if h := c.Health; h.Test[0] != "NONE" {
			config.Healthcheck = &Healthcheck{
				Command:  s.command(h.Test[1:], h.Test[0] == "CMD-SHELL"),
				Interval: h.Interval, Timeout: h.Timeout, StartPeriod: h.StartPeriod, StartInterval: h.StartInterval, Retries: h.Retries,
			}
		}
	case *instructions.LabelCommand:
		if config.Labels == nil {
			config.Labels = map[string]string{}
		}
		for _, label := range c.Labels {
			if config.Labels[label.Key] = label.Value; label.Key == "devcontainer.metadata" { // every template keeps this one
				config.Devcontainer = label.Value
			}
		}
	case *instructions.MaintainerCommand:
	case *instructions.OnbuildCommand: // it is a step of the stages that start from this one
	case *instructions.StopSignalCommand:
		config.StopSignal = c.Signal
		return Op{Warnings: []string{keyword + " has no effect on a template, except under paddock docker"}}, nil
	case *instructions.VolumeCommand:
		return Op{Warnings: []string{keyword + " has no effect on a template"}}, nil
	default:
		return Op{}, unsupported("%s is not supported", keyword)
	}
	return Op{}, nil
}

func (d *dockerfile) arg(s *State, c *instructions.ArgCommand) error {
	for _, arg := range c.Args {
		value, ok := d.args[arg.Key]
		switch {
		case ok:
		case arg.Value != nil:
			var err error
			if value, err = s.expander(shell.NewLex(d.escape))(*arg.Value); err != nil {
				return err
			}
		default:
			if value, ok = d.global.variable(arg.Key); !ok {
				continue
			}
		}
		if err := s.setArg(arg.Key, value); err != nil {
			return err
		}
	}
	return nil
}

// command returns the arguments of an instruction in either form.
func (s *State) command(args []string, inShell bool) []string {
	if !inShell {
		return args
	}
	sh := s.Config.Shell
	if len(sh) == 0 {
		sh = []string{"/bin/sh", "-c"}
	}
	return append(slices.Clone(sh), strings.Join(args, " "))
}

// absolute resolves name against the working directory.
func (s *State) absolute(name string) string {
	if path.IsAbs(name) {
		return path.Clean(name)
	}
	return path.Join("/", s.Config.WorkingDir, name)
}

func expose(s *State, lex *shell.Lex, words []string) error {
	known, count := map[string]bool{}, map[string]int{}
	for _, port := range s.Config.ExposedPorts {
		known[port] = true
		count[path.Base(port)]++
	}
	for _, word := range words {
		specs, err := lexed(s, word, lex.ProcessWords)
		if err != nil {
			return err
		}
		for _, spec := range specs {
			first, last, protocol, err := portRange(spec)
			if err != nil {
				return err
			}
			for n := first; n <= last && count[protocol] < maxPorts; n++ {
				if port := strconv.Itoa(n) + "/" + protocol; !known[port] {
					s.Config.ExposedPorts, known[port] = append(s.Config.ExposedPorts, port), true
					count[protocol]++
				}
			}
		}
	}
	return nil
}

// portRange parses [HOST:]PORT[-PORT][/PROTOCOL]. As in Docker, the host's part is ignored.
func portRange(spec string) (first, last int, protocol string, err error) {
	ports, protocol, _ := strings.Cut(spec[strings.LastIndex(spec, ":")+1:], "/")
	protocol = cmp.Or(strings.ToLower(protocol), "tcp")
	low, high, isRange := strings.Cut(ports, "-")
	if !isRange {
		high = low
	}
	first, _ = strconv.Atoi(low)
	last, _ = strconv.Atoi(high)
	if first < 1 || last < first || last > 65535 || !slices.Contains([]string{"tcp", "udp", "sctp"}, protocol) {
		err = invalid("%q is not a port such as 80, 53/udp or 8000-8010", spec)
	}
	return first, last, protocol, err
}
