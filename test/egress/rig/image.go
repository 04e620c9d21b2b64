package rig

import (
	"os"
	"os/exec"
	"regexp"
	"strings"

	"github.com/paddock-dev/paddock/test/service"
)

// Files returns additions for [service.GitImage]: this machine's curl, git's transport for HTTPS, and a
// system bundle with CAFile.
func (in *Internet) Files() []service.File {
	in.tb.Helper()
	curl, err := exec.LookPath("curl")
	in.check(err)
	needed, err := exec.CommandContext(in.tb.Context(), "ldd", curl).Output()
	in.check(err)
	core, err := exec.CommandContext(in.tb.Context(), "git", "--exec-path").Output()
	in.check(err)
	files := []service.File{{Name: strings.TrimSpace(string(core))[1:] + "/git-remote-https", Link: "git-remote-http"}}
	add := func(to, from string) {
		body, err := os.ReadFile(from)
		in.check(err)
		files = append(files, service.File{Name: to[1:], Body: string(body), Mode: 0o755})
	}
	add("/usr/bin/curl", curl)
	add("/etc/ssl/certs/ca-certificates.crt", in.CAFile)
	library := regexp.MustCompile(`/\S+/libcurl\S+`).FindString(string(needed)) // git needs the same others
	add(library, library)
	return files
}
