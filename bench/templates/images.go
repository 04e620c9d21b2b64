package main

import (
	"archive/tar"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/paddock-dev/paddock/bench"
)

const (
	mib         = 1 << 20
	layerType   = "application/vnd.oci.image.layer.v1.tar" // not compressed: how fast images are made is bench/rootfs's to say
	smallMean   = 12 << 10
	bigShare    = 60 // one file in so many is big
	namesPerDir = 64
)

// layerPlan is one layer: so many bytes of files that nothing can make smaller.
type layerPlan struct {
	name  string
	bytes int64
	seed  byte
}

// version returns the layers of one version of the image. Three layers add up to size,
// and the one called app has about 1 MB and is another in each version. It grows by more
// than a chunk, so that all that lies over it moves: the worst that a layer of
// this size can do.
func version(n byte, size int64) []layerPlan {
	return []layerPlan{
		{"base", size * 12 / 67, 1},
		{"tools", size * 28 / 67, 2},
		{"app", 700 * 1024 * int64(n), 100 + n},
		{"data", size * 27 / 67, 4},
	}
}

// blob is what a manifest says of a file of the registry.
type blob struct {
	MediaType string `json:"mediaType"`
	Digest    string `json:"digest"`
	Size      int64  `json:"size"`
}

const manifestType = "application/vnd.oci.image.manifest.v1+json"

// makeImages writes the blobs of both versions as a registry keeps them, and
// returns their manifests.
func makeImages(dir string, size int64) (manifests [][]byte) {
	blobs := filepath.Join(dir, "sha256")
	bench.Check(os.MkdirAll(blobs, 0o700))
	made := map[byte]blob{}
	for n := byte(1); n <= 2; n++ {
		var layers []blob
		var ids []string
		for _, l := range version(n, size) {
			b, ok := made[l.seed]
			if !ok {
				b = writeLayer(blobs, l)
				made[l.seed] = b
			}
			layers, ids = append(layers, b), append(ids, b.Digest)
		}
		config := bench.Must(json.Marshal(map[string]any{
			"architecture": "amd64", "os": "linux", "config": map[string]any{"Cmd": []string{"/bin/true"}}, "rootfs": map[string]any{"type": "layers", "diff_ids": ids},
		}))
		sum := sha256.Sum256(config)
		name := hex.EncodeToString(sum[:])
		bench.Check(os.WriteFile(filepath.Join(blobs, name), config, 0o600))
		manifests = append(manifests, bench.Must(json.Marshal(map[string]any{
			"schemaVersion": 2, "mediaType": manifestType, "layers": layers,
			"config": blob{MediaType: "application/vnd.oci.image.config.v1+json", Digest: "sha256:" + name, Size: int64(len(config))},
		})))
	}
	return manifests
}

// writeLayer writes a layer as images have them: many small files, a few big
// ones.
func writeLayer(blobs string, l layerPlan) blob {
	f := bench.Must(os.CreateTemp(blobs, "layer-"))
	sum := sha256.New()
	w := tar.NewWriter(io.MultiWriter(f, sum))
	bytes := rand.NewChaCha8([32]byte{l.seed})
	sizes := rand.New(bytes) // the same in every run
	when := time.Unix(1_700_000_000, 0)
	left := l.bytes
	for i := 0; left > 0; i++ {
		size := int64(sizes.ExpFloat64() * smallMean)
		if i%bigShare == bigShare-1 {
			size = int64(sizes.ExpFloat64() * 2 * mib)
		}
		size = min(size, left)
		left -= max(size, 1)
		if i%namesPerDir == 0 {
			bench.Check(w.WriteHeader(&tar.Header{Name: fmt.Sprintf("%s/%03d/", l.name, i/namesPerDir), Typeflag: tar.TypeDir, Mode: 0o755, ModTime: when}))
		}
		bench.Check(w.WriteHeader(&tar.Header{Name: fmt.Sprintf("%s/%03d/file-%06d", l.name, i/namesPerDir, i), Typeflag: tar.TypeReg, Mode: 0o644, Size: size, ModTime: when}))
		bench.Must(io.CopyN(w, bytes, size))
	}
	bench.Check(w.Close())
	size, name := bench.Must(f.Seek(0, io.SeekCurrent)), hex.EncodeToString(sum.Sum(nil))
	bench.Check(f.Close())
	bench.Check(os.Rename(f.Name(), filepath.Join(blobs, name)))
	return blob{MediaType: layerType, Digest: "sha256:" + name, Size: size}
}
