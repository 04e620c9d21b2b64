package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"

	"github.com/paddock-dev/paddock/bench"
)

// environment is an image of scripts/bench-images.sh, with a test for its tasks.
type environment struct{ tag, testFile, test, command string }

var environments = []environment{
	{
		"python", "test_task.py",
		"import numpy, sympy\ndef test_solve():\n    assert sympy.solve('x**2 - 4') == [-2, 2]\n    assert numpy.linalg.det(numpy.eye(50)) == 1\n",
		"python3 -m pytest -q -p no:cacheprovider test_task.py",
	},
	{
		"node", "task.test.js",
		"const ts = require('/ci/node_modules/typescript');\ntest('compiles', () => expect(ts.transpile('let a: number = 1')).toContain('a = 1'));\n",
		`/ci/node_modules/.bin/jest --config '{"rootDir": "/task", "transform": {}}' task.test.js`,
	},
	{
		"cpp", "task_test.cc",
		"#include <gtest/gtest.h>\n#include <openssl/crypto.h>\nTEST(Task, Links) { EXPECT_GT(OPENSSL_version_major(), 0u); }\n",
		"g++ task_test.cc -lgtest_main -lgtest -lcrypto -o /tmp/test && /tmp/test",
	},
}

// taskImage is the image of one task.
type taskImage struct {
	environment
	name, ref string
	layers    map[string]int64 // unpacked sizes by digest
}

// imageServer is a registry that serves files as they are.
type imageServer struct {
	dir       string // of the blobs that it adds
	host      string
	files     map[string]string // paths by digest
	manifests map[string][]byte // by tag and by digest
}

// newImageServer returns a registry whose images must be added before the first pull.
func newImageServer(dir string) *imageServer {
	s := &imageServer{dir: dir, files: map[string]string{}, manifests: map[string][]byte{}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if m, ok := s.manifests[path.Base(r.URL.Path)]; ok {
			w.Header().Set("Content-Type", manifestType)
			w.Header().Set("Docker-Content-Digest", digestOf(m))
			_, _ = w.Write(m) // the client reports a failure
		} else if file, ok := s.files[path.Base(r.URL.Path)]; ok {
			http.ServeFile(w, r, file)
		} else if r.URL.Path != "/v2/" {
			http.NotFound(w, r)
		}
	}))
	bench.Cleanup(func() error { server.Close(); return nil })
	s.host = strings.TrimPrefix(server.URL, "http://")
	return s
}

func digestOf(b []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(b)) }

func (s *imageServer) addBlob(mediaType string, b []byte) blob {
	digest := digestOf(b)
	s.files[digest] = filepath.Join(s.dir, digest)
	bench.Check(os.WriteFile(s.files[digest], b, 0o600))
	return blob{mediaType, digest, int64(len(b))}
}

func (s *imageServer) addImage(tag string, layers []blob, diffIDs []string) (ref string) {
	config := bench.Must(json.Marshal(map[string]any{
		"architecture": runtime.GOARCH, "os": "linux", "rootfs": map[string]any{"type": "layers", "diff_ids": diffIDs},
		"config": map[string]any{"Cmd": []string{"sleep", "86400"}, "Env": []string{"PATH=/usr/local/bin:/usr/bin:/bin"}},
	}))
	m := bench.Must(json.Marshal(map[string]any{"schemaVersion": 2, "mediaType": manifestType, "layers": layers, "config": s.addBlob("application/vnd.oci.image.config.v1+json", config)}))
	s.manifests[tag], s.manifests[digestOf(m)] = m, m
	return s.host + "/tasks:" + tag
}

// addTasks adds n images, which take turns among the environments of an OCI layout.
func (s *imageServer) addTasks(layoutDir string, n int) (tasks []taskImage) {
	index := bench.Must(layout.ImageIndexFromPath(layoutDir))
	byTag := map[string]v1.Image{}
	for _, d := range bench.Must(index.IndexManifest()).Manifests {
		byTag[d.Annotations["org.opencontainers.image.ref.name"]] = bench.Must(index.Image(d.Digest))
	}
	for i := range n {
		task := taskImage{environment: environments[i%len(environments)], name: taskName(i), layers: map[string]int64{}}
		var layers []blob
		var diffIDs []string
		for k, l := range bench.Must(byTag[task.tag].Manifest()).Layers {
			s.files[l.Digest.String()] = filepath.Join(layoutDir, "blobs", "sha256", l.Digest.Hex)
			layers = append(layers, blob{string(l.MediaType), l.Digest.String(), l.Size})
			diffIDs = append(diffIDs, bench.Must(byTag[task.tag].ConfigFile()).RootFS.DiffIDs[k].String())
		}
		archive := taskLayer(i, task.environment)
		var compressed bytes.Buffer
		w := bench.Must(gzip.NewWriterLevel(&compressed, gzip.BestSpeed))
		bench.Must(w.Write(archive))
		bench.Check(w.Close())
		layers = append(layers, s.addBlob(layerType+"+gzip", compressed.Bytes()))
		for _, l := range layers {
			task.layers[l.Digest] = unpackedSize(s.files[l.Digest])
		}
		task.ref = s.addImage(task.name, layers, append(diffIDs, digestOf(archive)))
		tasks = append(tasks, task)
	}
	return tasks
}

// unpackedSize reads the trailer of a gzip file of less than 4 GiB.
func unpackedSize(file string) int64 {
	f := bench.Must(os.Open(file))
	defer f.Close()
	var size uint32
	bench.Must(f.Seek(-4, io.SeekEnd))
	bench.Check(binary.Read(f, binary.LittleEndian, &size))
	return int64(size)
}

// goPackages are directories of the base. Each task deletes one, and changes a file of another.
var goPackages = strings.Fields("bufio bytes context errors expvar flag fmt hash html image io log math mime os path regexp sort strconv strings")

// taskLayer adds a checkout of about 12 MB: this repository's sources of one directory, each changed, and a Git
// pack. It also changes and deletes files of the base.
func taskLayer(n int, env environment) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	add := func(name string, data []byte) {
		bench.Check(w.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(data))}))
		bench.Must(w.Write(data))
	}
	add("etc/passwd", fmt.Appendf(nil, "root:x:0:0::/root:/bin/sh\ntask:x:%d:100::/task:/bin/sh\n", 1000+n))
	add("task/"+env.testFile, []byte(env.test))
	add("task/name", []byte(taskName(n)))
	pack := make([]byte, 4*mib)
	bench.Must(rand.NewChaCha8([32]byte{byte(n), byte(n >> 8)}).Read(pack))
	add("task/.git/objects/pack/objects.pack", pack)
	bench.Check(filepath.WalkDir("internal", func(name string, _ fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(name, ".go") && b.Len() < 12*mib {
			add("task/"+name, fmt.Appendf(bench.Must(os.ReadFile(name)), "// %d\n", n))
		}
		return err
	}))
	const sources = "usr/share/go-1.19/src/"
	add(sources+".wh."+goPackages[n%len(goPackages)], nil)
	changed := goPackages[(n+7)%len(goPackages)]
	add(sources+changed+"/example_test.go", fmt.Appendf(nil, "package %s_test // %d\n", changed, n))
	bench.Check(w.Close())
	return b.Bytes()
}
