package service

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

const gitImageTools = "git bash sh cat chmod chown cp dd env find grep head id ln ls mkdir mv rm sed sleep touch tr uname wc"

var libraryPath = regexp.MustCompile(`(?m)(/\S+) \(0x`)

// GitImage is [PushGitImage] for a test.
func GitImage(tb testing.TB, registry string, more ...File) (reference string) {
	tb.Helper()
	reference, err := PushGitImage(registry, more...)
	must(tb, err)
	return reference
}

// PushGitImage pushes an image that can run agents, and returns its reference. It has this
// machine's git, bash and common utilities with their libraries, and the given files.
// Its template builds much faster than a distribution's.
func PushGitImage(registry string, more ...File) (reference string, err error) {
	build := plainGitImage
	if len(more) > 0 {
		build = func() (v1.Image, error) { return buildGitImage(more) }
	}
	img, err := build()
	if err != nil {
		return "", err
	}
	ref, err := name.ParseReference(registry+"/git:latest", name.Insecure)
	if err != nil {
		return "", err
	}
	return ref.Name(), remote.Write(ref, img)
}

var plainGitImage = sync.OnceValues(func() (v1.Image, error) { return buildGitImage(nil) })

func buildGitImage(more []File) (v1.Image, error) {
	files, err := gitFiles()
	if err != nil {
		return nil, err
	}
	return buildImage(runtime.GOARCH, append(files, more...))
}

func gitFiles() ([]File, error) {
	core, err := output("git", "--exec-path")
	if err != nil {
		return nil, err
	}
	transport := filepath.Join(core, "git-remote-http")
	copies := map[string]string{transport: transport} // by their path in the image
	for _, tool := range strings.Fields(gitImageTools) {
		if copies["/usr/bin/"+tool], err = exec.LookPath(tool); err != nil {
			return nil, err
		}
	}
	needed, err := output("ldd", slices.Collect(maps.Values(copies))...)
	if err != nil {
		return nil, err
	}
	for _, match := range libraryPath.FindAllStringSubmatch(needed, -1) {
		copies[match[1]] = match[1]
		if dir, library := filepath.Split(match[1]); library == "libc.so.6" {
			// The known agents need these as well.
			for _, library := range strings.Fields("libm.so.6 libdl.so.2 libpthread.so.0 librt.so.1 libgcc_s.so.1 libssl.so.3 libcrypto.so.3") {
				copies[dir+library] = dir + library
			}
		}
	}
	files := []File{
		{Name: "tmp/", Mode: 0o1777},
		{Name: "root/", Mode: 0o700},
		{Name: "bin", Link: "usr/bin"},
		{Name: "etc/passwd", Body: "root:x:0:0::/root:/bin/sh\n"},
		{Name: "usr/share/git-core/templates/"},
		{Name: "usr/bin/git-upload-pack", Link: "git"},
		{Name: core[1:] + "/git", Link: "/usr/bin/git"},
	}
	for _, to := range slices.Sorted(maps.Keys(copies)) {
		body, err := os.ReadFile(copies[to])
		if err != nil {
			return nil, err
		}
		files = append(files, File{Name: to[1:], Body: string(body), Mode: 0o755})
	}
	return files, nil
}

// AgentCache returns the XDG_CACHE_HOME with which `paddock agent add` finds the known agents
// without a network.
func AgentCache(tb testing.TB) string {
	tb.Helper()
	goMod, err := output("go", "env", "GOMOD")
	must(tb, err)
	cache := filepath.Join(filepath.Dir(goMod), ".cache")
	if _, err := os.Stat(filepath.Join(cache, "paddock", "npm")); err != nil {
		tb.Fatalf("the known agents are missing: run make setup: %v", err)
	}
	return cache
}

func output(program string, args ...string) (string, error) {
	out, err := exec.Command(program, args...).Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w", program, err)
	}
	return strings.TrimSpace(string(out)), nil
}
