package paths_test

import (
	"strings"
)

// The tests of this file run with each client.

// oddEntries copies what the random trees lack into the sandbox and back, twice.
func (r rig) oddEntries(id string) {
	dir := r.t.TempDir()
	r.local(dir, `mkdir -p source/locked "source/$(printf 'd\377')"; cd source; echo text >locked/f; : >"$(printf 'd\377/f\376\n x')"
		ln -s "$(printf 'd\377')" link; long=$(printf '%0200d' 1); mkdir -p $long/$long; ln locked/f $long/$long/twin; ln -s $long/$long/twin far
		echo >program; chmod 4755 program; chmod 400 locked/f; chmod 555 locked; mkfifo pipe
		find . -exec touch -h -d @1500000000 {} +; touch -d @-86400 program`)
	for range 2 {
		r.copySays(true, "sockets, pipes or devices", dir+"/source", id+":/odd")
		r.copy(id+":/odd", dir+"/copy")
	}
	if got := r.shell(id, "stat -c %a /odd/program"); got != "4755" {
		r.t.Errorf("an upload gave a setuid file the mode %s", got)
	}
	r.local(dir, "cd source; rm pipe; chmod 755 program; touch -d @1500000000 . ../copy") // A download drops setuid.
	if got, want := r.describe(dir+"/copy"), r.describe(dir+"/source"); got != want {
		r.t.Errorf("the copy is\n%sand its source is\n%s", got, want)
	}
}

// fileTargets downloads one file onto each kind of local target.
func (r rig) fileTargets(id string) {
	dir := r.t.TempDir()
	r.shell(id, "echo new >/report; chmod 754 /report")
	r.local(dir, `mkdir dir elsewhere; echo old >private; chmod 600 private; ln private twin; mknod null c 1 3; mknod full c 1 7
		echo old >elsewhere/real; ln -s "$PWD/elsewhere/real" link; mkdir -p taken/report`)
	for _, target := range []string{"new", "dir/", "private", "null", "link"} {
		r.copy(id+":/report", dir+"/"+target)
	}
	r.copySays(false, "pace left", id+":/report", dir+"/full")
	r.copySays(false, "directory", id+":/report", dir+"/taken")
	r.copySays(false, "directory", id+":/report", dir+"/twin/")
	r.local(dir, `[ "$(echo $(cat new dir/report private twin elsewhere/real; stat -c %a new private))" = 'new new new old new 754 600' ]
		[ -c null ]; [ -c full ]; [ -L link ]; [ -z "$(find . -name '.paddock*')" ]`)
}

// holes copies a file that is larger than the sandbox's disk, alone and in a directory.
func (r rig) holes(id string) {
	dir := r.t.TempDir()
	r.shell(id, "mkdir /sparse; cd /sparse; echo first >image; truncate -s 40M image; echo second >>image; truncate -s 80M image")
	r.copy(id+":/sparse/image", dir+"/file")
	r.copy(dir+"/file", id+":/again/image")
	r.copy(id+":/again", dir+"/tree")
	r.copy(dir+"/tree", id+":/third")
	r.local(dir, `cmp file tree/image; [ $(du -sk . | cut -f1) -lt 200 ]`)
	r.shell(id, "cmp /sparse/image /third/image")
}

func (r rig) bounds(id string) {
	dir := r.t.TempDir()
	r.shell(id, "mkdir -p /bounded/sub /endless; cd /bounded; truncate -s 3000 a sub/b; ln -s a link; truncate -s 1000G /endless/image")
	r.local(dir, "mkdir existing; echo old >existing/image")
	for _, args := range [][]string{
		{"/bounded", "new", "--max-size=5999"},
		{"/bounded", "new", "--max-entries=3"},
		{"/bounded/a", "new", "--max-size=2999"},
		{"/endless", "existing", "--max-size=1000000"},
		{"/endless/image", "existing", "--max-size=1000000"},
	} {
		r.copySays(false, "object_too_large", id+":"+args[0], dir+"/"+args[1], args[2])
	}
	r.local(dir, `[ "$(echo $(find . | sort; cat existing/image))" = '. ./existing ./existing/image old' ]`)
	r.copy(id+":/bounded", dir+"/new", "--max-size=6000", "--max-entries=4")
	r.copy(id+":/bounded/a", dir+"/file", "--max-size=3000", "--max-entries=1")
	r.copySays(false, "invalid_input", id+":/bounded", dir+"/negative", "--max-entries=-1")
}

// outsideLinks also checks that each client honors the marks of the other.
func (r rig) outsideLinks(id string) {
	dir := r.t.TempDir()
	r.local(dir, `mkdir -p victim/sub results clean; echo mine >victim/f; for d in results clean; do ln -s ../victim $d/own; done; echo kept >clean/file`)
	r.shell(id, `mkdir -p /linked/sub /plain-tree; echo theirs >/plain-tree/f; cd /linked; echo >sub/f; ln -s ../sub/f sub/inside; ln -s sub/../sub around; ln -s . self
		ln -s `+dir+`/victim reports; ln -s ../victim/f file; ln -s reports chain; ln -s self/.. above; ln -s own/sub via-own; ln -s later/../victim unstable`)
	r.copy(id+":/linked", dir+"/results", "--outside-links=true")
	r.local(dir, "ln -s . results/later; ln -s results/reports mine")
	for _, client := range []copier{r.cli(id), r.sdk(id)} {
		later := r
		later.cp = client
		for _, target := range strings.Fields("results/reports results/chain/sub results/file results/via-own results/unstable results/self/reports/new mine") {
			for _, source := range []string{"/plain-tree", "/plain-tree/f"} {
				later.copySays(false, "an earlier download left", id+":"+source, dir+"/"+target)
			}
		}
	}
	r.copySays(true, "file -> ../victim/f", id+":/linked", dir+"/clean")
	r.local(dir, `[ "$(echo $(find victim clean | sort; cat victim/f clean/file))" = \
		'clean clean/around clean/file clean/own clean/self clean/sub clean/sub/f clean/sub/inside victim victim/f victim/sub mine kept' ]`)
	r.copy(id+":/plain-tree", dir+"/results/own") // The user's own link is followed.
	r.local(dir, `[ "$(cat victim/f)" = theirs ]`)
}
