package rig

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/paddock-dev/paddock/test/service"
)

// InstallPackages is a script for the image of harness-image.sh. It installs real packages from [Internet.Packages]
// with apt and pip, and fails unless both have the same wheel.
const InstallPackages = `source="http://` + mirror + `/debian trixie main"` + install

// InstallPackagesQuickly does the same with an unsigned index of only these packages. Reading Debian's whole index takes apt seconds.
const InstallPackagesQuickly = `source="[trusted=yes] http://` + mirror + `/debian short/"` + install

const mirror = "packages." + Domain

const install = `
set -e
cd "$(mktemp -d)"
mirror=` + mirror + `
echo "deb $source" >/etc/apt/sources.list
apt-get update -qq -o Acquire::Languages=none
apt-get install -qqy python3-setuptools-whl
apt-get download -qq python3-pip-whl ca-certificates # Installing them would upgrade the image's C library.
for deb in *.deb; do dpkg-deb -x "$deb" .; done
mkdir -p /etc/ssl/certs
cat usr/share/ca-certificates/mozilla/* >>/etc/ssl/certs/ca-certificates.crt
python3 "$(echo usr/share/python-wheels/pip-*.whl)/pip" install -q --trusted-host $mirror --index-url http://$mirror/simple --target site setuptools
python3 -m zipfile -e /usr/share/python-wheels/setuptools-*.whl unpacked
cmp site/setuptools/__init__.py unpacked/setuptools/__init__.py
`

// Packages returns a mirror with Debian's signed index, the packages of the starter templates, and a wheel of setuptools.
func (in *Internet) Packages() http.Handler {
	in.tb.Helper()
	debian, unpacked := service.Downloaded(in.tb, "debian-mirror.sh"), in.tb.TempDir()
	debs, err := filepath.Glob(debian + "/pool/main/s/setuptools/python3-setuptools-whl_*.deb")
	if in.check(err); len(debs) != 1 {
		in.tb.Fatalf("the mirror has these packages with the wheel of setuptools: %v", debs)
	}
	in.check(exec.CommandContext(in.tb.Context(), "dpkg-deb", "-x", debs[0], unpacked).Run())
	mux, index := http.NewServeMux(), in.shortIndex(debian, "python3-setuptools-whl", "python3-pip-whl", "ca-certificates")
	mux.HandleFunc("/debian/short/Packages", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(index) })
	for path, dir := range map[string]string{"/debian/": debian, "/simple/setuptools/": unpacked + "/usr/share/python-wheels"} {
		mux.Handle(path, http.StripPrefix(path, http.FileServer(http.Dir(dir)))) // The listing of a directory is a valid index for pip.
	}
	return mux
}

// shortIndex returns apt's index of some packages of a mirror.
func (in *Internet) shortIndex(debian string, names ...string) (index []byte) {
	for _, name := range names {
		debs, err := filepath.Glob(debian + "/pool/main/*/*/" + name + "_*.deb")
		if in.check(err); len(debs) != 1 {
			in.tb.Fatalf("the mirror has these files of %s: %v", name, debs)
		}
		fields, err := exec.CommandContext(in.tb.Context(), "dpkg-deb", "-f", debs[0]).Output()
		in.check(err)
		content, err := os.ReadFile(debs[0])
		in.check(err)
		index = fmt.Appendf(index, "%sFilename: %s\nSize: %d\nSHA256: %x\n\n", fields, debs[0][len(debian)+1:], len(content), sha256.Sum256(content))
	}
	return index
}
