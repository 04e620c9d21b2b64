package devcontainer

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

// recorder stands in for the server where a test is about what the CLI asks of it. Real builds are in test/runs.
type recorder struct {
	image  client.TemplateImage // of the first build
	refuse error                // fails the later ones
	builds []*Build
}

func (r *recorder) Get(context.Context, string) (client.Template, error) {
	return client.Template{}, fault.TemplateNotFound
}

func (r *recorder) Reuse(context.Context, string) (client.Template, bool, error) {
	return client.Template{}, false, nil
}

func (r *recorder) Build(_ context.Context, alias string, b *Build) (client.Template, error) {
	im := r.image
	if r.builds = append(r.builds, b); len(r.builds) > 1 {
		if im.DevcontainerMetadata = b.Spec.Args["METADATA"]; r.refuse != nil {
			return client.Template{}, r.refuse
		}
	}
	return client.Template{TemplateID: fmt.Sprint("tpl-", len(r.builds)), Alias: alias, Image: &im}, nil
}

func prepare(t *testing.T, all files, server *recorder) (env Environment, warnings string) {
	t.Helper()
	c, err := read(t, all, Options{})
	check(t, err)
	env, err = c.Prepare(t.Context(), server)
	check(t, err)
	return env, strings.Join(c.Warnings(), "\n")
}

var installStep = regexp.MustCompile(`run\.sh","([^"]+)"`)

func TestFeatureOrder(t *testing.T) {
	all := files{}
	for name, metadata := range map[string]string{
		"a": `{"installsAfter": ["./old", "./absent"]}`, "b": `{"dependsOn": {"./d": {"x": 1}}}`, "c": `{"legacyIds": ["old"]}`, "d": `{}`,
		"loop": `{"dependsOn": {"./pool": {}}}`, "pool": `{"dependsOn": {"./loop": {}}}`, "after": `{"installsAfter": ["./loop"]}`,
		"orphan": `{"dependsOn": {"./absent": {}}}`, "broken": `{"options": 1}`, "env": `{"containerEnv": {"A": "${"}}`,
	} {
		all[".devcontainer/"+name+"/"+featureFile], all[".devcontainer/"+name+"/install.sh"] = metadata, "true"
	}
	for _, c := range []struct{ properties, order, warning string }{
		{`{"./a": {}, "./b": {}, "./c": {}}`, "c d a b", ""},
		{`{"./a": {}, "./b": {}, "./c": {}}, "overrideFeatureInstallOrder": ["./b", "./d"]`, "d b c a", ""},
		{`{"./b": true, "./d": {"x": "1"}, "./c": false}`, "d b", ""},
		{`{"./b": {}, "./d": "2"}`, "d d b", ""},
		{`["./c"], "postStartCommand": 1`, "", "features: must be an object; it is ignored"},
	} {
		all[standard] = `{"image": "a", "features": ` + c.properties + `}`
		server := &recorder{}
		_, warnings := prepare(t, all, server)
		var order []string
		for _, match := range installStep.FindAllStringSubmatch(server.builds[len(server.builds)-1].Spec.Dockerfile, -1) {
			order = append(order, path.Base(match[1]))
		}
		if got := strings.Join(order, " "); got != c.order || !strings.Contains(warnings, c.warning) || c.warning == "" && warnings != "" {
			t.Errorf("%s: got %q, with the warnings %q", c.properties, got, warnings)
		}
	}

	for features, cause := range map[string]string{
		`{"./after": {}, "./loop": {}, "./c": {}}`: "cycle",
		`{"./orphan": {}, "./c": {}}`:              "./absent cannot be installed",
		`{"./broken": {}, "./c": {}}`:              "options: must be an object",
		`{"./env": {}, "./c": {}}`:                 "./env cannot be installed",
		`{"../../out": {}, "./c": {}}`:             "out of the repository",
		`{"./c": {}}`:                              "no sandbox",
	} {
		all[standard] = `{"image": "a", "features": ` + features + `}`
		c, err := read(t, all, Options{})
		check(t, err)
		_, err = c.Prepare(t.Context(), &recorder{refuse: fault.New(fault.QuotaExceeded, "line 7: no sandbox")})
		if err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%s: got %v", features, err)
		}
	}
}

func TestStartCommandIsNeverRoot(t *testing.T) {
	env, _ := prepare(t, files{standard: `{"image": "a", "remoteUser": "root", "postStartCommand": "npm run dev"}`}, &recorder{})
	if !strings.Contains(env.Start, "\n/bin/sh -c 'npm run dev' &") {
		t.Errorf("got:\n%s", env.Start)
	}
}

func TestUser(t *testing.T) {
	const asRoot, asUser, asBoth = "\nsudo -E /bin/sh", "\n/bin/sh", "\npaddock_own /bin/sh"
	for _, c := range []struct {
		file, label, user, want, warning string
		builds                           int
	}{
		{want: asRoot, builds: 1},
		{user: "dev:dev", want: asBoth, builds: 1},
		{label: `[{"remoteUser": "other"}, {"remoteUser": "dev"}]`, want: asBoth, builds: 1},
		{label: `{"remoteUser": "root"}`, user: "dev", want: asRoot, builds: 1},
		{file: `"remoteUser": "dev",`, label: `{"remoteUser": "root"}`, want: asUser, builds: 1},
		{file: `"remoteUser": "toor",`, want: asRoot, builds: 1},
		{file: `"containerUser": "other",`, want: asUser, builds: 2, warning: "has the uid 1001"},
		{file: `"remoteUser": "a b",`, want: asUser, builds: 1, warning: `has no user "a b"`},
		{label: `{"remoteUser": 5}`, want: asRoot, builds: 1, warning: "remoteUser: must be a string; it is ignored"},
		{label: `[{`, user: "dev", want: asBoth, builds: 1, warning: "devcontainer.metadata"},
	} {
		server := &recorder{image: client.TemplateImage{User: c.user, DevcontainerMetadata: c.label, Users: map[string]uint32{"root": 0, "toor": 0, "dev": 1000, "other": 1001}}}
		env, warnings := prepare(t, files{standard: `{` + c.file + `"image": "a", "onCreateCommand": "true"}`}, server)
		if !strings.Contains(env.Setup, c.want) || len(server.builds) != c.builds || !strings.Contains(warnings, c.warning) || c.warning == "" && warnings != "" {
			t.Errorf("%+v: got %d builds, the warnings %q and:\n%s", c, len(server.builds), warnings, env.Setup)
		}
	}
}

func TestMetadataIsMerged(t *testing.T) {
	server := &recorder{image: client.TemplateImage{DevcontainerMetadata: `[
		{"id": "tool", "postCreateCommand": "exit 3", "postStartCommand": "exit 4", "containerEnv": {"F": "in the image"}, "privileged": true},
		{"remoteEnv": {"A": "label", "B": "label", "C": "label"}, "onCreateCommand": ["echo", "inherited"]}]`}}
	env, warnings := prepare(t, files{standard: `{"image": "a", "remoteUser": "dev", "remoteEnv": {"B": "file", "C": null},
		"onCreateCommand": "echo own", "postStartCommand": {"waits": "until [ -e done ]; do sleep 0.01; done; echo started", "ends": "touch done"}}`}, server)
	out, err := runScript(t, env.Setup+"\n(\n"+env.Start+"\n) || echo warns")
	const want = "Running onCreateCommand of the image\ninherited\nRunning onCreateCommand\nown\nRunning postCreateCommand of tool\n" +
		"postStartCommand of tool failed with status 4\nstarted\npostCreateCommand of tool failed during setup, with status 3\nwarns\nA=label\nB=file\n"
	if err != nil || out != want || !strings.Contains(warnings, "tool asks for privileged") {
		t.Errorf("got %q, %v, with the warnings %q", out, err, warnings)
	}

	server.builds = nil
	env, _ = prepare(t, files{standard: `{"image": "a"}`, setupScript: "#!/usr/bin/env bash\n"}, server)
	if !strings.HasSuffix(env.Setup, "\n'/usr/bin/env' 'bash' "+setupScript) {
		t.Errorf("the image's settings replace the repository's script:\n%s", env.Setup)
	}
}

func TestFeatureArchiveIsBounded(t *testing.T) {
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	check(t, tar.NewWriter(z).WriteHeader(&tar.Header{Name: "zeros", Size: 1 << 40}))
	check(t, z.Close())
	if _, size, err := scanFeature(&packed, maxFeatureBytes); err != nil || new(resolver).count(size) == nil {
		t.Errorf("got %d bytes, %v", size, err)
	}
}
