// Package dist tests the files of `make package` without installing them. `make test-package`
// runs it.
package dist

import (
	"debug/elf"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/tier"
)

const repository = "../../.."

// shell runs a script in dir and returns its standard output.
func shell(t *testing.T, dir, script string, env ...string) string {
	t.Helper()
	c := exec.Command("bash", "-eo", "pipefail", "-c", script)
	var stderr strings.Builder
	c.Dir, c.Env, c.Stderr = dir, append(os.Environ(), env...), &stderr
	out, err := c.Output()
	if err != nil {
		t.Fatalf("%s\n%v\n%s%s", script, err, out, stderr.String())
	}
	return strings.TrimSpace(string(out))
}

func needPackage(t *testing.T) {
	t.Helper()
	if os.Getenv("PADDOCK_DIST") == "" {
		t.Skip("package test: run make test-package")
	}
}

// unpack returns the directory of the tarball's files, outside the checkout, and its version.
func unpack(t *testing.T, arch string) (dir, version string) {
	t.Helper()
	needPackage(t)
	dir = shell(t, t.TempDir(), `tar -xf "$PADDOCK_DIST"/paddock-[0-9]*-linux-`+arch+`.tar.gz; echo "$PWD"/*`)
	return dir, strings.TrimPrefix(filepath.Base(dir), "paddock-")
}

func TestEveryFormatHoldsTheSamePrograms(t *testing.T) {
	dir, version := unpack(t, "amd64")
	shell(t, dir, `(cd "$PADDOCK_DIST" && sha256sum --check --quiet SHA256SUMS && [ $(wc -l <SHA256SUMS) = $(ls paddock* | wc -l) ])
		dpkg-deb --extract "$PADDOCK_DIST"/paddock_*_amd64.deb ../deb
		mkdir ../oci && tar -xf "$PADDOCK_DIST"/*-image-amd64.tar -C ../oci
		umoci raw unpack --image "../oci:$V" ../image
		for root in ../deb ../image; do
			diff -r --exclude=microvm --exclude=qemu bin $root/usr/lib/paddock
			cmp bin/paddock $root/usr/bin/paddock
			cmp THIRD_PARTY_NOTICES $root/usr/share/doc/paddock/THIRD_PARTY_NOTICES
		done
		for name in $(ls bin); do grep -qaF "../../libexec/paddock/$name" "$PADDOCK_DIST"/paddock-[0-9]*.x86_64.rpm; done # the links, in its header
		grep -q '^======== gvisor.dev/gvisor .*LICENSE' THIRD_PARTY_NOTICES
		chroot --userspec=65532:65532 ../image /bin/sh -ec 'paddock --version; /usr/sbin/nft --version; test -s /etc/ssl/certs/ca-certificates.crt'
		[[ $(tar -xOf "$PADDOCK_DIST/paddock-$V.tgz" paddock/Chart.yaml) = *"appVersion: $V"* ]]`, "V="+version)
	for _, command := range []string{"paddock --version", "paddock-guest --paddock-version", "paddock-vminit --paddock-version", "runsc --version"} {
		if got := shell(t, dir, "bin/"+command); !strings.Contains(got, version) {
			t.Errorf("%s printed %q, not %s", command, got, version)
		}
	}
}

func TestTheSBOMListsWhatIsShipped(t *testing.T) {
	needPackage(t)
	listed := "\n" + shell(t, ".", `jq -r '.packages[] | "\(.name) \(.versionInfo)"' "$PADDOCK_DIST"/*-linux-amd64.spdx.json`)
	for _, want := range []string{"gvisor.dev/gvisor v0.0.0-", "google.golang.org/grpc v", "stdlib go", "react ", "qemu-system-x86 1:", "linux-image-", "libc6 2."} {
		if !strings.Contains(listed, "\n"+want) {
			t.Errorf("the SBOM lacks %q", want)
		}
	}
	if strings.Count(listed, "\ngvisor.dev/gvisor v") != 3 {
		t.Error("the SBOM must list the pinned and both old gVisors")
	}
	if strings.Contains(listed, "\neslint ") {
		t.Error("the SBOM lists development tools")
	}
}

func TestMakeInstallFromACloneMatchesThePackage(t *testing.T) {
	dir, version := unpack(t, "amd64")
	root, err := filepath.Abs(repository)
	if err != nil {
		t.Fatal(err)
	}
	if version != shell(t, root, "scripts/version.sh") || shell(t, root, "git status --porcelain") != "" {
		t.Skip("the package was not built from a commit")
	}
	shell(t, dir, `git clone --quiet --depth=1 "file://$REPOSITORY" ../clone
		mkdir ../clone/.tools && ln -s "$REPOSITORY/.tools/web" ../clone/.tools/ # npm has no network here
		make -C ../clone install DESTDIR="$PWD/../installed"
		dpkg-deb --extract "$PADDOCK_DIST"/paddock_*_amd64.deb ../deb
		diff -r --no-dereference ../deb/usr ../installed/usr`, "REPOSITORY="+root)
}

func needArm64(t *testing.T) {
	t.Helper()
	if found, _ := filepath.Glob(os.Getenv("PADDOCK_DIST") + "/*-linux-arm64.tar.gz"); found == nil {
		t.Skip("run make package ARCH=arm64 first")
	}
}

func TestArm64IsCrossCompiled(t *testing.T) {
	needArm64(t)
	dir, _ := unpack(t, "arm64")
	for _, name := range []string{"paddock", "paddock-guest", "paddock-vminit", "runsc", "runsc-0.2", "runsc-0.6"} {
		f, err := elf.Open(filepath.Join(dir, "bin", name))
		if err != nil {
			t.Fatal(err)
		}
		if f.Close(); f.Machine != elf.EM_AARCH64 {
			t.Errorf("%s is for %s", name, f.Machine)
		}
	}
}

func TestVersionsSortByCommitTime(t *testing.T) {
	tier.Integration(t)
	scripts, err := filepath.Abs(repository + "/scripts")
	if err != nil {
		t.Fatal(err)
	}
	shell(t, t.TempDir(), `cp -r "$SCRIPTS" "$SCRIPTS/../go.mod" . && echo 1.2.3 >VERSION
		[ "$(scripts/version.sh)" = 1.2.3 ]
		git init --quiet && git add .
		previous=1.2.2-1
		for date in 2026-12-31T23:59:59Z 2027-01-01T00:00:01Z 2026-12-31T20:00:00-05:00; do
			GIT_COMMITTER_DATE=$date git -c user.name=t -c user.email=t@localhost commit --quiet --allow-empty -m m
			version=$(scripts/version.sh)
			dpkg --validate-version "$version"
			dpkg --compare-versions "$previous" lt "$version"
			previous=$version
		done
		dpkg --compare-versions "$version" lt 1.2.3-1
		git tag v1.2.3
		[ "$(scripts/version.sh)" = 1.2.3 ]
		echo >>VERSION
		[ "$(scripts/version.sh)" = "$version.modified" ]`, "SCRIPTS="+scripts, "VERSION=", "GIT_CONFIG_GLOBAL=/dev/null")
}

// `go install` refuses a module that has either directive.
func TestTheModuleCanBeInstalled(t *testing.T) {
	text, err := os.ReadFile(repository + "/go.mod")
	if err != nil || strings.Contains(string(text), "\nreplace") || strings.Contains(string(text), "\nexclude") {
		t.Errorf("go.mod must have no replace or exclude directive (%v)", err)
	}
}
