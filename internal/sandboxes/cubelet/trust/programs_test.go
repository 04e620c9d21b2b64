package trust

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/paddock-dev/paddock/test/tier"
)

func TestSettingsOfProgramsAreExtendedOnce(t *testing.T) {
	const certifi, site, nss = "venv/lib/python3.12/site-packages/certifi/cacert.pem", "usr/lib/python3.12/sitecustomize.py", "root/.pki/nssdb/cert9.db"
	m := image{
		certifi: {Data: []byte("roots")}, site: {Data: []byte("mine")}, nss: {Data: []byte("mine")}, "usr/lib/python3.12/os.py": {},
		"home/shared/file": {}, "home/me/file": {}, "etc/passwd": {Data: []byte("a:x:1:1::/home/shared:\nb:x:2:2::/home/me:")},
		firefoxPolicies[1][1:]:                 {Data: []byte(`{"policies": {"A": 1, "Certificates": {"Install": [{}]}}}`)},
		"etc/chromium/policies/managed/a.json": {Data: []byte(`{"CACertificates": ["company"]}`)},
	}
	s := Sandbox{Files: m, Envs: map[string]string{"PATH": "/venv/bin/:."}, Mounts: []string{"/home/shared"}}
	if install(t, s); m.text(certifi) != "roots" || m.text("home/me/.pki/nssdb/cert9.db") != "" {
		t.Error("a user's directory was changed after programs had run")
	}
	s.Fresh = true
	envs := install(t, s)
	ca := string(testdata(t, "ca.pem"))
	for name, want := range map[string]string{
		certifi: "roots\n" + ca, site: "mine" + importHook, nss: "mine", "home/shared/.pki/nssdb/cert9.db": "", firefoxPolicies[0]: "",
		"home/me/.pki/nssdb/cert9.db":                   m.text("/.paddock/trust/cert9.db"),
		firefoxPolicies[1]:                              `{"policies":{"A":1,"Certificates":{"Install":[{},"` + envs["DENO_CERT"] + `"]}}}`,
		"etc/chromium/policies/managed/zz-paddock.json": `{"CACertificates":["company","` + strings.ReplaceAll(strings.Split(ca, "-----")[2], "\n", "") + `"]}`,
	} {
		if got := m.text(name); got != want {
			t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
}

func TestRealProgramsReadTheFiles(t *testing.T) {
	tier.Integration(t)
	m, root := image{"usr/lib/python3.12/os.py": {}, "site/sitecustomize.py": {Data: []byte("print('not hidden')")}}, t.TempDir()
	envs := install(t, Sandbox{Files: m})
	delete(m, "usr/lib/python3.12/os.py")
	if err := os.CopyFS(root, fstest.MapFS(m)); err != nil {
		t.Fatal(err)
	}
	for script, want := range map[string]string{
		"openssl verify -no_check_time -no-CAfile -CApath etc/ssl/certs " + filepath.Join(root, envs["DENO_CERT"]):                                                          ": OK",
		"PYTHONPATH=$PWD/usr/lib/python3.12:$PWD/site python3 -c pass":                                                                                                      "not hidden",
		`python3 -c 'import sqlite3; print(*sqlite3.connect("root/.pki/nssdb/cert9.db").execute("SELECT id, a3, integrity_check FROM nssPublic, pragma_integrity_check"))'`: "(1, b'Paddock', 'ok') (2, None, 'ok')",
	} {
		c := exec.CommandContext(t.Context(), "sh", "-c", script)
		c.Dir = root
		if out, err := c.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v: %s", script, err, out)
		}
	}
}
