package guest

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
	"github.com/paddock-dev/paddock/internal/sandboxes/guest/leaderless"
)

// defaultPath is used if the sandbox sets no PATH.
const defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// launchSpec describes a process to start.
type launchSpec struct {
	config       *envdpb.ProcessConfig
	user         account
	pty          *envdpb.PTY
	tag          *string
	stdin        bool
	retainOutput bool // retain recent output for clients that connect later
	detached     bool // it will have no client, so its recent output and its status are kept for watchers
	reattachable bool // its client may leave and return
	e2b          bool // the caller is a client of E2B's API, and expects what envd does

	containerMain bool // it is the main process of the sandbox's container
	shielded      bool // see containerlink.Spec
}

// isStart reports whether l is tagged as the sandbox's start command.
func (l launchSpec) isStart() bool { return l.tag != nil && *l.tag == StartTag }

// program is a launchSpec with its executable, environment and directory resolved.
type program struct {
	path       string   // absolute, or relative to cwd
	searchDirs []string // directories of PATH that were not searched yet
	argv       []string
	env        []string
	cwd        string
	defaultDir bool // the caller did not choose cwd
	leaderless bool // it does not lead its session
	shielded   bool
	session    int // set by fork
}

func (g *Guest) prepare(l launchSpec) (program, error) {
	v := g.settings.current()
	env, err := environment(v, l, g.hostname(), g.container.Load())
	if err != nil {
		return program{}, err
	}
	cwd, err := g.workdir(v, l)
	if err != nil {
		return program{}, err
	}
	name := l.config.GetCmd()
	if strings.ContainsRune(name+strings.Join(l.config.GetArgs(), ""), 0) {
		return program{}, badInput("an argument contains a NUL byte")
	}
	p := program{argv: append([]string{name}, l.config.GetArgs()...), cwd: cwd, defaultDir: l.config.GetCwd() == "", searchDirs: []string{""}}
	p.leaderless, p.shielded = l.e2b && l.pty == nil, l.shielded
	if !strings.Contains(name, "/") {
		p.searchDirs = filepath.SplitList(env["PATH"])
	}
	if err := p.lookUp(); err != nil {
		return program{}, err
	}
	for _, key := range slices.Sorted(maps.Keys(env)) {
		p.env = append(p.env, key+"="+env[key])
	}
	return p, nil
}

// maxEnvs bounds a request's variables, whose copies cost many times their size.
const maxEnvs = 10_000

// environment merges, in increasing precedence, the guest's own variables, the container defaults, the
// image's and the sandbox's variables, those of the sandbox's container if c is not nil, and the request's.
func environment(v values, l launchSpec, hostname string, c *container) (map[string]string, error) {
	if n := len(l.config.GetEnvs()); n > maxEnvs {
		return nil, badInput("envs has %d entries; the limit is %d", n, maxEnvs)
	}
	env := make(map[string]string, len(v.envs)+len(l.config.GetEnvs()))
	for _, kv := range v.base {
		if key, value, ok := strings.Cut(kv, "="); ok && key != "" {
			env[key] = value
		}
	}
	if env["PATH"] == "" {
		env["PATH"] = defaultPath
	}
	env["HOME"], env["USER"], env["LOGNAME"], env["HOSTNAME"] = l.user.home, l.user.name, l.user.name, hostname
	if l.pty != nil {
		env["TERM"] = "xterm"
	}
	if l.e2b {
		maps.Copy(env, v.identity)
		if env["SHELL"] == "" {
			env["SHELL"] = e2bShell()
		}
	}
	maps.Copy(env, v.envs)
	c.adjustEnv(env, v.envs)
	addUserPath(env, l.user)
	for key, value := range l.config.GetEnvs() {
		if err := checkEnv(key, value); err != nil {
			return nil, err
		}
		env[key] = value
	}
	return env, nil
}

// e2bShell returns the shell that E2B gives every user, unless the image lacks it.
func e2bShell() string {
	if _, err := os.Stat("/bin/bash"); err != nil {
		return "/bin/sh"
	}
	return "/bin/bash"
}

// workdir returns the directory that a process starts in. One that the caller
// chose must exist. The sandbox's working directory is created if it is missing.
// Without either, the start command runs in / and other commands in the home.
func (g *Guest) workdir(v values, l launchSpec) (string, error) {
	requested := l.config.GetCwd()
	if requested == "" && v.workdir == "" && l.isStart() {
		return "/", nil
	}
	path, err := resolve(requested, v.workdir, l.user)
	if err != nil {
		return "", err
	}
	switch info, err := os.Stat(path); {
	case err == nil && info.IsDir():
		return path, nil
	case requested == "" && v.workdir == "":
		return "/", nil // the image may lack the home directory
	case requested == "":
		return g.createWorkdir(path, v, l)
	case err == nil:
		return "", badInput("cwd '%s' is not a directory", path)
	case errors.Is(err, fs.ErrNotExist):
		return "", badInput("cwd '%s' does not exist", path)
	default:
		return "", fileError(path, err)
	}
}

// createWorkdir creates the sandbox's working directory, owned by the default user regardless of who runs
// the command. A failure is fatal only for the start command. Other commands run in /, so that the sandbox
// can still be repaired.
func (g *Guest) createWorkdir(path string, v values, l launchSpec) (string, error) {
	owner, err := g.users.find(v.user)
	if err == nil {
		err = makeDirs(path, owner)
	}
	switch {
	case err == nil:
		return path, nil
	case l.isStart():
		return "", badInput("cannot create the working directory '%s': %s", path, err.Error())
	}
	return "/", nil
}

// lookUp sets p.path to the next executable file in p.searchDirs, as a shell in p.cwd
// would find it.
func (p *program) lookUp() error {
	name := p.argv[0]
	if name == "" {
		return badInput("the command is empty")
	}
	searching, denied := !strings.Contains(name, "/"), ""
	for i, dir := range p.searchDirs {
		file := name
		if searching {
			file = filepath.Join(dir, name)
		}
		full := file
		if !filepath.IsAbs(file) {
			full = strings.TrimSuffix(p.cwd, "/") + "/" + file
		}
		switch info, err := os.Stat(full); {
		case err != nil || info.IsDir() && searching:
		case info.Mode().IsRegular() && info.Mode()&0o111 != 0:
			p.path, p.searchDirs = file, p.searchDirs[i+1:]
			return nil
		default:
			denied = filepath.Clean(full)
		}
	}
	if denied != "" {
		return apiErrorf(connect.CodePermissionDenied, fault.InvalidInput, "'%s' is not an executable file", denied)
	}
	return apiErrorf(connect.CodeNotFound, fault.CommandNotFound, "command not found: '%s'", name)
}

// forkExec starts p. If the user is denied access, it does what container
// runtimes do: it enters the default directory before it drops privileges, and
// it tries the rest of PATH.
func (p *program) forkExec(attr syscall.ProcAttr) (int, error) {
	for {
		pid, err := p.forkOnce(&attr)
		if errors.Is(err, syscall.EACCES) && p.defaultDir {
			pid, err = p.forkInside(attr)
		}
		if !errors.Is(err, syscall.EACCES) || p.lookUp() != nil {
			return pid, err
		}
	}
}

// chdirMu guards the guest's own working directory. Nothing else depends on it:
// the guest uses absolute paths.
var chdirMu sync.Mutex

// forkInside lets the child inherit its directory from the guest.
func (p *program) forkInside(attr syscall.ProcAttr) (int, error) {
	chdirMu.Lock()
	defer chdirMu.Unlock()
	before, err := syscall.Getwd()
	if err != nil {
		return 0, err
	}
	if err := syscall.Chdir(attr.Dir); err != nil {
		return 0, err
	}
	defer func() { _ = syscall.Chdir(before) }() // a failure is harmless
	attr.Dir = ""
	return p.forkOnce(&attr)
}

func (p *program) forkOnce(attr *syscall.ProcAttr) (pid int, err error) {
	if p.leaderless {
		pid, p.session, err = leaderless.ForkExec(p.path, p.argv, attr)
		// Only the guest itself may fork past gVisor's limits, so that a command can start to clean up.
		if !errors.Is(err, syscall.EAGAIN) {
			return pid, err
		}
	}
	p.session, err = syscall.ForkExec(p.path, p.argv, attr)
	return p.session, err
}

// fork starts p as u with files as its first descriptors. The child is in a new session, so it can be
// signaled together with its descendants.
func (p *program) fork(u account, files []uintptr, terminal bool) (family, error) {
	attr := syscall.ProcAttr{Dir: p.cwd, Env: p.env, Files: files, Sys: &syscall.SysProcAttr{Setsid: true, Setctty: terminal, Ctty: 0}}
	if !u.isGuest() || guestUID == 0 && len(u.groups) > 1 {
		attr.Sys.Credential = &syscall.Credential{Uid: u.uid, Gid: u.gid, Groups: u.groups}
	}
	if p.shielded {
		attr.Sys.Pdeathsig = syscall.SIGURG // the mark for our gVisor, which is harmless elsewhere
	}
	pid, err := p.forkExec(attr)
	if err != nil {
		return family{}, p.forkError(u, err)
	}
	return family{pid: pid, session: p.session}, nil
}

func (p *program) forkError(u account, err error) error {
	switch {
	case errors.Is(err, syscall.ENOENT):
		// The file was just found, so its interpreter or loader must be missing.
		return apiErrorf(connect.CodeNotFound, fault.CommandNotFound, "command not found: the interpreter of '%s' does not exist", p.path)
	case errors.Is(err, syscall.ENOEXEC):
		return badInput("'%s' is not in an executable format for this architecture", p.path)
	case errors.Is(err, syscall.E2BIG):
		return p.tooLong()
	case errors.Is(err, syscall.EACCES), errors.Is(err, syscall.EPERM):
		return apiErrorf(connect.CodePermissionDenied, fault.InvalidInput, "user '%s' may not run '%s' in '%s'", u.name, p.path, p.cwd)
	case errors.Is(err, syscall.EAGAIN), errors.Is(err, syscall.ENOMEM):
		return apiErrorf(connect.CodeResourceExhausted, fault.RuntimeFailed, "the sandbox lacks the resources to start another process: %s", err.Error())
	}
	return apiErrorf(connect.CodeInternal, fault.RuntimeFailed, "start '%s': %s", p.path, err.Error())
}

// maxArgumentBytes is Linux's limit on one argument, or on one variable with its name. It includes the final NUL.
const maxArgumentBytes = 128 << 10

// tooLong explains which limit of the kernel p has exceeded.
func (p *program) tooLong() error {
	const limit = "is too long: it has %d bytes, and Linux allows less than 128 KiB (%d bytes) for each; put the text in a file, or send it as standard input"
	total := 0
	for i, argument := range p.argv {
		if len(argument) >= maxArgumentBytes {
			return badInput("argument %d of the command "+limit, i, len(argument), maxArgumentBytes)
		}
		total += len(argument)
	}
	for _, variable := range p.env {
		if len(variable) >= maxArgumentBytes {
			name, _, _ := strings.Cut(variable, "=")
			return badInput("the variable '%.80s' "+limit, name, len(variable), maxArgumentBytes)
		}
		total += len(variable)
	}
	return badInput("the arguments and the environment are too long: together they have %d bytes, and Linux usually allows 2 MiB, of which each also takes 9 bytes", total)
}
