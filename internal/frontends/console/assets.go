package console

import (
	"bytes"
	"crypto/rand"
	"embed"
	"io/fs"
	"mime"
	"net/http"
	"os"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
)

//go:embed all:dist
var embedded embed.FS

const unbuiltPage = `<!doctype html>
<html lang="en">
<head><meta charset="utf-8"><meta name="color-scheme" content="light dark"><title>Paddock</title></head>
<body><main>
<h1>This build of Paddock has no web console</h1>
<p>The binary was built with <code>go build</code> or <code>go install</code>, which do not build the console's files.</p>
<p>Install a release package, or run <code>make build</code> in a clone of the repository. The API and the command line work either way.</p>
</main></body>
</html>
`

// assets serves the files that Vite built.
type assets struct{ files fs.FS }

// newAssets serves the files in dir, or the embedded ones if dir is empty.
func newAssets(dir string) assets {
	if dir != "" {
		return assets{os.DirFS(dir)}
	}
	files, err := fs.Sub(embedded, "dist/app")
	if err != nil {
		panic(err) // the name is valid
	}
	return assets{files}
}

func (a assets) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimPrefix(r.URL.Path, Path)
	hashed := strings.HasPrefix(name, "assets/")
	info, err := fs.Stat(a.files, name)
	isFile := err == nil && info.Mode().IsRegular() && name != "index.html"
	switch {
	case r.Method != http.MethodGet && r.Method != http.MethodHead, strings.HasPrefix(name, "api/"), hashed && !isFile:
		serve.WriteError(w, r, &fault.Error{Code: fault.NotFound, Message: "no such path: " + fault.Clip(r.Method+" "+r.URL.Path, 200), Remedy: "reload the page; the server may have been upgraded"})
	case isFile:
		a.serveFile(w, r, name, hashed)
	default: // a route of the application
		a.servePage(w, r)
	}
}

// servePage sends index.html with a new nonce for style elements.
func (a assets) servePage(w http.ResponseWriter, r *http.Request) {
	page, err := fs.ReadFile(a.files, "index.html")
	if err != nil {
		page = []byte(unbuiltPage)
	}
	nonce := rand.Text()
	page = bytes.Replace(page, []byte("<head>"), []byte(`<head><meta property="csp-nonce" nonce="`+nonce+`">`), 1)
	w.Header().Set("Content-Security-Policy", pagePolicy(nonce))
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(page))
}

// serveFile sends a file, or the compressed copy that the build left beside it.
func (a assets) serveFile(w http.ResponseWriter, r *http.Request, name string, hashed bool) {
	h, stored := w.Header(), name
	for _, e := range []struct{ coding, suffix string }{{"br", ".br"}, {"gzip", ".gz"}} {
		if _, err := fs.Stat(a.files, name+e.suffix); err == nil && accepts(r, e.coding) {
			stored = name + e.suffix
			h.Set("Content-Encoding", e.coding)
			break
		}
	}
	content, err := fs.ReadFile(a.files, stored)
	if err != nil {
		h.Del("Content-Encoding")
		serve.WriteError(w, r, fault.Wrap(fault.Internal, err, "read the console's files"))
		return
	}
	h.Set("Vary", "Accept-Encoding")
	h.Set("Cache-Control", "no-cache")
	if hashed {
		h.Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	if hashed && path.Ext(name) == ".js" {
		h.Set("Content-Security-Policy", workerPolicy)
	}
	h.Set("Content-Type", "application/octet-stream")
	if kind := mime.TypeByExtension(path.Ext(name)); kind != "" {
		h.Set("Content-Type", kind)
	}
	h.Set("Content-Length", strconv.Itoa(len(content)))
	_, _ = w.Write(content) // the browser may have disconnected
}

// accepts reports whether Accept-Encoding lists a coding with a weight above zero.
func accepts(r *http.Request, coding string) bool {
	for entry := range strings.SplitSeq(r.Header.Get("Accept-Encoding"), ",") {
		if name, weight, _ := strings.Cut(strings.ReplaceAll(entry, " ", ""), ";q="); name == coding {
			q, err := strconv.ParseFloat(weight, 64)
			return err != nil || q > 0
		}
	}
	return false
}
