package rig

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/cgi"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

// GitToken is the password of the repositories.
const GitToken = "token-of-the-mirror"

// serveMirrors serves the Debian package greeter at /apt, the npm package shout at /npm, and
// redirects at /redirect?to=URL. It returns its directory, where tests can add repositories below git.
func serveMirrors(tb cluster.TB) string {
	dir := tb.TempDir()
	write := func(name, text string, mode os.FileMode) {
		check(tb, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		check(tb, os.WriteFile(filepath.Join(dir, name), []byte(text), mode))
	}
	pack := func(command ...string) {
		cmd := exec.CommandContext(tb.Context(), command[0], command[1:]...)
		cmd.Dir = dir
		run(tb, cmd)
	}
	const control = "Package: greeter\nVersion: 1.0\nArchitecture: all\nMaintainer: Nobody <nobody@example.invalid>\nDescription: greets\n"
	write("deb/DEBIAN/control", control, 0o644)
	write("deb/DEBIAN/postinst", "#!/bin/sh -e\nupdate-alternatives --install /usr/bin/greet greet /usr/bin/greeter 1\nchmod 2755 /usr/bin/greeter\n", 0o755)
	write("deb/usr/bin/greeter", "#!/bin/sh\necho \"hello, $(id -un) in $PWD\"\n", 0o755)
	pack("dpkg-deb", "-Zgzip", "--build", "deb", "greeter.deb")
	deb, err := os.ReadFile(filepath.Join(dir, "greeter.deb"))
	check(tb, err)
	write("apt/greeter.deb", string(deb), 0o644)
	write("apt/Packages", fmt.Sprintf("%sFilename: greeter.deb\nSize: %d\nSHA256: %x\n", control, len(deb), sha256.Sum256(deb)), 0o644)

	const manifest = `"name": "shout", "version": "1.0.0", "bin": {"shout": "shout.js"}`
	write("package/package.json", "{"+manifest+"}", 0o644)
	write("package/shout.js", "#!/usr/bin/env node\nconsole.log(require('fs').readFileSync(process.argv[2], 'utf8').toUpperCase())\n", 0o755)
	write("npm/shout", `{"name": "shout", "dist-tags": {"latest": "1.0.0"}, "versions": {"1.0.0": {`+manifest+
		`, "dist": {"tarball": "http://`+service.OutsideAddress+`/npm/shout.tgz"}}}}`, 0o644)
	pack("tar", "-czf", "npm/shout.tgz", "package")

	git, err := service.Program("git")
	check(tb, err)
	backend := &cgi.Handler{Path: git, Args: []string{"http-backend"}, Env: []string{"GIT_PROJECT_ROOT=" + dir, "GIT_HTTP_EXPORT_ALL=1"}}
	mux := http.NewServeMux()
	mux.Handle("/", http.FileServer(http.Dir(dir)))
	mux.HandleFunc("/redirect", func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, r.FormValue("to"), http.StatusFound) })
	mux.HandleFunc("/git/", func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != GitToken {
			w.Header().Set("WWW-Authenticate", `Basic realm="git"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		backend.ServeHTTP(w, r)
	})
	service.ServeOutside(tb, mux)
	return dir
}
