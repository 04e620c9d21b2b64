package runs

import (
	"archive/tar"
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// pushFeature publishes a feature in the format of the specification.
func pushFeature(c *cluster.Cluster, reference, metadata, script string) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, file := range [][2]string{{"./devcontainer-feature.json", metadata}, {"./install.sh", script}} {
		c.Check(w.WriteHeader(&tar.Header{Name: file[0], Mode: 0o644, Size: int64(len(file[1]))}))
		_, err := w.Write([]byte(file[1]))
		c.Check(err)
	}
	c.Check(w.Close())
	artifact, err := mutate.AppendLayers(mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), "application/vnd.devcontainers"),
		static.NewLayer(archive.Bytes(), "application/vnd.devcontainers.layer.v1+tar"))
	c.Check(err)
	ref, err := name.ParseReference(reference, name.Insecure)
	c.Check(err)
	c.Check(remote.Write(ref, artifact))
}

// pushDevImage publishes an image like the official ones: its USER is root, and its label names another
// user. That user's uid is 1001, because 1000 is taken.
func pushDevImage(t *testing.T, c *cluster.Cluster) (reference string) {
	ref, err := name.ParseReference(service.GitImage(t, service.Registry(t),
		service.File{Name: "usr/bin/apt-get", Mode: 0o755, Body: "#!/bin/sh\n[ $(id -u) = 0 ] && echo $2 >>/etc/packages\n"},
		service.File{Name: "etc/group", Body: "root:x:0:dev\ndev:x:1001:\ntools:x:500:dev\ndocker:x:501:dev\n"},
	), name.Insecure)
	c.Check(err)
	image, err := remote.Image(ref)
	c.Check(err)
	file, err := image.ConfigFile()
	c.Check(err)
	file.Config.Labels = map[string]string{"devcontainer.metadata": `[{"remoteUser": "dev", "remoteEnv": {"LABEL": "inherited"}, "postStartCommand": "id -un >/tmp/started"}]`}
	image, err = mutate.Config(image, file.Config)
	c.Check(err)
	c.Check(remote.Write(ref, image))
	return ref.Name()
}

func TestDevcontainerWithUserAndFeatures(t *testing.T) {
	tier.Long(t)
	c := cluster.New(t, cluster.Options{})
	features := c.Registry + "/features/"
	pushFeature(c, features+"base:1", `{"id": "base", "options": {"tool-version": {"default": "1"}, "color": {"default": "red"}}, "containerEnv": {"PATH": "/opt/base:${PATH}"}}`,
		"#!/bin/sh\nmkdir /opt/base; echo echo $TOOL_VERSION $COLOR $_REMOTE_USER $_REMOTE_USER_HOME $_CONTAINER_USER >/opt/base/tool; chmod +x /opt/base/tool; echo base >>/etc/order; rm -rf /tmp/*\n")
	pushFeature(c, features+"broken:latest", `{"id": "broken", "containerEnv": {"BROKEN": "set"}}`, "#!/bin/sh\necho broken >>/etc/order; echo no such release; exit 7\n")
	r := newSetupRepo(t, c, "exit 9")
	r.commit(".devcontainer/devcontainer.json", `{
	"build": {"dockerfile": "Dockerfile"},
	"features": {"./addon": {}},
	"postCreateCommand": "id -un >>/etc/installer && apt-get install vim && mkdir /opt/cache/pkg",
	"postStartCommand": "exit 5"
}`,
		".devcontainer/Dockerfile", "FROM "+pushDevImage(t, c)+`
RUN printf 'ubuntu:x:1000:1000::/home/ubuntu:/bin/sh\ndev:x:1001:1001::/home/dev:/bin/sh\n' >>/etc/passwd && mkdir -p /home/dev /home/ubuntu /opt/tools /opt/cache && \
    echo rc >/home/dev/.toolrc && echo true >/home/dev/.profile && chown -R dev /home/dev /opt/cache && chown ubuntu /home/ubuntu && chown :tools /opt/tools && chmod 775 /opt/tools
`,
		".devcontainer/addon/devcontainer-feature.json", fmt.Sprintf(`{"id": "addon", "privileged": true, "dependsOn": {%q: {"tool-version": 2}},
	"entrypoint": "id -u >/tmp/entered", "onCreateCommand": "touch /opt/tools/addon; exit 6"}`, features+"base:1"),
		".devcontainer/addon/install.sh", "tool >/dev/null && echo addon >>/etc/order\n")

	const look = `id -u; id -un; id -G; echo $HOME $LABEL $BROKEN; sh -lc tool; cat ~/.toolrc /workspace/home/.toolrc /etc/order /etc/installer /etc/packages /tmp/started /tmp/entered; ` +
		`touch /opt/tools/addon /opt/tools/a /opt/cache/pkg/a && echo writable; touch /etc/a /home/ubuntu/a 2>&1 | wc -l; grep CapEff /proc/self/status | tr -d 0`
	const want = "1000 dev 1000 500 1001 /home/dev inherited 2 red dev /home/dev root rc rc base addon dev vim dev 0 writable 2 CapEff:"
	for _, status := range []string{"succeeded", "cached"} {
		run, stderr, said := runDevcontainer(t, c, look, "--repo", r.dir)
		wantEqual(t, "the agent's output", said, want)
		wantEqual(t, "the setup", run.SetupStatus, status)
		wantEqual(t, "a needless warning", strings.Contains(c.Output(run.ID), "sets variables"), false)
		wantEqual(t, "a build", strings.Contains(stderr, "Building"), status != "cached")
		wantContains(t, stderr, "./addon asks for privileged")
		for _, text := range []string{"The run continues", "postStartCommand failed with status 5", "onCreateCommand of ./addon failed during setup"} {
			wantContains(t, c.Output(run.ID), text)
		}
	}

	// Without an image, features go on top of the template base.
	for _, failing := range [][2]string{{"broken", ": its script exited with status 7; its last output: no such release"}, {"late", ""}} {
		r.commit(".devcontainer/devcontainer.json", fmt.Sprintf(`{"features": {%q: {}, %q: {}}, "postCreateCommand": "id -u >~/installer"}`, features+"base:1", features+failing[0]))
		refused := c.Try(c.RunArgs("say hello", "--detach", "--template=", "--devcontainer", "--repo", r.dir)...)
		wantEqual(t, "a run without a feature", refused.Stdout, "")
		wantContains(t, refused.Stderr, failing[0]+" cannot be installed"+failing[1])
	}
	pushFeature(c, features+"late", `{"id": "late"}`, "echo late >>/etc/order")
	_, _, said := runDevcontainer(t, c, "cat /etc/order ~/installer", "--repo", r.dir)
	wantEqual(t, "the features", said, "base late 1000")
}
