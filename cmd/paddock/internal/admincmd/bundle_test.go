package admincmd

import (
	"archive/tar"
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/clitest"
	"github.com/paddock-dev/paddock/internal/fault"
)

// Every planted secret contains "planted", or "feedface" where it must be hexadecimal.
func TestSupportBundleHasNoSecrets(t *testing.T) {
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	clitest.Must(t, os.MkdirAll(at("data/secrets/tls"), 0o700))
	t.Setenv("AWS_SECRET_ACCESS_KEY", "planted/aws+key")
	t.Setenv("HTTPS_PROXY", "http://user:planted-proxy@127.0.0.1:1")
	for name, text := range map[string]string{
		"paddock.yaml": `
database: {dsn: 'mysql://app:planted@"db<@tcp(127.0.0.1:1)/paddock'}
redis: {url: "redis://app:planted%2Fredis@127.0.0.1:1"}
master: {download_base_url: "http://user:planted-url@127.0.0.1:1"}
telemetry: {otlp_endpoint: "http://127.0.0.1:1/v1/traces?api_key=planted-query"}
workspace_api: {encryption_key: planted-0123456789abcdef0123456789, previous_encryption_key: planted-previous-key}
`,
		"paddock.env":             "PADDOCK_ENCRYPTION_KEY='planted-in-the-unit'\n",
		"data/secrets/host-token": "planted-host-token\n",
		"data/secrets/tls/ca.key": "-----BEGIN PRIVATE KEY-----\nplanted\n-----END PRIVATE KEY-----\n",
		"server.log": `level=ERROR msg="a line worth keeping" sandbox_id=i123
bare planted-previous-key planted-host-token planted/redis planted-proxy planted-in-the-unit planted/aws+key planted%2Faws%2Bkey
text="planted@\"db<" {"json":"planted@\"db\u003c"}
tenant e2b_feedfacefeedface0123 Authorization: Bearer planted-bearer eyJplanted.planted.planted sk-ant-planted-0123456789
GET /a?X-Amz-Signature=planted1&access_token=planted2 password="two planted words" {"envd_access_token":"planted3"}
https://git:planted4@localhost/a https://planted5@localhost/b msg="{\"password\":\"planted6\"}"
-----BEGIN EC PRIVATE KEY-----
planted7
-----END EC PRIVATE KEY-----
last line
`,
	} {
		clitest.Must(t, os.WriteFile(at(name), []byte(text), 0o600))
	}
	paddock := clitest.Program(SupportBundleCommand)
	args := []string{
		"support-bundle", at("bundle.tar.gz"), "--skip-doctor", "--log", at("server.log"),
		"--config", at("paddock.yaml"), "--data-dir", at("data"), "--address", "http://127.0.0.1:1",
	}
	if r := paddock.Run(t, args...); r.Exit != 0 {
		t.Fatalf("%+v", r)
	}
	paddock.Fails(t, fault.AlreadyExists, args...)

	f, err := os.Open(at("bundle.tar.gz"))
	clitest.Must(t, err)
	defer f.Close()
	if info, _ := f.Stat(); info.Mode() != 0o600 {
		t.Errorf("mode %v", info.Mode())
	}
	plain, err := gzip.NewReader(f)
	clitest.Must(t, err)
	var all strings.Builder
	for archive := tar.NewReader(plain); ; {
		if _, err := archive.Next(); err != nil {
			break
		}
		_, err = io.Copy(&all, archive)
		clitest.Must(t, err)
	}
	for line := range strings.Lines(all.String()) {
		if strings.Contains(line, "planted") || strings.Contains(line, "feedface") {
			t.Errorf("a secret remains in: %s", line)
		}
	}
	for _, want := range []string{`msg="a line worth keeping" sandbox_id=i123`, "last line", `"database.dsn"`, "MemTotal", "hosts.json: ", "master.download_base_url: "} {
		if !strings.Contains(all.String(), want) {
			t.Errorf("the bundle lacks %q", want)
		}
	}
}

// A link to itself cannot be read, even by root.
func TestSupportBundleNeedsEverySecret(t *testing.T) {
	for _, c := range []struct{ file, text string }{
		{file: "paddock.env"},
		{file: "paddock.env", text: `PADDOCK_API_KEY="planted\"escaped"`},
		{file: "paddock.yaml"},
		{file: "paddock.yaml", text: "auth: {api_key: planted"},
		{file: "data/secrets"},
		{file: "data/secrets/api-key"},
		{file: "join-token"},
	} {
		t.Run(c.file, func(t *testing.T) {
			dir := t.TempDir()
			at := func(name string) string { return filepath.Join(dir, name) }
			clitest.Must(t, os.MkdirAll(at("data/secrets"), 0o700))
			clitest.Must(t, os.WriteFile(at("paddock.yaml"), []byte("tls: {join_token_file: "+at("join-token")+"}"), 0o600))
			clitest.Must(t, os.RemoveAll(at(c.file)))
			if c.text == "" {
				clitest.Must(t, os.Symlink(at(c.file), at(c.file)))
			} else {
				clitest.Must(t, os.WriteFile(at(c.file), []byte(c.text), 0o600))
			}
			r := clitest.Program(SupportBundleCommand).Run(t, "support-bundle", at("bundle.tar.gz"), "--skip-doctor",
				"--config", at("paddock.yaml"), "--data-dir", at("data"), "--address", "http://127.0.0.1:1")
			if r.Exit == 0 || !strings.Contains(r.Stderr, filepath.Base(c.file)) || strings.Contains(r.Stderr, "planted") {
				t.Errorf("%+v", r)
			}
			if left, _ := filepath.Glob(at("*.[tp]ar*")); left != nil {
				t.Errorf("it wrote %v", left)
			}
		})
	}
}

func TestSupportBundleOmitsTheJournalOfAnotherInstallation(t *testing.T) {
	installed := filepath.Join(t.TempDir(), "paddock.yaml")
	clitest.Must(t, checkOwnJournal("", installed))
	clitest.Must(t, os.WriteFile(installed, nil, 0o600))
	clitest.Must(t, checkOwnJournal(installed, installed))
	for _, used := range []string{"", "bundle_test.go"} {
		if checkOwnJournal(used, installed) == nil {
			t.Errorf("the journal is included with the configuration file %q", used)
		}
	}
}
