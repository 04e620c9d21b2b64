package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/ociimage"
)

// job is one kind of work. Its scripts run in an empty directory, and only run is timed.
type job struct {
	name         string
	everyday     bool // part of the geometric mean
	prepare, run string
}

var jobs = []job{
	{"copy", true, "", `cp -a /usr/lib/python3.11 /usr/include .`},
	{"grep", true, "", `grep -r -c deprecated /usr/lib/python3.11 /usr/include >counts`},
	{"processes", true, "", `for i in {1..300}; do /bin/true; done`},
	{"git", true, `cp -a /usr/include .`, `git init -q . && git add . && git -c user.name=a -c user.email=a@example.com commit -q -m all && git status -s`},
	{"python", true, "", `for i in {1..10}; do python3 -c 'import json, re, subprocess'; done`},
	{"install", false, "", `python3 -m pip install -q --no-index --find-links /usr/share/python-wheels --target site pip setuptools`},
	{"compile", false, "", `for f in enough fitblk gun gzappend gzjoin minigzip zpipe; do gcc -w -O2 -o $f /usr/share/doc/zlib1g-dev/examples/$f.c -lz; done`},
	{"tests", false, "", `python3 -m unittest -q test.test_json test.test_csv test.test_glob test.test_textwrap`},
}

// script prints the microseconds that the job took, by the clock of the place where it runs.
func (j job) script() string {
	return `set -e; export HOME=/root LC_ALL=C PATH=/usr/bin:/bin; rm -rf /root/work; mkdir /root/work; cd /root/work
` + j.prepare + `
began=${EPOCHREALTIME/.}
{ ` + j.run + `; } >&2
echo $((${EPOCHREALTIME/.} - began))`
}

// place runs a program in one copy of the image.
type place struct {
	name string
	run  func(ctx context.Context, stdout, stderr io.Writer, args ...string) error
}

func (p place) time(ctx context.Context, j job) (time.Duration, error) {
	var stdout, stderr bytes.Buffer
	if err := p.run(ctx, &stdout, &stderr, "/bin/bash", "-c", j.script()); err != nil {
		return 0, fmt.Errorf("%s in %s: %w: %s", j.name, p.name, err, stderr.Bytes())
	}
	return time.ParseDuration(strings.TrimSpace(stdout.String()) + "us")
}

// onHost is a place that a command of the host leads to.
func onHost(name string, prefix ...string) place {
	return place{name, func(ctx context.Context, stdout, stderr io.Writer, args ...string) error {
		c := exec.CommandContext(ctx, prefix[0], slices.Concat(prefix[1:], args)...)
		c.Env, c.Stdout, c.Stderr = []string{}, stdout, stderr
		return c.Run()
	}}
}

func (r *rig) inSandbox(id string) place {
	return place{"paddock", func(ctx context.Context, stdout, stderr io.Writer, args ...string) error {
		exit, err := r.Master.Exec(ctx, client.ExecRequest{SandboxID: id, Command: args, TimeoutMS: execTime.Milliseconds()}, stdout, stderr)
		if err == nil && exit.Code != 0 {
			err = fmt.Errorf("exit status %d", exit.Code)
		}
		return err
	}}
}

// chosenJobs returns those of all that -work names.
func (o options) chosenJobs(all []job) []job {
	chosen := slices.DeleteFunc(slices.Clone(all), func(j job) bool { return o.work != "" && !slices.Contains(strings.Split(o.work, ","), j.name) })
	if len(chosen) == 0 {
		bench.Check(fmt.Errorf("-work: no kind of work is called %q", o.work))
	}
	return chosen
}

// makeWorkTemplate builds the template "work", and returns its files.
func (r *rig) makeWorkTemplate(ctx context.Context) tarball.Opener {
	files := ociimage.File(bench.Script(ctx, "scripts/work-image.sh"))
	r.makeTemplateOf(ctx, "work", files)
	return files
}

// measureWork runs every job in turn in a chroot, in a sandbox with the default limits, and under runc and stock runsc
// with their defaults and no limits.
func measureWork(ctx context.Context, r *rig) {
	chosen, root := r.chosenJobs(jobs), filepath.Join(r.Dir, "root")
	unpack(ctx, r.makeWorkTemplate(ctx), root)
	ours := r.inSandbox(r.add(ctx, client.SandboxCreateRequest{TemplateID: "work"}))
	// The containers must end before the rig, which holds their files.
	bench.Check(bench.Try("compare", func() {
		runc := r.container(ctx, root, []string{"runc"}, nil, "/bin/sleep", "infinity").place()
		runsc := r.container(ctx, root, []string{r.stockRunsc(), "--network=none", "--ignore-cgroups"}, nil, "/bin/sleep", "infinity").place()
		r.compare(ctx, chosen, []place{onHost("chroot", "chroot", root), ours, runc, runsc})
	}))
}

const everydayNote = "geometric mean of copy, grep, processes, git and python, over a chroot"

// timeJobs passes the samples of each job in each place to done. For each place it returns the
// geometric mean of the everyday jobs' times over those in the first.
func (r *rig) timeJobs(ctx context.Context, chosen []job, places []place, done func(job, []samples)) (means []float64) {
	logSums, everyday := make([]float64, len(places)), 0
	for _, j := range chosen {
		took := make([]samples, len(places))
		for round := range 1 + r.fewRounds() {
			for i, p := range places {
				d := bench.Must(p.time(ctx, j))
				if round > 0 { // the first fills the caches
					took[i] = append(took[i], d)
				}
			}
		}
		if j.everyday {
			everyday++
			for i := range places {
				logSums[i] += math.Log(bench.P50(took[i]) / bench.P50(took[0]))
			}
		}
		done(j, took)
	}
	for _, sum := range logSums {
		means = append(means, math.Exp(sum/float64(everyday)))
	}
	return means
}

// compare reports the time of each job in each place over that in the first.
func (r *rig) compare(ctx context.Context, chosen []job, places []place) {
	means := r.timeJobs(ctx, chosen, places, func(j job, took []samples) {
		var peers []string
		for i := 2; i < len(places); i++ {
			peers = append(peers, fmt.Sprintf("%s %.2f", places[i].name, bench.P50(took[i])/bench.P50(took[0])))
		}
		r.ratio("sandbox.work_vs_native."+j.name, took[1], took[0], "over a chroot; "+strings.Join(peers, ", "))
	})
	if r.work != "" {
		return
	}
	r.report("sandbox.work_vs_native", means[1], "x", r.fewRounds(), everydayNote+"; bound 1.8")
	for i := 2; i < len(places); i++ {
		r.report("sandbox.work_peer_vs_native."+places[i].name, means[i], "x", r.fewRounds(), "the same for a peer")
	}
}
