package main

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/ociimage"
)

const (
	projectClones = 4
	// serveProject unpacks the project into the writable layer and starts a server that has loaded it and
	// ESLint. Each answer is the number of problems in a file that the server has not read before the fork.
	serveProject = `mkdir /project && cd /project && tar -xf /project.tar && rm /project.tar && node -e '
const fs = require("fs"), linter = new (require("eslint").Linter)(), lint = file => linter.verify(fs.readFileSync(file, "utf8"), {}).length
require("./"); lint("index.js")
require("net").createServer(c => c.end(lint("node_modules/cookie/dist/index.js") + " problems\n")).listen(8000, "127.0.0.1", () => fs.writeFileSync("/ready", ""))
' >/log 2>&1; touch /failed; sleep infinity`
	awaitProject = `until [ -e /ready ]; do [ ! -e /failed ] || { cat /log >&2; exit 1; }; sleep 0.2; done`
	askProject   = `read -r _ word </dev/tcp/127.0.0.1/8000 && [ "$word" = problems ]`
)

// measureProject forks the Node project of test/real, with its dependencies and a running server, in turn
// with Paddock and with stock runsc.
func measureProject(ctx context.Context, r *rig) {
	files, root := ociimage.File(bench.Script(ctx, "scripts/tools-image.sh")), filepath.Join(r.Dir, "root")
	unpack(ctx, files, root)
	r.makeTemplateOf(ctx, "node", files)
	packages := packProject(ctx, filepath.Join(r.Dir, "project"), filepath.Join(root, "project.tar"))
	archive := bench.Must(os.Open(filepath.Join(root, "project.tar")))
	defer archive.Close()
	q := sized("2", "1Gi")
	q.TemplateID = "node"
	parent := r.add(ctx, q)
	bench.Must(r.Master.WriteFile(ctx, parent, "/project.tar", archive))
	bench.Check(r.inSandbox(parent).shell(ctx, "{ "+serveProject+"; } </dev/null >/dev/null 2>&1 &\n"+awaitProject))

	var ours, theirs samples
	bench.Check(bench.Try("compare", func() { // the containers must end before the rig
		// A restore ends the processes that `runsc exec` started, so the server descends from the first one.
		stock := r.container(ctx, root, []string{r.stockRunsc(), "--network=none", "--ignore-cgroups"}, nil, "/bin/bash", "-c", serveProject)
		bench.Check(stock.place().shell(ctx, awaitProject))
		for range min(r.rounds, 3) {
			var clones []string
			bench.Settle(r.Dir)
			ours.take(func() {
				clones = idsOf(bench.Must(r.Master.CloneSandbox(ctx, client.CloneRequest{SandboxID: parent, Count: projectClones})))
				each(ctx, clones, func(ctx context.Context, id string) error { return r.inSandbox(id).shell(ctx, askProject) })
			})
			each(ctx, clones, r.Master.DeleteSandbox)
			bench.Settle(r.Dir)
			bench.Check(bench.Try("stock runsc", func() { theirs.take(func() { stock.fork(ctx) }) }))
		}
	}))
	r.median("sandbox.fork_project_ms", ours, fmt.Sprintf("%d clones of a Node server with %d packages in its writable layer, until each has answered", projectClones, packages))
	r.ratio("sandbox.fork_project_vs_runtime", ours, theirs, "over checkpoint and restores with stock runsc, which has no network or limits and does not sync its image")
}

// fork checkpoints c, restores its copies at once, and asks each one's server. The current bench.Try removes them.
func (c container) fork(ctx context.Context) {
	image := bench.TempDir(c.bundle)
	bench.Check(c.command(ctx, "checkpoint", "-leave-running", "-image-path", image, c.id))
	var ids []string
	for i := range projectClones {
		id := fmt.Sprint("copy", i, "-", c.id)
		ids = append(ids, id)
		bench.Cleanup(func() error { return c.command(context.WithoutCancel(ctx), "delete", "-force", id) })
	}
	each(ctx, ids, func(ctx context.Context, id string) error {
		restored := container{c.runtime, c.bundle, id}
		if err := restored.detach(ctx, "restore", "-image-path", image); err != nil {
			return err
		}
		return restored.place().shell(ctx, askProject)
	})
}

// shell runs a script, which must succeed.
func (p place) shell(ctx context.Context, script string) error {
	var stderr strings.Builder
	if err := p.run(ctx, io.Discard, &stderr, "/bin/bash", "-c", script); err != nil {
		return fmt.Errorf("a script in %s: %w: %s", p.name, err, &stderr)
	}
	return nil
}

// packProject unpacks the project and the packages of its lock file in dir, and archives that.
func packProject(ctx context.Context, dir, archive string) (packages int) {
	downloads := bench.Script(ctx, "scripts/real-projects.sh")
	bench.Check(os.CopyFS(dir, os.DirFS(filepath.Join(downloads, "node"))))
	var lock struct {
		Packages map[string]struct {
			Integrity string
			Optional  bool
		}
	}
	bench.Check(json.Unmarshal(bench.Must(os.ReadFile(filepath.Join(dir, "package-lock.json"))), &lock))
	for path, p := range lock.Packages {
		if p.Integrity == "" { // the project itself
			continue
		}
		sum := bench.Must(base64.StdEncoding.DecodeString(strings.TrimPrefix(p.Integrity, "sha512-")))
		tarball := fmt.Sprintf("%s/mirror/npm/%x/%x/%x", downloads, sum[:1], sum[1:2], sum[2:])
		if _, err := os.Stat(tarball); p.Optional && errors.Is(err, os.ErrNotExist) { // for another platform
			continue
		}
		bench.Check(os.MkdirAll(filepath.Join(dir, path), 0o755))
		bench.Check(command(ctx, "tar", "-xzf", tarball, "-C", filepath.Join(dir, path), "--strip-components=1", "--no-same-owner"))
		packages++
	}
	bench.Check(command(ctx, "tar", "-cf", archive, "-C", dir, "."))
	return packages
}
