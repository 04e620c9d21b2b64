package sshserver

import (
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"strings"

	"golang.org/x/sys/unix"
)

// restorePath puts the PATH that the session began with before the directories that /etc/profile has set.
//
//go:embed path.sh
var restorePath string

const (
	// profileHook comes first in its directory, so that the other files there extend the restored PATH.
	profileHook = "/etc/profile.d/00-paddock-ssh.sh"
	// startupFile is where a shell finds the script of [startupScript].
	startupFile = "/proc/self/fd/3"
)

// InstallProfileHook makes PATH survive in the login shells that a session starts later, as editors and tmux do.
// It needs root and a writable /etc/profile.d.
func InstallProfileHook() error {
	f, err := os.OpenFile(profileHook, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(restorePath)
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(err, os.Remove(profileHook))
	}
	return nil
}

// logIn makes cmd a login shell. bash and sh read their profiles through a script, which restores PATH between
// the system's and the user's, also without the hook. The caller closes cmd.ExtraFiles.
func logIn(cmd *exec.Cmd, env environment, interactive bool) error {
	name := path.Base(cmd.Path)
	variable := "ENV" // names the file that the shell reads at its start
	switch {
	case name == "bash" && interactive:
		cmd.Args = []string{"-bash", "--posix"} // the only mode in which a login shell takes another startup file
	case name == "bash":
		cmd.Args, variable = []string{"-bash", "--noprofile"}, "BASH_ENV"
	case name != "sh" && name != "dash" && name != "ash":
		cmd.Args = []string{"-" + name}
		return nil
	case !interactive:
		cmd.Args = []string{name, "-c", ". " + startupFile + "; exec " + quote(cmd.Path)}
	}
	fd, err := unix.MemfdCreate("login", unix.MFD_CLOEXEC)
	if err != nil {
		return err
	}
	script := os.NewFile(uintptr(fd), "login")
	cmd.ExtraFiles = []*os.File{script}
	reset := "unset " + variable
	if old, ok := env[variable]; ok {
		reset = variable + "=" + quote(old)
	}
	env[variable] = startupFile
	_, err = script.WriteString("exec 3<&-; " + reset + "\n" + startupScript(name == "bash", interactive))
	return err
}

// startupScript reads the files that a login shell reads.
func startupScript(bash, interactive bool) string {
	const (
		leavePOSIX = `set +o posix; shopt -u inherit_errexit 2>/dev/null
[ "${HISTFILE-}" != ~/.sh_history ] || HISTFILE=~/.bash_history
`
		// With `command`, sh continues after a syntax error.
		shFiles = `[ ! -r /etc/profile ] || command . /etc/profile
%s[ ! -r ~/.profile ] || command . ~/.profile
`
		// Many images have a .bashrc, but no profile that reads it.
		bashFiles = `[ ! -r /etc/profile ] || . /etc/profile
%sif [ -r ~/.bash_profile ]; then . ~/.bash_profile
elif [ -r ~/.bash_login ]; then . ~/.bash_login
elif [ -r ~/.profile ]; then . ~/.profile
elif [ -r ~/.bashrc ]; then . ~/.bashrc
fi
`
		// A shell expands the variable's value.
		namedFile = `eval "[ ! -r \"${%[1]s-}\" ] || . \"${%[1]s-}\""` + "\n"
	)
	switch {
	case bash && interactive:
		return leavePOSIX + fmt.Sprintf(bashFiles, restorePath)
	case bash:
		return fmt.Sprintf(bashFiles, restorePath) + fmt.Sprintf(namedFile, "BASH_ENV")
	case interactive:
		return fmt.Sprintf(shFiles, restorePath) + fmt.Sprintf(namedFile, "ENV")
	}
	return fmt.Sprintf(shFiles, restorePath)
}

func quote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
