package main

import (
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/test/ociimage"
)

// project is a download of scripts/real-projects.sh. Its repository and its packages are in /mirror.
type project struct{ name, install, types, tests string }

var projects = []project{
	{"node", `npm ci --offline --no-audit --no-fund`, `npm run -s test:typescript`, `node --test >tests.log`},
	{
		"python", `python3 -m venv .venv && .venv/bin/pip install -q --no-index --find-links /mirror/wheels -r requirements.txt -r /mirror/typing.txt &&
.venv/bin/pip install -q --no-index --no-build-isolation -e .`, `.venv/bin/mypy`, `.venv/bin/pytest -q`,
	},
}

// steps follow each other in one checkout.
func (p project) steps() []job {
	const enter, cache = "cd /root/project", "/root/.npm/_cacache/content-v2"
	return []job{
		{name: "clone", prepare: "rm -rf /root/project /root/.npm /root/.cache; mkdir -p " + cache + "; ln -s /mirror/npm " + cache + "/sha512", run: "git clone -q file:///mirror/" + p.name + " /root/project"},
		{name: "install", prepare: enter, run: p.install},
		{name: "types", prepare: enter, run: p.types},
		{name: "tests", prepare: enter, run: p.tests},
	}
}

// prepareProjects makes the template "projects", and returns the directory of its files and the projects to work on.
func (r *rig) prepareProjects(ctx context.Context) (root string, chosen []project) {
	chosen = slices.DeleteFunc(slices.Clone(projects), func(p project) bool { return r.project != "" && p.name != r.project })
	if len(chosen) == 0 {
		bench.Check(fmt.Errorf("-project: no project is called %q", r.project))
	}
	root = filepath.Join(r.Dir, "root")
	unpack(ctx, r.starterFiles(ctx), root)
	addMirror(ctx, root)
	bench.Check(command(ctx, "tar", "-cf", root+".tar", "-C", root, "."))
	r.makeTemplateOf(ctx, "projects", ociimage.File(root+".tar"))
	return root, chosen
}

// measureProjects works on each project in turn under runc, in a sandbox and under stock runsc, all with the same limits.
func measureProjects(ctx context.Context, r *rig) {
	root, chosen := r.prepareProjects(ctx)
	ours := r.inSandbox(r.add(ctx, withTwoCPUs("projects")))
	const period = 100_000 // microseconds
	limits := &specs.LinuxResources{
		CPU:    &specs.LinuxCPU{Quota: new(int64(twoCPUs * period)), Period: new(uint64(period))},
		Memory: &specs.LinuxMemory{Limit: new(int64(twoCPUsMiB << 20))},
	}
	bench.Check(bench.Try("compare", func() { // the containers must end before the rig
		runc := r.container(ctx, root, []string{"runc"}, limits, "/bin/sleep", "infinity").place()
		runsc := r.container(ctx, root, []string{r.stockRunsc(), "--network=none"}, limits, "/bin/sleep", "infinity").place()
		var logSums [2]float64
		for _, p := range chosen {
			total := r.timeProject(ctx, p, []place{runc, ours, runsc}, func(step job, took []samples) {
				r.ratio("sandbox.project_vs_runc."+p.name+"."+step.name, took[1], took[0], fmt.Sprintf("over runc; stock runsc %.2f", bench.P50(took[2])/bench.P50(took[0])))
			})
			for i := range logSums {
				logSums[i] += math.Log(bench.P50(total[1+i])/bench.P50(total[0])) / float64(len(chosen))
			}
			r.ratio("sandbox.project_vs_stock."+p.name, total[1], total[2], "ours took "+bench.Range(total[1])+", and stock runsc "+bench.Range(total[2]))
		}
		const note = "geometric mean of the projects' clone, install, type check and tests, over runc"
		r.report("sandbox.project_vs_runc", math.Exp(logSums[0]), "x", r.fewRounds(), note)
		r.report("sandbox.project_peer_vs_runc", math.Exp(logSums[1]), "x", r.fewRounds(), "the same for stock runsc")
		r.report("sandbox.project_vs_stock", math.Exp(logSums[0]-logSums[1]), "x", r.fewRounds(), "the first of those two over the second")
	}))
}

// timeProject passes the times of each step in each place to done, and returns those of whole rounds.
func (r *rig) timeProject(ctx context.Context, p project, places []place, done func(step job, took []samples)) (total []samples) {
	steps := p.steps()
	total, took := make([]samples, len(places)), make([][3]samples, len(steps))
	for _, where := range places { // fills the caches, without the long steps
		for _, step := range steps[:2] {
			bench.Must(where.time(ctx, step))
		}
	}
	for round := range r.fewRounds() {
		for turn := range places {
			i := (round + turn) % len(places) // Each place is first in some rounds.
			where := places[i]
			var sum time.Duration
			for s, step := range steps {
				d := bench.Must(where.time(ctx, step))
				took[s][i], sum = append(took[s][i], d), sum+d
			}
			total[i] = append(total[i], sum)
		}
	}
	for s, step := range steps {
		done(step, took[s][:])
	}
	return total
}

// addMirror puts a repository of each project, and all their packages, into root.
func addMirror(ctx context.Context, root string) {
	downloads, mirror := bench.Script(ctx, "scripts/real-projects.sh"), filepath.Join(root, "mirror")
	bench.Check(os.Mkdir(mirror, 0o755))
	bench.Check(command(ctx, "cp", "-r", downloads+"/mirror/npm", downloads+"/mirror/wheels", "test/real/pins/typing.txt", mirror))
	for _, p := range projects {
		bench.Check(command(ctx, "cp", "-r", filepath.Join(downloads, p.name), mirror))
		if p.name == "node" { // with a URL for each package, npm needs no registry, and finds the tarballs by their digests
			bench.Check(command(ctx, "sed", "-i", `s|"integrity"|"resolved":"http://127.0.0.1/package.tgz",&|`, filepath.Join(mirror, "node", "package-lock.json")))
		}
		bench.Check(command(ctx, "sh", "-ec", `export GIT_CONFIG_GLOBAL=/dev/null; cd "$0"; git init -q; git add .; git -c user.name=a -c user.email=a@example.com commit -qm all; git gc -q`, filepath.Join(mirror, p.name)))
	}
	bench.Check(os.WriteFile(filepath.Join(root, "etc", "hosts"), []byte("127.0.0.1 localhost\n"), 0o644))
}
