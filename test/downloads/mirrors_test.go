package downloads_test

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/test/egress/rig"
)

const (
	mirror = "mirror." + rig.Domain
	assets = "assets." + rig.Domain
)

// mirrors serves the package "greeting" in the protocol of each registry. Its content names its version.
type mirrors struct {
	mu        sync.Mutex
	files     map[string]string // by path
	signature string            // the only one that assets accepts
	requests  int
}

type files map[string]string

func zipped(f files) string {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for _, name := range slices.Sorted(maps.Keys(f)) {
		out, _ := w.Create(name) // This and the writes below go to memory.
		fmt.Fprint(out, f[name])
	}
	_ = w.Close()
	return b.String()
}

func tarred(f files) string {
	var b bytes.Buffer
	compressed := gzip.NewWriter(&b)
	w := tar.NewWriter(compressed)
	for _, name := range slices.Sorted(maps.Keys(f)) {
		_ = w.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(f[name]))})
		fmt.Fprint(w, f[name])
	}
	_, _ = w.Close(), compressed.Close()
	return b.String()
}

func digest(s string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(s))) }

// publish replaces every package with a version, as registries that remove old ones do. It also expires the signed URL.
func (m *mirrors) publish(version string) {
	text := "greeting " + version + "\n"
	all := files{"/release": text}
	for _, add := range []func(files, string, string){addDebian, addPython, addNode, addGo, addCrate} {
		add(all, version, text)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.files, m.signature = all, digest(version)
}

// addDebian adds a repository whose index has expired.
func addDebian(all files, version, text string) {
	control := "Package: greeting\nVersion: " + version + "\nArchitecture: all\nMaintainer: Tests <tests@example.test>\nDescription: a test\n"
	deb := "!<arch>\n"
	for _, member := range [][2]string{
		{"debian-binary", "2.0\n"}, {"control.tar.gz", tarred(files{"./control": control})}, {"data.tar.gz", tarred(files{"./opt/greeting": text})},
	} {
		deb += fmt.Sprintf("%-16s%-12d%-6d%-6d%-8s%-10d`\n%s%s", member[0], 0, 0, 0, "100644", len(member[1]), member[1], strings.Repeat("\n", len(member[1])%2))
	}
	packages := fmt.Sprintf("%sFilename: greeting_%s.deb\nSize: %d\nSHA256: %s\n", control, version, len(deb), digest(deb))
	date := func(days int) string { return time.Now().AddDate(0, 0, days).UTC().Format(time.RFC1123) }
	all["/debian/greeting_"+version+".deb"], all["/debian/Packages"] = deb, packages
	all["/debian/Release"] = fmt.Sprintf("Date: %s\nValid-Until: %s\nSHA256:\n %s %d Packages\n", date(-9), date(-2), digest(packages), len(packages))
}

// addPython adds an index without separate metadata, so uv asks for ranges of the wheel.
func addPython(all files, version, text string) {
	name, info := "greeting-"+version+"-py3-none-any.whl", "greeting-"+version+".dist-info/"
	wheel := zipped(files{
		"greeting.txt": text, info + "METADATA": "Metadata-Version: 2.1\nName: greeting\nVersion: " + version + "\n",
		info + "WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n", info + "RECORD": "greeting.txt,,\n",
	})
	all["/wheels/"+name] = wheel
	all["/simple/greeting/"] = fmt.Sprintf(`<!DOCTYPE html><html><body><a href="/wheels/%s#sha256=%s">%[1]s</a></body></html>`, name, digest(wheel))
}

func addNode(all files, version, text string) {
	path := "/npm/greeting/-/greeting-" + version + ".tgz"
	all[path] = tarred(files{"package/package.json": fmt.Sprintf(`{"name":"greeting","version":%q}`, version), "package/text": text})
	sum := sha512.Sum512([]byte(all[path]))
	all["/npm/greeting"] = fmt.Sprintf(
		`{"name":"greeting","dist-tags":{"latest":%q},"versions":{%[1]q:{"name":"greeting","version":%[1]q,"dist":{"tarball":%q,"integrity":%q}}}}`,
		version, "https://"+mirror+path, "sha512-"+base64.StdEncoding.EncodeToString(sum[:]))
}

func addGo(all files, version, text string) {
	const module, at = "example.test/greeting", "/go/example.test/greeting/@v/"
	v := "v" + version
	all[at+"list"], all[at+v+".info"], all[at+v+".mod"] = v+"\n", fmt.Sprintf(`{"Version":%q}`, v), "module "+module+"\n"
	all[at+v+".zip"] = zipped(files{module + "@" + v + "/go.mod": all[at+v+".mod"], module + "@" + v + "/text": text})
}

func addCrate(all files, version, text string) {
	dir := "greeting-" + version
	crate := tarred(files{dir + "/Cargo.toml": fmt.Sprintf("[package]\nname = \"greeting\"\nversion = %q\n", version), dir + "/src/lib.rs": "", dir + "/text": text})
	all["/crates/greeting/"+version+"/download"] = crate
	all["/cargo/config.json"] = `{"dl":"https://` + mirror + `/crates"}`
	all["/cargo/gr/ee/greeting"] = fmt.Sprintf(`{"name":"greeting","vers":%q,"deps":[],"features":{},"cksum":%q}`+"\n", version, digest(crate))
}

func (m *mirrors) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	m.requests++
	content, found := m.files[strings.ReplaceAll(r.URL.Path, "/./", "/")]
	signature := m.signature
	m.mu.Unlock()
	switch {
	case !found:
		http.NotFound(w, r)
	case r.URL.Path == "/release" && r.Host == mirror:
		http.Redirect(w, r, "https://"+assets+"/release?signature="+signature, http.StatusFound)
	case r.Host == assets && r.URL.Query().Get("signature") != signature:
		http.Error(w, "the signature has expired", http.StatusForbidden)
	default:
		// Like the real registries, these choose the format of an index by the Accept header.
		if strings.HasPrefix(r.URL.Path, "/simple/") {
			w.Header().Set("Vary", "Accept")
			w.Header().Set("Content-Type", "application/vnd.pypi.simple.v1+html")
		} else if r.URL.Path == "/npm/greeting" {
			w.Header().Set("Vary", "accept-encoding, accept")
			w.Header().Set("Content-Type", "application/json")
		}
		w.Header().Set("Etag", `"`+digest(content)+`"`)
		http.ServeContent(w, r, "", time.Time{}, strings.NewReader(content))
	}
}

func (m *mirrors) count() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.requests
}
