package dist

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The lines from the temporary directory to the change of PATH.
var downloadStep = regexp.MustCompile(`(?s)cd "\$\(mktemp -d\)".*?\$PWD/bin[^\n]*`)

func TestCIExamplesInstallTheTarball(t *testing.T) {
	needPackage(t)
	server := httptest.NewServer(http.FileServer(http.Dir(os.Getenv("PADDOCK_DIST"))))
	defer server.Close()
	sum, name, _ := strings.Cut(shell(t, ".", `grep ' paddock-[0-9].*-linux-amd64.tar.gz' "$PADDOCK_DIST/SHA256SUMS"`), "  ")
	for _, forge := range []string{"github", "gitea", "gitlab"} {
		text, err := os.ReadFile(repository + "/examples/ci/" + forge + ".yml")
		if err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		step := strings.ReplaceAll(downloadStep.FindString(string(text)), "    - ", "")
		shell(t, dir, `touch path
			PADDOCK_TARBALL_SHA256=$(echo | sha256sum | cut -c1-64) bash -ec "$STEP" && exit 1
			eval "$STEP"
			PATH=$(cat "$GITHUB_PATH"):$PATH
			[[ $(command -v paddock) = "$TMPDIR"/* ]]
			paddock --version`,
			"STEP="+step, "TMPDIR="+dir, "GITHUB_PATH="+dir+"/path", "PADDOCK_TARBALL_URL="+server.URL+"/"+name, "PADDOCK_TARBALL_SHA256="+sum)
	}
}

// Someone else could register a name that the project has not published.
func TestNothingIsInstalledFromAnUnpublishedName(t *testing.T) {
	fetch := regexp.MustCompile(`\b(go (install|get|run)|git clone|curl|wget|docker (pull|run)|helm (repo add|install|pull)|image:|source +=).*paddock-dev.*|\b(pip|npm) install (-\S+ )*['"]?@?paddock\b`)
	for _, top := range []string{"README.md", "CONTRIBUTING.md", "compose.yaml", "Dockerfile", "docs", "examples", "deploy"} {
		err := filepath.WalkDir(filepath.Join(repository, top), func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return err
			}
			text, err := os.ReadFile(path)
			if found := fetch.Find(text); found != nil {
				t.Errorf("%s: %s", path, found)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
