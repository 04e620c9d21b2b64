package service

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/test/tier"
)

const giteaConfig = `WORK_PATH = %[1]s
I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = %[2]d
ROOT_URL = %[3]s/
LOCAL_ROOT_URL = http://127.0.0.1:%[2]d/
DISABLE_SSH = true
OFFLINE_MODE = true
LFS_START_SERVER = true
[database]
DB_TYPE = sqlite3
SQLITE_JOURNAL_MODE = WAL
SQLITE_TIMEOUT = 60000
[security]
INSTALL_LOCK = true
PASSWORD_HASH_ALGO = pbkdf2_v1
[api]
MAX_RESPONSE_ITEMS = 3
[indexer]
ISSUE_INDEXER_TYPE = db
[cron.update_checker]
ENABLED = false
[log]
LEVEL = Warn
`

// Gitea is a real Gitea behind TLS, under the path /git. Its API has at most three items on a page.
type Gitea struct {
	Host   string       // 127.0.0.1:port
	URL    string       // https://Host/git
	CAFile string       // for its certificate
	Client *http.Client // trusts it
	// Username owns the repositories and the first two tokens. PersonToken is that of an administrator named "person".
	Username, WriteToken, ReadToken, PersonToken string
}

// NewGitea starts a Gitea without repositories. It skips the test except in make test-real, which runs
// the tests that have Gitea in their name.
func NewGitea(tb testing.TB) *Gitea {
	tb.Helper()
	tier.Integration(tb)
	if os.Getenv("TEST_REAL") == "" {
		tb.Skip("needs Gitea: run make test-real ONLY=forge")
	}
	program := Tool("gitea", "bin", "gitea")
	if _, err := os.Stat(program); err != nil {
		tb.Fatal("this test needs Gitea, which is not installed: run `scripts/setup.sh forge`")
	}
	front, cert := httptest.NewUnstartedServer(nil), NewCertificate(tb)
	g := &Gitea{Host: front.Listener.Addr().String(), CAFile: cert.File, Username: "robot"}
	g.URL, g.Client = "https://"+g.Host+"/git", &http.Client{Transport: &http.Transport{TLSClientConfig: cert.TLS.Clone()}}
	password := rand.Text()
	command := func(dir string, port int) (env, args []string, err error) {
		env, args = []string{"HOME=" + dir, "GITEA_WORK_DIR=" + dir}, []string{program, "--config", filepath.Join(dir, "app.ini")}
		if err := os.WriteFile(args[2], fmt.Appendf(nil, giteaConfig, dir, port, g.URL), 0o600); err != nil {
			return nil, nil, err
		}
		user := []string{"admin", "user", "create", "--must-change-password=false", "--password", password}
		for _, step := range [][]string{
			{"migrate"},
			append(user[:6:6], "--username", "person", "--email", "person@localhost.test", "--admin"),
			append(user[:6:6], "--username", g.Username, "--email", "robot@localhost.test"),
		} {
			cmd := exec.Command(program, append(args[1:3:3], step...)...)
			cmd.Env = append(os.Environ(), env...)
			if out, err := cmd.CombinedOutput(); err != nil {
				return nil, nil, fmt.Errorf("gitea %s: %w: %s", step[0], err, out)
			}
		}
		return env, append(args, "web"), nil
	}
	backend := run(tb, "gitea", command, func(ctx context.Context, _ string, port int) error {
		return giteaCall(ctx, http.DefaultClient, "", http.MethodGet, "http://"+address(port)+"/api/v1/version", nil, nil)
	})
	front.Config.Handler = http.StripPrefix("/git", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: backend}))
	front.TLS = cert.TLS
	front.StartTLS()
	tb.Cleanup(front.Close)
	token := func(user string, scopes ...string) string {
		var out struct{ SHA1 string }
		login := "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
		in := map[string]any{"name": scopes[0], "scopes": scopes}
		must(tb, giteaCall(tb.Context(), g.Client, login, http.MethodPost, g.URL+"/api/v1/users/"+user+"/tokens", in, &out))
		return out.SHA1
	}
	g.WriteToken, g.ReadToken = token(g.Username, "write:repository", "read:issue"), token(g.Username, "read:repository", "read:issue")
	g.PersonToken = token("person", "all")
	return g
}

// Create adds the repository Username/name, whose branch main has a README and the files. It returns its URL.
func (g *Gitea) Create(tb testing.TB, name string, private bool, files map[string]string) string {
	tb.Helper()
	g.Call(tb, http.MethodPost, "/admin/users/"+g.Username+"/repos", map[string]any{"name": name, "private": private, "auto_init": true, "default_branch": "main"}, nil)
	if len(files) > 0 {
		g.Commit(tb, name, "main", "main", files)
	}
	return g.URL + "/" + g.Username + "/" + name + ".git"
}

// Commit adds new files in a commit of the person. It goes on top of from, and to a new branch if branch differs.
func (g *Gitea) Commit(tb testing.TB, name, from, branch string, files map[string]string) {
	tb.Helper()
	var changes []map[string]any
	for path, text := range files {
		changes = append(changes, map[string]any{"operation": "create", "path": path, "content": []byte(text)})
	}
	g.Call(tb, http.MethodPost, "/repos/"+g.Username+"/"+name+"/contents", map[string]any{"branch": from, "new_branch": branch, "files": changes}, nil)
}

// Call makes a request to a path below /api/v1 as the person, and fails the test unless it succeeds.
// in and out may be nil, and a *[]byte receives the response as it is.
func (g *Gitea) Call(tb testing.TB, method, path string, in, out any) {
	tb.Helper()
	must(tb, giteaCall(tb.Context(), g.Client, "token "+g.PersonToken, method, g.URL+"/api/v1"+path, in, out))
}

func giteaCall(ctx context.Context, client *http.Client, login, method, address string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, method, address, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", login)
	req.Header.Set("Content-Type", "application/json")
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	switch body, err = io.ReadAll(resp.Body); {
	case err == nil && resp.StatusCode/100 != 2:
		return fmt.Errorf("%s %s: %s: %s", method, address, resp.Status, body)
	case err != nil || out == nil:
		return err
	}
	if raw, ok := out.(*[]byte); ok {
		*raw = body
		return nil
	}
	return json.Unmarshal(body, out)
}
