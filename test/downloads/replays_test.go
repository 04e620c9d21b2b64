package downloads_test

import (
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/http/cgi" //nolint:gosec // It serves only this test's Git client.
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/mod/sumdb"
	"golang.org/x/mod/sumdb/dirhash"
	"golang.org/x/mod/sumdb/note"

	"github.com/paddock-dev/paddock/test/egress/rig"
	"github.com/paddock-dev/paddock/test/testkit"
)

const (
	hubScript = `HF_ENDPOINT=https://MIRROR/hub HF_HOME=$PWD python - <<'END'
import huggingface_hub as hub
assert not hub.file_exists("team/model", "optional.json")
print(open(hub.hf_hub_download("team/model", "weights")).read(), end="")
END`
	javaScript = `cat >Get.java <<'END'
class Get { public static void main(String[] url) throws Exception { java.net.URI.create(url[0]).toURL().openStream().transferTo(System.out); } }
END
java Get.java https://MIRROR/release`
	// buildBackend makes a wheel without any other package.
	buildBackend = `import zipfile
def build_wheel(directory, *_, **__):
    with zipfile.ZipFile(directory + "/cloned-1-py3-none-any.whl", "w") as wheel:
        wheel.write("greeting.txt")
        wheel.writestr("cloned-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: cloned\nVersion: 1\n")
        wheel.writestr("cloned-1.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        wheel.writestr("cloned-1.dist-info/RECORD", "")
    return "cloned-1-py3-none-any.whl"
`
)

// A replay serves other programs than the recorded ones, and those that would ask for something else a week later.
func TestReplaysDependOnNeitherToolNorDate(t *testing.T) {
	needTools(t)
	registries, internet, mux := &mirrors{}, rig.NewInternet(t), http.NewServeMux()
	registries.publish("1.0.0")
	mux.Handle("/", registries)
	mux.HandleFunc("/hub/", serveHub)
	mux.Handle("/git/", gitServer(t))
	checksums, key := checksumDatabase(t, registries)
	mux.Handle("/sumdb/", http.StripPrefix("/sumdb", checksums))
	internet.Serve(mux)
	c := newToolbox(t, internet)

	scriptOf := map[string]string{}
	for _, tool := range installs {
		scriptOf[tool[0]] = tool[1]
	}
	always := [][2]string{
		{"git", "git clone -q https://MIRROR/git/lib; cat lib/greeting.txt"},
		{"pip from Git", "python -m pip install --index-url https://MIRROR/simple --target . git+https://MIRROR/git/lib; cat greeting.txt"},
		{"Go with its checksum database", strings.Replace(scriptOf["go"], "GOSUMDB=off", "GOPATH=$PWD GOSUMDB='"+key+" https://MIRROR/sumdb'", 1)},
		{"Hugging Face", hubScript},
		{"a JDK that was not there at the start", javaScript},
	}
	// When they are recorded, pip and npm have just looked for their own updates, and so they do not look again.
	const checked = "export PIP_DISABLE_PIP_VERSION_CHECK=1 NPM_CONFIG_UPDATE_NOTIFIER=false\n"
	c.installAll(t, "recording", "--record", append(always, [2]string{"pip", checked + scriptOf["pip"]}, [2]string{"npm", checked + scriptOf["npm"]}))
	if listed := c.Must("volume", "downloads", "recording", "--template", "tools"); !strings.Contains(listed, "/sumdb/lookup/") {
		t.Errorf("the recorded run has not asked the checksum database:\n%s", listed)
	}
	internet.CutOff()
	c.installAll(t, "replay", "--replay", append(always,
		[2]string{"pip", scriptOf["pip"]}, [2]string{"npm", scriptOf["npm"]}, [2]string{"uv", scriptOf["uv"]},
		[2]string{"Bun", "echo {} >package.json; bun add --registry https://MIRROR/npm/ greeting; cat node_modules/greeting/text"}))
}

// serveHub has one file, which it also offers through Xet.
func serveHub(w http.ResponseWriter, r *http.Request) {
	const text = "greeting 1.0.0\n"
	w.Header().Set("X-Repo-Commit", strings.Repeat("1", 40))
	if r.URL.Path != "/hub/team/model/resolve/main/weights" {
		w.Header().Set("X-Error-Code", "EntryNotFound")
		w.WriteHeader(http.StatusNotFound)
		return
	}
	w.Header().Set("Etag", `"`+digest(text)+`"`)
	w.Header().Set("Content-Length", fmt.Sprint(len(text)))
	w.Header().Set("X-Xet-Hash", digest("xet"))
	w.Header().Set("Link", `<https://`+mirror+`/hub/api/models/team/model/xet-read-token/main>; rel="xet-auth"`)
	fmt.Fprint(w, text)
}

func gitServer(t *testing.T) http.Handler {
	root := t.TempDir()
	testkit.Must(t, os.Mkdir(root+"/lib", 0o755))
	for name, text := range (files{
		"greeting.txt": "greeting 1.0.0\n", "backend.py": buildBackend,
		"pyproject.toml": "[build-system]\nrequires = []\nbuild-backend = 'backend'\nbackend-path = ['.']\n",
	}) {
		testkit.Must(t, os.WriteFile(filepath.Join(root, "lib", name), []byte(text), 0o644))
	}
	commit := exec.CommandContext(t.Context(), "sh", "-ec", `cd "$0"; git init -q; git config uploadpack.allowFilter true; git add .
git -c user.name=Tests -c user.email=tests@example.test commit -qm first`, root+"/lib")
	if out, err := commit.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	git, err := exec.LookPath("git")
	testkit.Must(t, err)
	return &cgi.Handler{Path: git, Args: []string{"http-backend"}, Root: "/git", Env: []string{"GIT_PROJECT_ROOT=" + root, "GIT_HTTP_EXPORT_ALL=1"}}
}

// checksumDatabase returns a database that vouches for the registries' module, and its public key.
func checksumDatabase(t *testing.T, registries *mirrors) (_ http.Handler, key string) {
	signer, key, err := note.GenerateKey(rand.Reader, "sum."+rig.Domain)
	testkit.Must(t, err)
	const at = "/go/example.test/greeting/@v/v1.0.0"
	archive := filepath.Join(t.TempDir(), "module.zip")
	testkit.Must(t, os.WriteFile(archive, []byte(registries.files[at+".zip"]), 0o600))
	ofFiles, err := dirhash.HashZip(archive, dirhash.Hash1)
	testkit.Must(t, err)
	ofMod, err := dirhash.Hash1([]string{"go.mod"}, func(string) (io.ReadCloser, error) {
		return io.NopCloser(strings.NewReader(registries.files[at+".mod"])), nil
	})
	testkit.Must(t, err)
	return sumdb.NewServer(sumdb.NewTestServer(signer, func(path, version string) ([]byte, error) {
		return fmt.Appendf(nil, "%s %s %s\n%[1]s %[2]s/go.mod %[4]s\n", path, version, ofFiles, ofMod), nil
	})), key
}
