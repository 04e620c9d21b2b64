package main

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/cluster"
	dockerfiles "github.com/paddock-dev/paddock/test/dockerfiles/rig"
)

// Each template adds a file of random data to each of these directories, 1 MB in all.
const (
	addedDirs  = "etc opt root usr/bin usr/lib usr/sbin usr/share usr/share/doc var/cache var/lib"
	addedBytes = 100_000
)

type storageRig struct {
	*dockerfiles.Rig
	tb cluster.TB
}

// storage measures, through the CLI of a real installation, what templates on Debian add to the store and
// how long an identical build takes.
func storage(ctx context.Context, o options) (figures []bench.Figure) {
	bench.Check(cluster.Standalone(ctx, func(tb cluster.TB) {
		r := storageRig{dockerfiles.New(tb, cluster.Options{}), tb}
		r.PushBase("debian")
		figures = []bench.Figure{r.storedShare(o.rounds), r.identical(o.rounds)}
	}))
	return figures
}

func (r storageRig) storedShare(rounds int) bench.Figure {
	script := fmt.Sprintf("for d in %s; do head -c %d /dev/urandom >/$d/added; done", addedDirs, addedBytes)
	build := func(from string) {
		dir := r.tb.TempDir()
		r.Check(os.WriteFile(filepath.Join(dir, "Dockerfile"), fmt.Appendf(nil, "FROM %s\nRUN %s # %s\nCMD sleep 86400\n", from, script, rand.Text()), 0o600))
		r.Build("built", dir)
	}
	base := r.growth(1, func() { r.AddTemplate("base", r.Registry+"/debian", "--cmd", "sleep", "--arg", "86400") })
	var worst float64
	var notes []string
	for _, kind := range []struct {
		name string
		add  func()
	}{
		{"image layer", func() { r.AddTemplate("layered", r.pushLayer(), "--cmd", "sleep", "--arg", "86400") }},
		{"FROM an image", func() { build(r.Registry + "/debian") }},
		{"FROM a template", func() { build("base") }},
		{"commit", func() {
			id := strings.TrimSpace(r.Must("sandbox", "create", "base"))
			r.Must("sandbox", "exec", id, "--", "sh", "-c", script)
			r.Must("tpl", "commit", id)
			r.Must("sandbox", "delete", id)
		}},
	} {
		first := r.growth(1, kind.add)
		each := r.growth(rounds, kind.add)
		worst, notes = max(worst, each), append(notes, fmt.Sprintf("%s %.1f MB (the first: %.1f)", kind.name, each/1e6, first/1e6))
	}
	return bench.Figure{
		Name: "templates.stored_share", Value: worst / base, Unit: "x", N: rounds,
		Note: fmt.Sprintf("growth of the artifact directory, with the build cache, for each further template that adds 1 MB, over the base's %.0f MB; the worst of: %s; a first build also caches its base", base/1e6, strings.Join(notes, ", ")),
	}
}

// growth returns the mean disk space that a call of add takes in the store.
func (r storageRig) growth(rounds int, add func()) float64 {
	before := r.stored()
	for range rounds {
		add()
	}
	return float64(r.stored()-before) / float64(rounds)
}

func (r storageRig) stored() (n int64) {
	r.Check(filepath.Walk(filepath.Join(r.DataDir, "artifacts"), func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			n += info.Sys().(*syscall.Stat_t).Blocks * 512
		}
		return err
	}))
	return n
}

// pushLayer pushes Debian with a new layer, and returns its reference.
func (r storageRig) pushLayer() string {
	var archive bytes.Buffer
	w, data := tar.NewWriter(&archive), make([]byte, addedBytes)
	for dir := range strings.FieldsSeq(addedDirs) {
		_, _ = rand.Read(data) // never fails
		r.Check(w.WriteHeader(&tar.Header{Name: dir + "/added", Mode: 0o644, Size: addedBytes}))
		_, err := w.Write(data)
		r.Check(err)
	}
	r.Check(w.Close())
	repository, err := name.NewRepository(r.Registry+"/debian", name.Insecure)
	r.Check(err)
	image, err := remote.Image(repository.Tag("latest"))
	r.Check(err)
	image, err = mutate.AppendLayers(image, static.NewLayer(archive.Bytes(), types.DockerUncompressedLayer))
	r.Check(err)
	tag := repository.Tag(rand.Text())
	r.Check(remote.Write(tag, image))
	return tag.String()
}

// identical builds the apt Dockerfile in turns without the cache, and again unchanged.
func (r storageRig) identical(rounds int) bench.Figure {
	dir := r.Context("apt")
	var cold, identical []time.Duration
	var added float64
	timed := func(all *[]time.Duration, flags ...string) float64 {
		return r.growth(1, func() {
			start := time.Now()
			r.Build("own", dir, flags...)
			*all = append(*all, time.Since(start))
		})
	}
	for range rounds {
		timed(&cold, "--no-cache")
		added += timed(&identical)
	}
	return bench.Figure{
		Name: "build.identical_vs_cold", Value: bench.P50(identical) / bench.P50(cold), Unit: "x", N: rounds,
		Note: fmt.Sprintf("tpl build of apt on Debian until READY, with the base pulled: unchanged %s, which stored %.0f bytes; --no-cache %s", bench.Range(identical), added, bench.Range(cold)),
	}
}
