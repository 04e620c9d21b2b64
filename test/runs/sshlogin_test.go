package runs

import (
	"os"
	"path/filepath"
	"strings"
)

// feed gives a program its input, and returns its output.
func (r sshRig) feed(input, program string, args ...string) string {
	r.t.Helper()
	cmd := r.command(program, args...)
	cmd.Stdin = strings.NewReader(input)
	result := r.Exec(cmd)
	if result.Code != 0 || result.Stderr != "" {
		r.t.Fatalf("%s %q: %+v", program, args, result)
	}
	return result.Stdout
}

func (r sshRig) put(file, text string) {
	r.t.Helper()
	r.feed(text+"\n", "ssh", r.host, "cat >"+file)
}

// sshStartupFiles uses bash as dev, whose home is /tmp, and BusyBox's shell as root.
func sshStartupFiles(r sshRig) {
	const image = "/it's a [tool]:/bin"
	r = r.newSandbox("--env", "PATH="+image, "--env", "SHLVL=1", "--env", "COLOR=green")
	t, dev := r.t, "dev@"+r.host
	login := func(host, words, want string) {
		t.Helper()
		for _, mode := range []string{"-tt", "-T"} {
			wantContains(t, r.feed(`echo "<`+words+`>"; exit`+"\n", "ssh", mode, host), "<"+want+">")
		}
	}
	r.put("/etc/profile", `export PATH=/bin::/games READ=system; for f in /etc/profile.d/*.sh; do [ ! -r $f ] || . $f; done`)
	r.put("/tmp/.bashrc", "READ=$READ,bashrc")
	wantEqual(t, "a command", r.must("ssh", dev, `echo "$READ $PATH ${SSH_TTY-none} $SSH_CLIENT"`), ",bashrc "+image+" none 127.0.0.1 0 22\n")
	r.must("ssh", "-tt", dev, `[ "$SSH_TTY" = $(tty) ]`)
	login(dev, "$READ", "system,bashrc")

	for host, home := range map[string]string{dev: "/tmp", r.host: "/root"} {
		r.put(home+"/.profile", "READ=$READ,profile PATH=/mine:$PATH")
		login(host, "$READ $PATH$ENV$BASH_ENV", "system,profile /mine:"+image+":/games")
	}
	r.put("/tmp/.bash_profile", "READ=$READ,bash_profile; my-function() { echo defined; }")
	login(dev, "$READ $0 $(my-function) $(shopt -p login_shell) $(shopt -po posix)", "system,bash_profile -bash defined shopt -s login_shell set +o posix")
	wantContains(t, r.feed("echo $HISTFILE; exit\n", "ssh", "-tt", dev), "/tmp/.bash_history")

	r.must("ssh", r.host, "mkdir /etc/profile.d /tmp/.ssh")
	r.put("/etc/profile.d/go.sh", "PATH=/go:$PATH")
	login(dev, "$PATH", "/go:"+image+":/games")
	wantEqual(t, "an editor's login shell", r.must("ssh", dev, `bash -lc 'echo "$PATH"'`), "/go:"+image+":/games\n")
	wantEqual(t, "a login shell without SSH", r.Must("sandbox", "exec", r.id, "--user", "dev", "--", "bash", "-lc", "echo $PATH"), "/go:/bin::/games\n")

	r.put("/etc/environment", "#A=0\nCOLOR=red\nexport A=\"a $b\"\r\nbad line\nB=b # comment\nPATH=/snap:/bin")
	r.put("/tmp/.ssh/rc", "echo $USER >~/from-rc")
	wantEqual(t, "variables", r.must("ssh", dev, `echo "$COLOR $A $B $PATH $(cat from-rc)"`), "green a $b b "+image+":/snap dev\n")
}

// sshEditorInRun installs a server as Zed does: it creates a directory in the home, and uploads to a relative path.
func sshEditorInRun(r sshRig) {
	t := r.t
	r = r.at(r.Detach("say ready", "--keep-open", "--setup", `printf '%s\n' "PATH=/from-setup:$PATH" JAVA_HOME=setup COLOR=setup >>"$PADDOCK_ENV"`))
	r.Must("run", "wait", "--idle", r.id)
	r.config = filepath.Join(t.TempDir(), "config")
	r.Check(os.WriteFile(r.config, []byte(r.Must("sandbox", "ssh-config", "--home")), 0o600))
	server := filepath.Join(t.TempDir(), "server")
	r.Check(os.WriteFile(server, []byte("#!/bin/sh\necho $PWD\n"), 0o755))

	r.must("ssh", r.host, "cd; mkdir .editor")
	r.feed("put -p "+server+" .editor/one\n", "sftp", "-b", "-", r.host)
	r.must("scp", "-p", server, r.host+":~/.editor/two")
	wantEqual(t, "servers", r.must("ssh", r.host, ".editor/one; ~/.editor/two"), "/workspace/home\n/workspace/home\n")
	wantEqual(t, "root's home", r.Must("sandbox", "ssh", "--home", "root@"+r.id, "--", "pwd"), "/root\n")

	r.feed(`PATH=/bin:/usr/bin:/from-profile JAVA_HOME=profile`, "ssh", "root@"+r.host, "cat >/etc/profile")
	wantContains(t, r.feed(`echo "<$PATH>"; exit`+"\n", "ssh", "-tt", r.host), "</from-setup:", ":/from-profile>")
	wantContains(t, r.must("ssh", r.host, `sh -lc 'echo "<$PATH>"'`), "</from-setup:")
	wantContains(t, r.feed(`echo "<$JAVA_HOME $COLOR>"; exit`+"\n", "ssh", "-tt", "-o", "SetEnv=COLOR=client", r.host), "<setup client>")
	r.Must("run", "end", r.id)
	r.WaitDone(r.id)
}
