package sudo

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/internal/platform/passwd"
)

// options holds the sudo options that have an effect here.
type options struct {
	user, group, dir               string
	keepEnv, setHome, shell, login bool
	keepUser                       bool // Paddock's own: the command has the caller's identity, and root's power over files and processes
	query                          bool // such as -l, which only asks for permission
}

// shortOption returns the letter of a long option, or "".
func shortOption(name string) string {
	return map[string]string{
		"user": "u", "group": "g", "chdir": "D", "prompt": "p", "preserve-env": "E", "set-home": "H", "shell": "s", "login": "i",
		"non-interactive": "n", "stdin": "S", "askpass": "A", "validate": "v", "list": "l", "version": "V", "reset-timestamp": "k", "remove-timestamp": "K",
		"keep-user": "=",
	}[name]
}

// parse returns the options at the start of args, and the arguments after them.
func parse(args []string) (o options, rest []string, _ error) {
	var ignored bool
	values := map[byte]*string{'u': &o.user, 'g': &o.group, 'D': &o.dir, 'p': new(string)}
	switches := map[byte]*bool{
		'E': &o.keepEnv, 'H': &o.setHome, 's': &o.shell, 'i': &o.login, 'v': &o.query, 'l': &o.query, 'V': &o.query,
		'n': &ignored, 'S': &ignored, 'A': &ignored, 'k': &ignored, 'K': &ignored, '=': &o.keepUser,
	}
	for len(args) > 0 {
		arg := args[0]
		if !strings.HasPrefix(arg, "-") {
			if name, _, assigns := strings.Cut(arg, "="); !assigns || strings.Contains(name, "/") {
				break
			}
			rest, args = append(rest, arg), args[1:] // options may follow a variable
			continue
		}
		if args = args[1:]; arg == "--" {
			break
		}
		letters := arg[1:]
		if long, ok := strings.CutPrefix(letters, "-"); ok {
			name, value, _ := strings.Cut(long, "=")
			if letters = cmp.Or(shortOption(name), "?"); values[letters[0]] != nil {
				letters += value
			} else if value != "" && letters == "E" { // the listed variables are kept anyway
				continue
			}
		}
		for letters != "" {
			switch value, on := values[letters[0]], switches[letters[0]]; {
			case on != nil:
				*on, letters = true, letters[1:]
			case value != nil && len(letters) > 1:
				*value, letters = letters[1:], ""
			case value != nil && len(args) > 0:
				*value, letters, args = args[0], "", args[1:]
			default:
				return o, nil, fmt.Errorf("option %s is unsupported or lacks its value", arg)
			}
		}
	}
	return o, append(rest, args...), nil
}

// newRequest describes a command, which may start with variables. It changes this process's environment.
func newRequest(o options, command []string) (request, error) {
	open := func(name string) func() (io.ReadCloser, error) {
		return func() (io.ReadCloser, error) { return os.Open(name) }
	}
	accounts := passwd.Files{Passwd: open("/etc/passwd"), Group: open("/etc/group")}
	if o.keepUser {
		o.user = strconv.Itoa(os.Getuid())
	}
	account, err := accounts.Find(strings.TrimSuffix(strings.TrimPrefix(cmp.Or(o.user, "root"), "#")+":"+strings.TrimPrefix(o.group, "#"), ":"))
	if err != nil {
		return request{}, err
	}
	dir, err := os.Getwd()
	err = errors.Join(err, os.Setenv("SUDO_USER", os.Getenv("USER")), os.Setenv("SUDO_UID", strconv.Itoa(os.Getuid())), os.Setenv("SUDO_GID", strconv.Itoa(os.Getgid())),
		os.Setenv("USER", account.Name), os.Setenv("LOGNAME", account.Name), os.Setenv("PATH", os.Getenv("PATH")+":/usr/local/sbin:/usr/sbin:/sbin"))
	if !o.keepEnv || o.setHome || o.login {
		err = errors.Join(err, os.Setenv("HOME", account.Home))
	}
	for ; len(command) > 0; command = command[1:] {
		name, value, assigns := strings.Cut(command[0], "=")
		if !assigns || strings.Contains(name, "/") {
			break
		}
		err = errors.Join(err, os.Setenv(name, value))
	}
	argv := []string{"/bin/sh"} // it looks the command up as the new user
	if o.login {
		argv, dir = append(argv, "-l"), account.Home
	}
	if len(command) == 0 {
		command = []string{cmp.Or(os.Getenv("SHELL"), "/bin/sh")}
	}
	// The new user may have no access to the current directory.
	argv = append(argv, "-c", `cd "$1" 2>/dev/null || cd /; [ -z "$2" ] || cd "$2" || exit; shift 2; exec "$@"`, "sudo", dir, o.dir)
	r := request{Argv: append(argv, command...), Env: os.Environ(), User: syscall.Credential{Uid: account.UID, Gid: account.GID, Groups: account.Groups}}
	if o.keepUser {
		r.User.Gid = uint32(os.Getgid()) // an id is not negative
		r.Capabilities = []uintptr{unix.CAP_CHOWN, unix.CAP_DAC_OVERRIDE, unix.CAP_FOWNER, unix.CAP_FSETID, unix.CAP_KILL, unix.CAP_SETGID, unix.CAP_SETUID, unix.CAP_NET_BIND_SERVICE}
	}
	return r, err
}

// runClient has the supervisor run a command on this process's standard streams.
func runClient(socket string, args []string) (status int, _ error) {
	o, command, err := parse(args)
	if err != nil || o.query || len(command) == 0 && !o.shell && !o.login {
		return 0, err
	}
	r, err := newRequest(o, command)
	if err != nil {
		return 0, err
	}
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: socket})
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	one := make([]byte, 1)
	if _, _, err := conn.WriteMsgUnix(one, unix.UnixRights(0, 1, 2), nil); err != nil {
		return 0, err
	}
	if err := json.NewEncoder(conn).Encode(r); err != nil {
		return 0, err
	}
	_, err = io.ReadFull(conn, one)
	return int(one[0]), err
}
