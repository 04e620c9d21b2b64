// Package powercuts_test cuts the power of an emulated host while real programs write in its sandboxes.
package powercuts_test

import (
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/test/machine"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
	"github.com/paddock-dev/paddock/test/tier"
)

// A sandbox is named after its driver.
var drivers = []string{"runsc", "oci"}

const (
	prepare = `sqlite3 db 'create table t (n, bulk)'; : >steps
		git init -q repo; cd repo; git config user.name Test; git config user.email test@example.com
		git config core.fsync all; git config gc.auto 0; git config maintenance.auto false
		echo 0 >file; git add file; git commit -qm 0; sync`

	// Each program prints the number of the step that it has made durable. Git does not sync the directory of a branch.
	write = `loop() { n=$2; while :; do n=$((n + 1)); step_$1; echo synced $0 $1 $n; done; }
		step_sqlite() { sqlite3 db "pragma synchronous = extra; insert into t values ($n, randomblob(9000))"; }
		step_git() { (cd repo; seq $n >file; git commit -qam $n; sync .git/refs/heads); }
		step_file() { seq $n $((n + 3000)) >new; sync new; mv new current; sync .; echo $n >>steps; sync steps; }
		(while :; do seq 30000 >unsynced.new; mv unsynced.new unsynced; done) &
		loop sqlite $1 & loop git $2 & loop file $3`

	// verify prints the last step of each program. Git leaves its locks, and need not have synced a step in progress.
	verify = `[ "$(sqlite3 db 'pragma integrity_check')" = ok ]
		rows=$(sqlite3 db 'select count(*) from t where length(bulk) = 9000')
		cd repo; find .git -name '*.lock' -o -name 'tmp_obj_*' | xargs rm -f
		git fsck --no-dangling --no-reflogs >&2; commits=$(git log -1 --format=%s); cd ..
		steps=$(wc -l <steps); [ $steps = 0 ] || { seq $steps | cmp - steps; n=$(head -n 1 current); [ $n -ge $steps ]; seq $n $((n + 3000)) | cmp - current; }
		[ ! -e unsynced ] || seq 30000 | cmp - unsynced
		echo $rows $commits $steps`
)

// Under emulation, gVisor is much slower.
var cpus = map[string]string{"runsc": "2", "oci": "100m"}

var programs = []string{"sqlite", "git", "file"}

func TestSyncedWritesSurvivePowerCutsOfAHost(t *testing.T) {
	tier.Long(t)
	if machine.Inside() {
		work(t)
		return
	}
	random := rand.New(rand.NewPCG(tier.Seed(t), 0))
	host := machine.NewMortal(t, machine.Options{
		CPUs: 2, MemoryMiB: 3072, Programs: []string{"paddock", "paddock-guest", "runsc", "runc", "nft", "ip", "mke2fs"},
		Prepare: func(root string) { // The machine has no ldd.
			files := append(service.BusyboxFiles(t, strings.Fields("cmp find head mv rm seq sync wc xargs")...), service.ProgramFiles(t, "git", "sqlite3")...)
			var encoded bytes.Buffer
			testkit.Must(t, errors.Join(gob.NewEncoder(&encoded).Encode(files), os.WriteFile(root+"/image", encoded.Bytes(), 0o600)))
		},
	}, random)
	synced := map[string]int{}
	// boot cuts the power once every program has made progress or, without wait, as soon as the files are checked.
	boot := func(wait bool) {
		progress, checked, began := map[string]bool{}, 0, time.Now()
		host.Boot(t, func(line string, cut func(time.Duration)) {
			var verb, driver, program string
			var n int
			if _, err := fmt.Sscan(line, &verb, &driver, &program, &n); err != nil {
				return
			}
			switch key := driver + " " + program; verb {
			case "found":
				t.Log(time.Since(began).Round(time.Second), line)
				checked++
				if n < synced[key] {
					t.Errorf("%s had synced step %d, but has only %d", key, synced[key], n)
				}
				synced[key] = n
			case "synced":
				synced[key], progress[key] = n, true
			}
			if all := len(drivers) * len(programs); len(progress) == all || !wait && checked == all {
				cut(time.Duration(random.IntN(8000)) * time.Millisecond)
				clear(progress)
				checked = 0
			}
		})
		t.Log(time.Since(began).Round(time.Second), synced)
	}
	for range tier.Rounds(2, 2, 25) {
		boot(true)
	}
	boot(false)
}

// work runs in the machine until the power is cut.
func work(t *testing.T) {
	machine.Up(t, "runsc", "PADDOCK_DRIVERS=runsc,oci")
	if !strings.Contains(machine.Paddock(t, "tpl", "list"), "box") {
		create(t)
	} else {
		for _, name := range drivers {
			machine.Eventually(t, "the recovery of "+name, func() (string, bool) {
				info := machine.Paddock(t, "sandbox", "info", name, "-o", "json")
				return info, strings.Contains(info, `"crashed"`)
			})
			machine.Paddock(t, "sandbox", "resume", name)
		}
	}
	var writers []*exec.Cmd
	for _, name := range drivers {
		steps := strings.Fields(machine.Paddock(t, script(name, verify)...))
		for i, program := range programs {
			fmt.Println("found", name, program, steps[i])
		}
		writers = append(writers, exec.CommandContext(t.Context(), "paddock", append(script(name, write), steps...)...))
	}
	ended := make(chan error, len(writers))
	for _, w := range writers {
		w.Stdout, w.Stderr = os.Stdout, os.Stderr
		go func() { ended <- w.Run() }()
	}
	t.Fatalf("a writer has ended: %v", <-ended)
}

func script(name, text string) []string {
	return []string{"sandbox", "exec", "--cwd", "/root", "--timeout", "1h", name, "--", "sh", "-ec", text, name}
}

func create(t *testing.T) {
	var files []service.File
	encoded, err := os.ReadFile("/image")
	testkit.Must(t, errors.Join(err, gob.NewDecoder(bytes.NewReader(encoded)).Decode(&files)))
	image := service.Image(t, machine.Registry(t), "box", files...)
	machine.Paddock(t, "tpl", "create-from-image", "--image", image, "--alias", "box", "--writable-layer-size", "128Mi")
	for _, name := range drivers {
		machine.Paddock(t, "sandbox", "create", "box", "--name", name, "--driver", name, "--cpu", cpus[name])
		machine.Paddock(t, script(name, prepare)...)
	}
}
