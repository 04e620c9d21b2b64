package trust

import (
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
)

func TestDirectoriesOfUsersAreLeftAloneOnceProgramsRan(t *testing.T) {
	m := image{"root": {Mode: fs.ModeDir | 0o770}, "usr/local": {Mode: fs.ModeDir | 0o755, Sys: "me:me"}, "usr/local/lib/python3.12/os.py": {}}
	install(t, Sandbox{Files: m})
	for name, file := range m {
		if file.Data != nil && (strings.HasPrefix(name, "root/") || strings.HasPrefix(name, "usr/local/")) {
			t.Errorf("%s was written", name)
		}
	}
}

func TestLinksDoNotLeadToMounts(t *testing.T) {
	m := image{"root/.pyenv": {Mode: fs.ModeSymlink, Data: []byte("../cache/pyenv")}, "cache/pyenv/versions/3/lib/python3.12/os.py": {}}
	install(t, Sandbox{Files: m, Fresh: true, Mounts: []string{"/cache"}})
	for name := range m {
		if strings.HasSuffix(name, "sitecustomize.py") {
			t.Errorf("%s was written", name)
		}
	}
}

func TestChoicesOfUsersAreKept(t *testing.T) {
	const certifi, site = "usr/lib/python3.12/site-packages/certifi/cacert.pem", "usr/lib/python3.12/sitecustomize.py"
	m := image{
		certifi: {Data: []byte("roots"), Sys: "me:staff"}, "company.pem": {Data: []byte("company")}, "usr/lib/python3.12/os.py": {},
		site: {Mode: fs.ModeSymlink, Data: []byte("../../../etc/sitecustomize.py")}, "etc/sitecustomize.py": {},
	}
	envs := install(t, Sandbox{Files: m, Envs: map[string]string{"SSL_CERT_FILE": "/company.pem"}})
	if m[certifi].Sys != "me:staff" || m.text(certifi) == "roots" {
		t.Errorf("certifi's roots belong to %s and are %.20q", m[certifi].Sys, m.text(certifi))
	}
	if got := envs["CARGO_HTTP_CAINFO"]; got != envs["SSL_CERT_FILE"] {
		t.Errorf("Cargo reads %s", got)
	}
	if got := m.text(site); got != importHook {
		t.Errorf("an empty sitecustomize.py became %q", got)
	}
}

func TestLaterPoliciesAreMerged(t *testing.T) {
	const managed = "etc/chromium/policies/managed/"
	m := image{}
	install(t, Sandbox{Files: m})
	for _, step := range []struct{ changed, value, effective string }{
		{firefoxPolicies[1][1:], "first", firefoxPolicies[0]},
		{firefoxPolicies[1][1:], "second", firefoxPolicies[0]},
		{firefoxPolicies[0][1:], "edited", firefoxPolicies[0]},
		{managed + "a.json", "company", managed + "zz-paddock.json"},
	} {
		m[step.changed] = &fstest.MapFile{Data: []byte(`{"CACertificates": ["` + step.value + `"]}`)}
		if install(t, Sandbox{Files: m}); !strings.Contains(m.text(step.effective), step.value) {
			t.Errorf("%s lacks %q", step.effective, step.value)
		}
	}
}

func TestEtcMayBeALinkIntoAStickyStore(t *testing.T) {
	const bundle = "nix/store/x-etc/ssl/certs/ca-certificates.crt"
	for name, c := range map[string]struct {
		dir     *fstest.MapFile
		written bool
	}{
		"root's":   {&fstest.MapFile{Mode: fs.ModeDir | 0o755}, true},
		"a user's": {&fstest.MapFile{Mode: fs.ModeDir | 0o755, Sys: "me:me"}, false},
		"open":     {&fstest.MapFile{Mode: fs.ModeDir | 0o777}, false},
	} {
		m := image{
			"etc": {Mode: fs.ModeSymlink, Data: []byte("nix/store/x-etc")}, "nix/store": {Mode: fs.ModeDir | fs.ModeSticky | 0o775},
			"nix/store/x-etc": c.dir, bundle: {Data: []byte("roots\n")},
		}
		install(t, Sandbox{Files: m})
		if got := strings.Contains(m.text(bundle), "CERTIFICATE"); got != c.written {
			t.Errorf("%s directory: the bundle has the CA: %v", name, got)
		}
	}
}

func TestDotsFollowLinks(t *testing.T) {
	m := image{"etc": {Mode: fs.ModeSymlink, Data: []byte("current/../etc")}, "current": {Mode: fs.ModeSymlink, Data: []byte("store/bin")}, "store/bin/sh": {}, "store/etc/passwd": {}}
	at, err := Sandbox{Files: m, seen: map[string]*envdpb.EntryInfo{}}.locate(t.Context(), "/etc/passwd")
	if err != nil || at.path != "/store/etc/passwd" {
		t.Errorf("%q, %v", at.path, err)
	}
}
