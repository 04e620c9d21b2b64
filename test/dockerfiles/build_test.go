package dockerfiles

import (
	"archive/tar"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/dockerfiles/rig"
	"github.com/paddock-dev/paddock/test/tier"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestBuild(t *testing.T) {
	r := rig.New(t, cluster.Options{Env: []string{"PADDOCK_TEMPLATE_MAX_UPLOAD_MIB=8"}})
	t.Run("rejected before a job", func(t *testing.T) { rejected(t, r.For(t)) })
	t.Run("flags", func(t *testing.T) { flags(t, r.For(t)) })
	t.Run("network", func(t *testing.T) { network(t, r.For(t)) })
	t.Run("triggers", func(t *testing.T) { triggers(t, r.For(t)) })
}

// TestAsBuildah is long because both builders unpack two Debian images.
func TestAsBuildah(t *testing.T) {
	tier.Long(t)
	r := rig.New(t, cluster.Options{})
	r.PushBase("debian")
	r.PushBase("tools")
	for _, shape := range []struct{ name, proof string }{{"apt", "/srv/app/greeting"}, {"npm", "/app/dist/page.txt"}, {"compiled", "/bin/server"}, {"mounts", "/app/installed"}} {
		t.Run(shape.name, func(t *testing.T) {
			r, out := r.For(t), t.TempDir()
			dir := r.Context(shape.name)
			r.Buildah(dir, "oci:"+out+"/buildah", "--disable-compression")
			r.Build(shape.name, dir)
			r.Must("tpl", "export", shape.name, "oci:"+out+"/paddock")
			want, got := describe(t, out+"/buildah"), describe(t, out+"/paddock")
			if got[shape.proof] == "" {
				t.Errorf("%s is missing", shape.proof)
			}
			all := maps.Clone(want)
			maps.Copy(all, got)
			for _, name := range slices.Sorted(maps.Keys(all)) {
				if got[name] != want[name] {
					t.Errorf("%s: %q, but buildah has %q", name, got[name], want[name])
				}
			}
		})
	}
}

// ofTheRuntime matches the mount points that each builder provides in its own way.
var ofTheRuntime = regexp.MustCompile(`^/((dev|proc|sys)(/.*)?|run|run/\.containerenv|etc/(hosts|hostname|resolv\.conf))?$`)

// describe returns the configuration of the image in an OCI layout, and its files by path.
func describe(t *testing.T, dir string) map[string]string {
	t.Helper()
	index, err := layout.ImageIndexFromPath(dir)
	check(t, err)
	manifest, err := index.IndexManifest()
	check(t, err)
	image, err := index.Image(manifest.Manifests[0].Digest)
	check(t, err)
	file, err := image.ConfigFile()
	check(t, err)
	c := file.Config
	all := map[string]string{
		"Entrypoint": fmt.Sprintf("%q", c.Entrypoint), "Cmd": fmt.Sprintf("%q", c.Cmd), "Env": fmt.Sprintf("%q", slices.Sorted(slices.Values(c.Env))),
		"User": c.User, "WorkingDir": cmp.Or(c.WorkingDir, "/"), "ExposedPorts": fmt.Sprint(c.ExposedPorts),
	}
	stream := mutate.Extract(image)
	defer stream.Close()
	files, hardLinks := tar.NewReader(stream), map[string]string{}
	for h, err := files.Next(); !errors.Is(err, io.EOF); h, err = files.Next() {
		check(t, err)
		sum := sha256.New()
		_, err = io.Copy(sum, files) // the test's own images
		check(t, err)
		switch name := path.Join("/", h.Name); {
		case ofTheRuntime.MatchString(name):
		case h.Typeflag == tar.TypeLink:
			hardLinks[name] = path.Join("/", h.Linkname)
		case h.Typeflag == tar.TypeSymlink:
			all[name] = fmt.Sprintf("%d:%d -> %s", h.Uid, h.Gid, h.Linkname)
		default:
			all[name] = fmt.Sprintf("%d:%d %s %.8x", h.Uid, h.Gid, h.FileInfo().Mode(), sum.Sum(nil))
		}
	}
	for name, target := range hardLinks {
		all[name] = all[target]
	}
	// Every template has /etc and /tmp, and the parents that its archives leave out.
	imply := func(dir string, mode os.FileMode) {
		all[dir] = cmp.Or(all[dir], fmt.Sprintf("0:0 %s %.8x", os.ModeDir|mode, sha256.Sum256(nil)))
	}
	imply("/etc", 0o755)
	imply("/tmp", os.ModeSticky|0o777)
	for _, name := range slices.Collect(maps.Keys(all)) {
		for dir := path.Dir(name); len(dir) > 1; dir = path.Dir(dir) {
			imply(dir, 0o755)
		}
	}
	return all
}

func context(t *testing.T, dockerfile string) string {
	t.Helper()
	dir := t.TempDir()
	check(t, os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte(dockerfile), 0o644))
	return dir
}

func rejected(t *testing.T, r *rig.Rig) {
	for instruction, want := range map[string]string{
		"RUN --security=insecure true": "line 2: RUN --security=insecure is not supported",
		"COPY absent /":                `line 2: "absent" is not in the build context`,
		"COPY link /":                  `line 2: the link "link" leads out of the build context`,
		"COPY large /":                 "the build context has 9 MiB; the limit is 8 MiB",
	} {
		dir := context(t, "FROM scratch\n"+instruction+"\n")
		check(t, os.Symlink("../outside", filepath.Join(dir, "link")))
		check(t, os.WriteFile(filepath.Join(dir, "large"), make([]byte, 9<<20), 0o644))
		if got := r.Try("tpl", "build", "--alias", "rejected", dir); got.Code == 0 || !strings.Contains(got.Stderr, want) {
			t.Errorf("%s: %+v, want %s", instruction, got, want)
		}
	}
	if list := r.Must("tpl", "list"); strings.Contains(list, "rejected") {
		t.Errorf("a job was submitted:\n%s", list)
	}
	got := r.Try("tpl", "build", context(t, "FROM "+r.Registry+"/busybox\nUSER nobdy\n"))
	if strings.Count(got.Stderr, `line 2: USER "nobdy": the user is not in /etc/passwd`) != 1 || got.Code == 0 {
		t.Errorf("want the server's error once: %+v", got)
	}
}

func flags(t *testing.T, r *rig.Rig) {
	dir := context(t, "\ufeff"+strings.ReplaceAll(`arg REGISTRY
from $REGISTRY/busybox as wanted
arg WORD
copy Dockerfile /
run --mount=type=secret,id=token <<EOF
printf '\033[2J%s-%s\n' $WORD $(busybox wc -c </run/secrets/token)
EOF
cmd sleep 86400
from wanted
run exit 1
`, "\n", "\r\n"))
	secret := filepath.Join(t.TempDir(), "token")
	check(t, os.WriteFile(secret, []byte("12345"), 0o600))
	args := []string{"--target", "wanted", "--build-arg", "WORD=word", "--secret", "id=token,src=" + secret}
	if log := r.Build("flags", dir, args...); !strings.Contains(log, "word-5") || strings.Contains(log, "\x1b") {
		t.Errorf("the first build: %q", log)
	}
	if log := r.Build("flags", dir, args...); strings.Contains(log, "word-5") || !strings.Contains(log, "of which 0 KiB were sent") {
		t.Errorf("the second build: %q", log)
	}
	if log := r.Build("flags", dir, append(args, "--no-cache")...); !strings.Contains(log, "word-5") {
		t.Errorf("with --no-cache: %q", log)
	}
}

func triggers(t *testing.T, r *rig.Rig) {
	repository, err := name.NewRepository(r.Registry+"/busybox", name.Insecure)
	check(t, err)
	image, err := remote.Image(repository.Tag("latest"))
	check(t, err)
	image, err = mutate.Config(image, v1.Config{OnBuild: []string{"COPY . /app", "RUN echo found /app/*"}})
	check(t, err)
	check(t, remote.Write(repository.Tag("onbuild"), image))
	dir := context(t, "FROM "+r.Registry+"/busybox:onbuild\nCMD sleep 86400\n")
	if got := r.Try("tpl", "build", dir); got.Code == 0 || !strings.Contains(got.Stderr, "--whole-context") {
		t.Errorf("with a part of the context: %+v", got)
	}
	if log := r.Build("triggers", dir, "--whole-context"); !strings.Contains(log, "found /app/Dockerfile") {
		t.Errorf("with the whole context:\n%s", log)
	}
}
