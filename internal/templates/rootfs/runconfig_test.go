package rootfs_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	"github.com/paddock-dev/paddock/internal/templates/rootfs"
)

func (s *server) pushConfig(t *testing.T, repo string, c v1.Config, layer []byte) string {
	t.Helper()
	im, err := mutate.Config(imageOf(t, runtime.GOARCH, gzipLayer(t, layer)), c)
	if err != nil {
		t.Fatal(err)
	}
	return s.push(t, repo, im)
}

func set(names ...string) map[string]struct{} {
	m := map[string]struct{}{}
	for _, name := range names {
		m[name] = struct{}{}
	}
	return m
}

func TestWorkingDirAndVolumesAreCreatedForTheUser(t *testing.T) {
	layer := archive(t, file("etc/passwd", "app:x:1000:100::/:\n"), dir("kept"), dir("run"), symlink("link", "/run"), file("plain", "x"))
	ref := newServer(t).pushConfig(t, "dirs", v1.Config{User: "app", WorkingDir: "srv/app/", Volumes: set("/data", "/kept", "/link/db", "/plain", "/")}, layer)
	r := request(t, ref)
	b := mustWrite(t, r)
	for path, want := range map[string]string{"srv": "40755 0:0", "srv/app": "40755 1000:100", "data": "40755 1000:100", "run/db": "40755 1000:100", "kept": "40755 0:0"} {
		s, err := b.im.Lookup(path)
		if got := fmt.Sprintf("%o %d:%d", s.Mode, s.UID, s.GID); err != nil || got != want {
			t.Errorf("%s is %s, %v; want %s", path, got, err, want)
		}
	}
	if left := b.Receipt.NotWritten; len(left) != 1 || !strings.Contains(left[0], `"/plain"`) {
		t.Errorf("not written: %q", left)
	}
	r.GuestPath = ""
	if _, err := mustWrite(t, r).im.Lookup("data"); err == nil {
		t.Error("an image without a guest has more than its layers")
	}
}

func TestConfigWarnings(t *testing.T) {
	s, layer := newServer(t), archive(t, file("a", "x"))
	for i, c := range []struct {
		config  v1.Config
		exposed []int
		want    []string
	}{
		{config: v1.Config{Entrypoint: []string{""}, Hostname: "h", Tty: true, ArgsEscaped: true, Shell: []string{"bash"}, Healthcheck: &v1.HealthConfig{Test: []string{"NONE"}}}},
		{config: v1.Config{ExposedPorts: set("80/tcp", "81")}, exposed: []int{80, 81}},
		{config: v1.Config{ExposedPorts: set("80/tcp")}, want: []string{`"80/tcp": EXPOSE opens no port`}},
		{config: v1.Config{ExposedPorts: set("80/tcp", "81/tcp", "53/udp")}, exposed: []int{80}, want: []string{`ExposedPorts "81/tcp": EXPOSE opens no port`, `"53/udp": only TCP`}},
		{
			config: v1.Config{
				Volumes: set("/a\x1b"), Env: []string{"A=", "BARE"}, Healthcheck: &v1.HealthConfig{Test: []string{"CMD", "true"}},
				Labels: map[string]string{"a": "b"}, NetworkDisabled: true, OnBuild: []string{"RUN x"}, StopSignal: "SIGQUIT",
			},
			want: []string{`Volumes "/a\x1b"`, `Env "BARE":`, "Healthcheck", "Labels", "NetworkDisabled", "OnBuild", "StopSignal"},
		},
	} {
		im, err := rootfs.Resolve(t.Context(), request(t, s.pushConfig(t, fmt.Sprint("warn", i), c.config, layer)))
		if err != nil {
			t.Fatal(err)
		}
		got := im.Warnings(c.exposed)
		if err := im.Close(); err != nil || len(got) != len(c.want) || len(im.Config.Entrypoint) > 0 {
			t.Fatalf("case %d: warnings %q, entrypoint %q, %v", i, got, im.Config.Entrypoint, err)
		}
		for j, want := range c.want {
			if !strings.Contains(got[j], want) {
				t.Errorf("case %d: %q lacks %q", i, got[j], want)
			}
		}
	}
}
