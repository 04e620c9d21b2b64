package dockerapi

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
)

const (
	maxRefusedOptions = 50   // that one refusal names
	maxRefusals       = 1000 // that a server remembers
)

// refusal is the error for a feature of Docker that Paddock lacks.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

func refuse(feature, instead string) error {
	return refusal{invalid("paddock docker does not support %s: %s", feature, instead)}
}

// unsupported is an option of a request that cannot be honored.
type unsupported struct {
	field   string // its name in Docker's API
	value   string // empty if no value can be honored
	instead string
	drop    func() // takes it out of the request; nil if it was not read
}

const useDocker = "leave it out, or use a real Docker engine"

// options has the flag of Docker's CLI for each field that may be refused, and what to use if no value of it is supported.
var options = []struct{ field, flag, instead string }{
	{"Binds", "--volume", ""},
	{"Volumes", "--volume", ""},
	{"Mounts", "--mount", useBind},
	{"VolumesFrom", "--volumes-from", useBind},
	{"VolumeDriver", "--volume-driver", useBind},
	{"Privileged", "--privileged", "add single capabilities with --cap-add"},
	{"Devices", "--device", "use --gpus for a GPU, and a real Docker engine for any other device"},
	{"DeviceCgroupRules", "--device-cgroup-rule", ""},
	{"DeviceRequests", "--gpus", ""},
	{"Domainname", "--domainname", "put the domain in --hostname"},
	{"ExtraHosts", "--add-host", ""},
	{"NetworkMode", "--network", ""},
	{"NetworkingConfig", "--network", useNetwork},
	{"Links", "--link", useNetwork},
	{"MacAddress", "--mac-address", useNetwork},
	{"PortBindings", "--publish", ""},
	{"PublishAllPorts", "--publish-all", "name each port with -p"},
	{"Runtime", "--runtime", "pass --driver to `paddock docker`"},
	{"StorageOpt", "--storage-opt", "pass --disk to `paddock docker`"},
	{"CpuShares", "--cpu-shares", "use --cpus"},
	{"CpusetCpus", "--cpuset-cpus", "use --cpus"},
	{"CpusetMems", "--cpuset-mems", "use --cpus"},
	{"MemoryReservation", "--memory-reservation", "use --memory, all of which is reserved"},
	{"MemorySwap", "--memory-swap", ""},
	{"MemorySwappiness", "--memory-swappiness", ""},
	{"OomKillDisable", "--oom-kill-disable", ""},
	{"OomScoreAdj", "--oom-score-adj", ""},
	{"BlkioWeight", "--blkio-weight", ""},
	{"Ulimits", "--ulimit", ""},
	{"GroupAdd", "--group-add", "use --user USER:GROUP, or add the user to the group in the image"},
	{"SecurityOpt", "--security-opt", ""},
	{"MaskedPaths", "--security-opt", ""},
	{"ReadonlyPaths", "--security-opt", ""},
	{"Sysctls", "--sysctl", ""},
	{"PidMode", "--pid", ""},
	{"IpcMode", "--ipc", "use --shm-size for more shared memory"},
	{"UTSMode", "--uts", ""},
	{"UsernsMode", "--userns", ""},
	{"CgroupnsMode", "--cgroupns", ""},
	{"CgroupParent", "--cgroup-parent", ""},
	{"Annotations", "--annotation", "use --label"},
	{"RestartPolicy", "--restart", "use `docker wait` and `docker start`"},
	{"LogConfig.Type", "--log-driver", ""},
	{"LogConfig.Config", "--log-opt", "leave it out, because the whole log is kept"},
	{"platform", "--platform", ""},
}

// describeOption returns the flag and the alternative of a field, or of the option that the field is a part of.
func describeOption(field string) (flag, instead string) {
	for _, o := range options {
		if strings.HasPrefix(strings.ToLower(field)+".", strings.ToLower(o.field)+".") {
			return o.flag, o.instead
		}
	}
	return "", ""
}

func unknownOption(field string) unsupported {
	_, instead := describeOption(field)
	return unsupported{field: fault.Clip(field, 100), instead: instead}
}

// name returns the name under which an option can be ignored.
func (u unsupported) name() string {
	if flag, _ := describeOption(u.field); flag != "" {
		return flag[2:]
	}
	return u.field
}

// String returns the option as Docker's CLI spells it, with its name in the API.
func (u unsupported) String() string {
	value := strings.TrimSuffix(" "+fault.Clip(u.value, 300), " ")
	if flag, _ := describeOption(u.field); flag != "" {
		return flag + value + " (" + u.field + ")"
	}
	return "the option " + u.field + value
}

// refuseOptions drops the options that the command line ignores, and returns one refusal of all others.
func (s *Server) refuseOptions(list []unsupported) error {
	var refused, names []string
	for _, u := range list {
		isNamed := func(name string) bool {
			name = strings.TrimLeft(name, "-")
			return strings.EqualFold(name, u.name()) || strings.EqualFold(name, u.field)
		}
		if slices.ContainsFunc(s.IgnoredOptions, isNamed) {
			if s.warnOnce("ignored " + u.String()); u.drop != nil {
				u.drop()
			}
			continue
		}
		if u.instead == "" {
			u.instead = useDocker
		}
		if len(refused) < maxRefusedOptions {
			refused, names = append(refused, u.String()+": "+u.instead), append(names, u.name())
		}
	}
	if len(refused) == 0 {
		return nil
	}
	slices.Sort(refused)
	slices.Sort(names)
	return refusal{invalid("paddock docker does not support %s. To go on without, run `paddock docker --ignore-option %s`",
		strings.Join(slices.Compact(refused), "; nor "), strings.Join(slices.Compact(names), ","))}
}

// warnOnce prints a warning unless it has been printed.
func (s *Server) warnOnce(warning string) {
	s.mu.Lock()
	news := !s.warned[warning] && len(s.warned) < maxRefusals
	if news {
		s.warned[warning] = true
	}
	s.mu.Unlock()
	if news {
		s.Warn(warning)
	}
}

// noteRefusal prints the error of a call if that is a refusal. A harness may grade a task that it could not set up as a
// wrong answer, so the refusal of something that was to be made or run is a failure.
func (s *Server) noteRefusal(r *http.Request, err error) {
	if _, refused := errors.AsType[refusal](err); !refused && !errors.Is(err, fault.Unsupported) {
		return
	}
	_, message := describe(err)
	call, _ := stripVersion(r.URL.Path) // the call has got this far
	makes := slices.ContainsFunc([]string{"/create", "/build", "/commit", "/load", "/exec", "/start", "/restart"}, func(end string) bool { return strings.HasSuffix(call, end) })
	if s.warnOnce(message); makes {
		s.mu.Lock()
		defer s.mu.Unlock()
		if !slices.ContainsFunc(s.failures, func(f Failure) bool { return f.Kind == Refused && f.Err.Error() == message }) && len(s.failures) < maxRefusals {
			s.failures = append(s.failures, Failure{Subject: fmt.Sprintf("%s %.100s", r.Method, call), Err: errors.New(message), Kind: Refused})
		}
	}
}
