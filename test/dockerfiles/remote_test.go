package dockerfiles

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/dockerfiles/rig"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

const mirror = "http://" + service.OutsideAddress

func network(t *testing.T, r *rig.Rig) {
	dir := context(t, "FROM "+r.Registry+"/busybox\nENV URL="+mirror+`/apt/Packages
ADD $URL /added/
RUN --network=none --mount=source=Dockerfile,target=/mounted test -s /mounted && ! busybox wget -q $URL
RUN busybox wget -q $URL && busybox cmp Packages added/Packages
CMD sleep 86400
`)
	r.Build("network", dir)
	for _, flag := range []string{"--build-internet-access=false", "--build-deny-out=" + service.OutsideAddress} {
		if got := r.Try("tpl", "build", flag, dir); got.Code == 0 || !strings.Contains(got.Stderr, "line 3: download "+mirror+"/apt/Packages: the build's network policy does not allow") {
			t.Errorf("%s: %+v", flag, got)
		}
	}
	local := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("ADD reached a private address") }))
	defer local.Close()
	for _, url := range []string{local.URL, mirror + "/redirect?to=" + local.URL} {
		if got := r.Try("tpl", "build", context(t, "FROM scratch\nADD "+url+" /f\n")); got.Code == 0 || !strings.Contains(got.Stderr, "is not a public address") {
			t.Errorf("%s: %+v", url, got)
		}
	}
}

// gitImage adds what `git submodule` needs to the usual image.
func gitImage(t *testing.T, r *rig.Rig) string {
	basename, err := exec.LookPath("basename")
	check(t, err)
	core := service.Git(t, ".", "--exec-path")
	var files []service.File
	for _, name := range []string{basename, core + "/git-submodule", core + "/git-sh-setup", core + "/git-sh-i18n"} {
		body, err := os.ReadFile(name)
		check(t, err)
		files = append(files, service.File{Name: name[1:], Body: string(body), Mode: 0o755})
	}
	return service.GitImage(t, r.Registry, files...)
}

// TestRepositories is long because each clone needs a sandbox.
func TestRepositories(t *testing.T) {
	tier.Long(t)
	r := rig.New(t, cluster.Options{})
	commit := func(repository, file, text string) string {
		dir := filepath.Join(r.Mirror, "git", repository)
		check(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, file)), 0o755))
		check(t, os.WriteFile(filepath.Join(dir, file), []byte(text), 0o700))
		service.Git(t, dir, "init", "--quiet", "--initial-branch=main")
		service.Git(t, dir, "add", ".")
		service.Git(t, dir, "commit", "--quiet", "-m", text)
		return service.Git(t, dir, "rev-parse", "HEAD")
	}
	commit("lib.git", "f", "lib")
	app, first := filepath.Join(r.Mirror, "git", "app.git"), commit("app.git", "docs/f", "first")
	service.Git(t, app, "tag", "-m", "v1", "v1")
	service.Git(t, app, "-c", "protocol.file.allow=always", "submodule", "add", "../lib.git", "lib")
	commit("app.git", "docs/f", "second")

	token := filepath.Join(t.TempDir(), "token")
	check(t, os.WriteFile(token, []byte(rig.GitToken+"\n"), 0o600))
	secret := "--secret=id=GIT_AUTH_TOKEN,src=" + token
	from := "FROM " + gitImage(t, r) + "\nARG URL=" + mirror + "/git/app.git\n"
	dir := context(t, from+`ADD $URL /head
ADD --keep-git-dir --checksum=`+first[:7]+` $URL#v1 /tag
ADD $URL#`+first+`:docs /docs
RUN echo got $(cat /head/docs/f /head/lib/f /docs/f) $(git -C /tag describe --dirty) $(find /head /docs -name .git) $(find /docs/f -perm 755) \
  && test ! -e /.paddock-clone
CMD sleep 86400
`)
	if log := r.Build("git", dir, secret); !strings.Contains(log, "got secondlibfirst v1 /docs/f\n") {
		t.Errorf("the first build:\n%s", log)
	}
	if log := r.Build("git", dir, secret); strings.Count(log, "  cached\n") != 2 {
		t.Errorf("want the commit and the RUN cached:\n%s", log)
	}
	commit("app.git", "docs/f", "third")
	if log := r.Build("git", dir, secret); !strings.Contains(log, "got thirdlibfirst") {
		t.Errorf("after a new commit:\n%s", log)
	}
	for steps, want := range map[string]string{
		"ADD --checksum=" + first + " $URL /x": "but the checksum is " + first,
		"ADD $URL#typo /x":                     "couldn't find remote ref typo",
		"ADD $URL#main:typo /x":                `"typo" is not in the repository`,
	} {
		if got := r.Try("tpl", "build", secret, context(t, from+steps)); got.Code == 0 || !strings.Contains(got.Stderr, want) || !strings.Contains(got.Stderr, "line 3: ") {
			t.Errorf("%s: %+v", steps, got)
		}
	}
}
