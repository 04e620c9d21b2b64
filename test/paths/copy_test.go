// Package paths_test checks that paths and links mean in a sandbox what they mean to Linux.
package paths_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/linktree"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

type rig struct {
	*cluster.Cluster
	t  *testing.T
	cp copier
}

func (r rig) run(args ...string) string {
	r.t.Helper()
	return strings.TrimSpace(r.MustSlowly(r.Dir, args...))
}

func (r rig) shell(id, script string) string {
	r.t.Helper()
	return r.run("sandbox", "exec", "--user", "0", id, "--", "sh", "-ec", script)
}

func (r rig) local(dir, script string) {
	r.t.Helper()
	cmd := exec.CommandContext(r.t.Context(), "sh", "-ec", script)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		r.t.Fatalf("%s: %v: %s", script, err, out)
	}
}

func (r rig) describe(dir string) string {
	text, err := linktree.Describe(dir, true)
	r.Check(err)
	return text
}

func TestCopy(t *testing.T) {
	seeds := tier.Size(25, 100, 1000)
	c := cluster.Start(t, cluster.Options{})
	// The sandbox runs this machine's GNU tar, with its libraries.
	gnu := t.TempDir()
	rig{Cluster: c, t: t}.local(gnu, `tar=$(command -v tar); cp "$tar" gnutar; cp -L --parents $(ldd "$tar" | grep -o '/[^ ]*') .`)
	c.AddTemplate("base", service.BusyboxImage(t, c.Registry, "cat", "chmod", "cmp", "ln", "mkdir", "readlink", "stat", "truncate"))
	for name, client := range map[string]func(rig, string) copier{"CLI": rig.cli, "SDK": rig.sdk} {
		t.Run(name, func(t *testing.T) {
			r := rig{Cluster: c.For(t), t: t}
			id := r.run("sandbox", "create", "base")
			r.Must("sandbox", "cp", gnu, id+":/")
			for name, test := range map[string]func(rig, string){
				"MatchesGNUTar":     func(r rig, id string) { r.matchesTar(id, seeds) },
				"LinksUnderTheRoot": rig.linksUnderRoot, "Arguments": rig.arguments, "OddEntries": rig.oddEntries, "FileTargets": rig.fileTargets,
				"Bounds": rig.bounds, "OutsideLinks": rig.outsideLinks,
			} {
				t.Run(name, func(t *testing.T) {
					r := rig{Cluster: c.For(t), t: t}
					r.cp = client(r, id)
					test(r, id)
				})
			}
			r.Must("sandbox", "delete", id)
			t.Run("Holes", func(t *testing.T) {
				r := rig{Cluster: c.For(t), t: t}
				small := r.run("sandbox", "create", "base", "--disk", "64Mi")
				r.cp = client(r, small)
				r.holes(small)
				r.Must("sandbox", "delete", small)
			})
		})
	}
}

// tarCopy copies the contents of from into to, and reports whether GNU tar succeeded.
func (r rig) tarCopy(from, to string) bool {
	archive, err := exec.CommandContext(r.t.Context(), "tar", "-cC", from, ".").Output()
	r.Check(err)
	info, err := os.Stat(to)
	r.Check(err)
	extract := exec.CommandContext(r.t.Context(), "tar", "-xpC", to, "--delay-directory-restore")
	extract.Stdin = bytes.NewReader(archive)
	ok := extract.Run() == nil
	r.Check(os.Chmod(to, info.Mode())) // an existing target keeps its mode
	return ok
}

// matchesTar copies random trees over others in both directions. The trees are the same for each client. Each target has a neighbor that its links may lead to.
func (r rig) matchesTar(id string, seeds int) {
	dir := r.t.TempDir()
	at := func(side string, n int) string { return fmt.Sprintf("%s/%s/%d", dir, side, n) }
	for n := range seeds {
		seed := tier.Seed(r.t) + uint64(n)
		r.Check(linktree.Make(rand.New(rand.NewPCG(seed, 0)), at("source", n), at("down", n)))
		for _, side := range []string{"want", "up", "down"} {
			random := rand.New(rand.NewPCG(seed, 1))
			r.Check(errors.Join(linktree.Make(random, at(side, n)+"/a", at("down", n)), linktree.Make(random, at(side, n)+"/b", at("down", n))))
		}
	}
	transfer := func(from, to *exec.Cmd) {
		archive, err := from.Output()
		r.Check(err)
		to.Stdin = bytes.NewReader(archive)
		if out, err := to.CombinedOutput(); err != nil {
			r.t.Fatalf("%v: %s", err, out)
		}
	}
	r.shell(id, "mkdir /trees")
	transfer(exec.CommandContext(r.t.Context(), "tar", "-cC", dir, "source", "up"), r.Command("sandbox", "exec", "-i", id, "--", "/gnutar", "-xpC", "/trees"))
	copied := make([]bool, seeds)
	for n := range seeds {
		copied[n] = r.tarCopy(at("source", n), at("want", n)+"/a")
		for side, result := range map[string]cluster.Result{
			"up":   r.cp(at("source", n), fmt.Sprintf("%s:/trees/up/%d/a", id, n)),
			"down": r.cp(fmt.Sprintf("%s:/trees/source/%d", id, n), at("down", n)+"/a", "--outside-links=true"),
		} {
			if (result.Code == 0) != copied[n] || !copied[n] && !strings.Contains(result.Stderr, "non-empty directory") {
				r.t.Errorf("seed %d, %s: status %d, %s; tar succeeded: %v", tier.Seed(r.t)+uint64(n), side, result.Code, result.Stderr, copied[n])
			}
		}
	}
	r.Check(os.RemoveAll(dir + "/up"))
	transfer(r.Command("sandbox", "exec", id, "--", "/gnutar", "-cC", "/trees", "up"), exec.CommandContext(r.t.Context(), "tar", "-xpC", dir))
	for n := range seeds {
		for _, side := range []string{"up", "down"} {
			// After a refusal, tar goes on and cp stops, so only the neighbor is compared.
			part := map[bool]string{false: "/b"}[copied[n]]
			if got, want := r.describe(at(side, n)+part), r.describe(at("want", n)+part); withoutTargetTime(got) != withoutTargetTime(want) {
				r.t.Errorf("seed %d, %s: the source is\n%sthe result is\n%sand tar's is\n%s", tier.Seed(r.t)+uint64(n), side, r.describe(at("source", n)), got, want)
			}
		}
	}
}

// withoutTargetTime removes the time of the target itself, which only tar sets.
func withoutTargetTime(description string) (text string) {
	for line := range strings.Lines(description) {
		if fields := strings.Fields(line); fields[0] == "./a" {
			line = fields[0] + " " + fields[1] + "\n"
		}
		text += line
	}
	return text
}

func (r rig) linksUnderRoot(id string) {
	dir := r.t.TempDir()
	r.shell(id, `mkdir -p /real/relative /real/absolute /real/chain /real/other; ln -s real/relative /relative; ln -s /real/absolute /absolute
		ln -s /real /hop; ln -s hop/chain /chain; ln -s ../other /real/relative/below; ln -s none /dangling; ln -s /gnutar /plain; ln -s / /root/top`)
	r.local(dir, `for d in relative relative/below absolute chain dangling plain; do mkdir -m 700 $d; echo $d >$d/f; done; ln relative/f absolute/twin`)
	for _, target := range []string{"/", "/root/top"} {
		r.copy(dir, id+":"+target)
		got := r.shell(id, `cd /real; cat relative/f relative/below/f absolute/f chain/f /dangling/f /plain/f; echo other/*
			stat -c %F /relative /absolute /chain relative/below /dangling /plain; stat -c %a relative; stat -c %h absolute/twin`)
		want := "relative relative/below absolute chain dangling plain other/* symbolic link symbolic link symbolic link directory directory directory 755 2"
		if got = strings.Join(strings.Fields(got), " "); got != want {
			r.t.Errorf("a copy to %s left %q, want %q", target, got, want)
		}
	}
}

// arguments checks the links and dots in the arguments themselves.
func (r rig) arguments(id string) {
	const layout = "mkdir -p args/real/sub args/real/dir; cd args; ln -s real/sub link; ln -s real/made dangling; ln -s loop loop; echo text >real/f"
	dir := r.t.TempDir()
	r.local(dir, layout+"; chmod 700 real/dir")
	r.shell(id, "cd /; "+layout)
	here, there := dir+"/args/", id+":/args/"
	if result := r.cp(there+"real/f", here+"dangling"); result.Code == 0 || !strings.Contains(result.Stderr, "missing file") {
		r.t.Errorf("a download through a dangling link: %+v", result)
	}
	r.local(dir, "[ ! -e args/real/made ]; touch args/real/made")
	for _, sides := range [][2]string{{here, there}, {there, here}} {
		from, to := sides[0], sides[1]
		for _, args := range [][2]string{{"link/../f", "link/../g"}, {"real/f", "link/../dir/."}, {"real/f", "dangling"}, {"link/../dir", "link/../tree"}, {"real/dir", "link"}} {
			r.copy(from+args[0], to+args[1])
		}
		for _, args := range [][2]string{{"real/f/", "no"}, {"missing/../real/f", "no"}, {"real/f", "loop"}, {"real/f", "real/g/"}, {"real/dir", "loop"}} {
			if result := r.cp(from+args[0], to+args[1]); result.Code == 0 {
				r.t.Errorf("cp %s %s succeeded", from+args[0], to+args[1])
			}
		}
	}
	const verify = `cd args; [ "$(echo *)" = 'dangling link loop real' ]; [ -L dangling ]; [ -L link ]; [ -L loop ]
		[ "$(cat real/g real/dir/f real/made)" = "$(cat real/f real/f real/f)" ]; [ -d real/tree ]`
	r.local(dir, verify+"; [ -f real/tree/f ]; [ -f real/sub/f ]")
	r.shell(id, "cd /; "+verify)
	r.copy(there+"real/tree", filepath.Join(dir, "new/private"))
	r.local(dir, `[ "$(stat -c %a new/private)" = 700 ]`)
	r.shell(id, "mkdir -m 1777 /shared")
	r.copy(id+":/shared", filepath.Join(dir, "new/shared"))
	r.local(dir, `mkdir new/plain; [ "$(stat -c %a new/shared)" = "$(stat -c %a new/plain)" ]`)
}
