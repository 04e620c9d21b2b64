package service

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var libraryPath = regexp.MustCompile(`(?m)(/\S+) \(0x`)

// GitImage pushes a small image that can run agents, and returns its reference. It has
// [GitFiles] and the given files.
func GitImage(tb testing.TB, registry string, more ...File) (reference string) {
	tb.Helper()
	return Image(tb, registry, "git:latest", append(GitFiles(tb), more...)...)
}

// GitFiles returns this machine's git, bash and common utilities, with their libraries.
// Building a template of them takes a fraction of the time that a distribution takes.
func GitFiles(tb testing.TB) []File {
	tb.Helper()
	const tools = "git bash sh cat chmod cp dd env find grep head id ln ls mkdir mv rm sed sleep touch tr uname wc"
	files := []File{
		{Name: "tmp/", Mode: 0o1777},
		{Name: "root/", Mode: 0o700},
		{Name: "bin", Link: "usr/bin"},
		{Name: "etc/passwd", Body: "root:x:0:0::/root:/bin/sh\n"},
		{Name: "etc/hosts", Body: "127.0.0.1 localhost\n"},
		{Name: "usr/share/git-core/templates/"},
	}
	var programs []string
	add := func(name, from string) {
		body, err := os.ReadFile(from)
		if err != nil {
			tb.Fatal(err)
		}
		files = append(files, File{Name: strings.TrimPrefix(name, "/"), Body: string(body), Mode: 0o755})
	}
	for _, tool := range strings.Fields(tools) {
		path, err := exec.LookPath(tool)
		if err != nil {
			tb.Fatal(err)
		}
		add("/usr/bin/"+tool, path)
		programs = append(programs, path)
	}
	core := strings.TrimSpace(output(tb, "git", "--exec-path"))
	transport := filepath.Join(core, "git-remote-http")
	add(transport, transport)
	for _, link := range []string{core + "/git", "/usr/bin/git-upload-pack"} {
		files = append(files, File{Name: link[1:], Link: "/usr/bin/git"})
	}

	var libraries []string
	for _, match := range libraryPath.FindAllStringSubmatch(output(tb, "ldd", append(programs, transport)...), -1) {
		libraries = append(libraries, match[1])
		if dir, name := filepath.Split(match[1]); name == "libc.so.6" {
			// The known agents need these as well.
			for _, name := range strings.Fields("libm.so.6 libdl.so.2 libpthread.so.0 librt.so.1 libgcc_s.so.1") {
				libraries = append(libraries, dir+name)
			}
		}
	}
	slices.Sort(libraries)
	for _, library := range slices.Compact(libraries) {
		add(library, library)
	}
	return files
}

// AgentCache returns the XDG_CACHE_HOME with which `paddock agent add` finds the known agents
// without a network.
func AgentCache(tb testing.TB) string {
	tb.Helper()
	cache := filepath.Join(filepath.Dir(strings.TrimSpace(output(tb, "go", "env", "GOMOD"))), ".cache")
	if _, err := os.Stat(filepath.Join(cache, "paddock", "npm")); err != nil {
		tb.Fatalf("the known agents are missing: run make setup: %v", err)
	}
	return cache
}

func output(tb testing.TB, program string, args ...string) string {
	tb.Helper()
	out, err := exec.Command(program, args...).Output()
	if err != nil {
		tb.Fatalf("%s: %v", program, err)
	}
	return string(out)
}
