package main

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	_ "embed" // for the tasks
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/goccy/go-yaml"
	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/harnesses/rig"
	"github.com/paddock-dev/paddock/test/ociimage"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

//go:embed job_tasks.yaml
var tasksYAML []byte

// task is an entry of job_tasks.yaml, which describes the fields.
type task struct {
	Name, Base, Apt, Pip   string
	Setup, Solve, Check    string
	Project, Module, Tests string
}

func loadTasks() (tasks []task, err error) {
	err = yaml.UnmarshalWithOptions(tasksYAML, &tasks, yaml.Strict())
	return tasks, err
}

// taskConfig gives every trial the same limits on all sides, and timeouts that a slow machine does not reach.
const taskConfig = `[environment]
cpus = 1
memory_mb = 1024
storage_mb = 2048
build_timeout_sec = 1800

[agent]
timeout_sec = 1800

[verifier]
timeout_sec = 1800
`

const checkWithPytest = `import subprocess


def test_outputs():
    subprocess.run(["bash", "-exo", "pipefail", "/tests/check.sh"], check=True)
`

// installPytest has the first lines of the tests for each base. Published tasks install their test runner in the same way.
var installPytest = map[string]string{
	"debian": "apt-get update\napt-get install -y --no-install-recommends python3-pytest",
	"python": "pip install pytest",
}

// files returns the files of the task's directory, apart from the archive of its project.
func (t task) files(registry string) map[string]string {
	files := map[string]string{"instruction.md": "Run the reference solution of " + t.Name + ".\n", "task.toml": taskConfig}
	if t.Project != "" {
		t.Base, t.Apt = "python", "git "+t.Apt
		t.Setup = fmt.Sprintf(`tar -xf /build/project.tar.gz --strip-components=1 --no-same-owner
git init -q
git add .
git commit -qm 'Import the release'
pip install --editable .
echo 'raise NotImplementedError' >>%s
git commit -qm 'Add a fault' %[1]s
`, t.Module)
		t.Solve = "git log --stat -1\ngit revert --no-edit HEAD"
	} else {
		files["tests/test_outputs.py"], files["tests/check.sh"] = checkWithPytest, t.Check
	}
	dockerfile := fmt.Sprintf("FROM %s/%s:latest\nWORKDIR /app\n", registry, t.Base)
	if t.Apt != "" {
		dockerfile += "RUN apt-get update && apt-get install -y --no-install-recommends " + t.Apt + " && rm -rf /var/lib/apt/lists/*\n"
	}
	if t.Pip != "" {
		dockerfile += "RUN pip install --no-cache-dir " + t.Pip + "\n"
	}
	files["environment/Dockerfile"] = dockerfile + "COPY build /build\nRUN bash -eo pipefail /build/setup.sh\n"
	files["environment/build/setup.sh"] = t.Setup
	files["solution/solve.sh"] = "#!/bin/bash\nset -eo pipefail\n" + t.Solve + "\n"
	files["tests/test.sh"] = fmt.Sprintf(`#!/bin/bash
%s
if python3 -m pytest -q --junitxml /logs/verifier/report.xml %s; then reward=1; else reward=0; fi
echo $reward >/logs/verifier/reward.txt
`, installPytest[t.Base], cmp.Or(t.Tests, "/tests/test_outputs.py"))
	return files
}

// write creates the task's directory below dir. downloads is the directory of scripts/job-packages.sh.
func (t task) write(tb cluster.TB, dir, registry, downloads string) {
	files := t.files(registry)
	if t.Project != "" {
		archives, _ := filepath.Glob(filepath.Join(downloads, "projects", t.Project+"-*.tar.gz")) // The pattern is valid.
		if len(archives) != 1 {
			tb.Fatalf("want one archive of the project %s, and found %q", t.Project, archives)
		}
		archive, err := os.ReadFile(archives[0])
		testkit.Must(tb, err)
		files["environment/build/project.tar.gz"] = string(archive)
	}
	for name, content := range files {
		path := filepath.Join(dir, t.Name, name)
		testkit.Must(tb, os.MkdirAll(filepath.Dir(path), 0o755))
		testkit.Must(tb, os.WriteFile(path, []byte(content), 0o644))
	}
}

// aptSettings keep apt's caches and downloads out of the layers.
const aptSettings = `Acquire::Languages "none";
Acquire::GzipIndexes "true";
Dir::Cache::pkgcache "";
Dir::Cache::srcpkgcache "";
APT::Keep-Downloaded-Packages "false";
`

// baseSettings point the package managers at the mirror, and otherwise make them behave as in the official images.
var baseSettings = map[string]string{
	"etc/apt/sources.list":         "deb http://" + service.OutsideAddress + "/debian trixie main\n",
	"etc/apt/apt.conf.d/container": aptSettings,
	"etc/dpkg/dpkg.cfg.d/no-sync":  "force-unsafe-io\n",
	"etc/gitconfig":                "[user]\nname = Tasks\nemail = tasks@example.test\n",
	"etc/pip.conf":                 fmt.Sprintf("[global]\nindex-url = http://%s/simple\ntrusted-host = %[1]s\nbreak-system-packages = true\n", service.OutsideAddress),
	"usr/sbin/policy-rc.d":         "#!/bin/sh\nexit 101\n",
}

// pushBases pushes the images that the tasks start from.
func pushBases(tb cluster.TB, registry, downloads string) {
	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	for _, name := range slices.Sorted(maps.Keys(baseSettings)) {
		testkit.Must(tb, w.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(baseSettings[name]))}))
		_, err := io.WriteString(w, baseSettings[name])
		testkit.Must(tb, err)
	}
	testkit.Must(tb, w.Close())
	settings := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(layer.Bytes())), nil }
	config := v1.Config{Env: []string{rig.Path, "LANG=C.UTF-8", "DEBIAN_FRONTEND=noninteractive"}}
	for base := range installPytest {
		root := ociimage.File(filepath.Join(downloads, base+".tar"))
		testkit.Must(tb, ociimage.PushLayers(tb.Context(), registry+"/"+base, gzip.BestSpeed, config, root, settings))
	}
}
