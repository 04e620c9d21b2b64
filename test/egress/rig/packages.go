package rig

import (
	"net/http"
	"os/exec"
	"path/filepath"

	"github.com/paddock-dev/paddock/test/service"
)

// InstallPackages is a script for the image of harness-image.sh. It installs real packages from [Internet.Packages]
// with apt and pip, and fails unless both have the same wheel.
const InstallPackages = `set -e
cd "$(mktemp -d)"
mirror=packages.` + Domain + `
echo "deb http://$mirror/debian trixie main" >/etc/apt/sources.list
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
	mux := http.NewServeMux()
	for path, dir := range map[string]string{"/debian/": debian, "/simple/setuptools/": unpacked + "/usr/share/python-wheels"} {
		mux.Handle(path, http.StripPrefix(path, http.FileServer(http.Dir(dir)))) // The listing of a directory is a valid index for pip.
	}
	return mux
}
