package crashes_test

import (
	"bufio"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/hostdisk"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// writer replaces a file, appends to another, and prints the number of each step that it has synced. Other files
// come and go beside them, and one is renamed without a sync.
const writer = `n=$(($(cat steps | tail -n 1) + 1))
(while :; do seq 20000 >churn.new; mv churn.new churn; sleep 0.02; done) &
while :; do
	seq $n $((n + n % 5 * 3000)) >new; sync new; mv new current; sync .
	echo $n >>steps; sync steps
	echo $n; n=$((n + 1))
done`

// verify prints the latest steps in both files, which must be whole.
const verify = `n=$(head -n 1 current); seq $n $((n + n % 5 * 3000)) | cmp - current
last=$(tail -n 1 steps); seq $last | cmp - steps
[ ! -e churn ] || seq 20000 | cmp - churn
echo $n $last`

// interrupt runs the writer until fail has ended the sandbox at a drawn moment. No step that it has reported may be lost.
func (s sandbox) interrupt(random *rand.Rand, fail func()) {
	out, in := io.Pipe()
	go func() {
		request := client.ExecRequest{SandboxID: s.id, Cwd: "/root", Command: []string{"sh", "-ec", writer}, TimeoutMS: cluster.Patience.Milliseconds()}
		_, err := s.Master.Exec(s.t.Context(), request, in, io.Discard)
		in.CloseWithError(err)
	}()
	lines, last := bufio.NewScanner(out), make(chan string)
	for range 1 + random.IntN(8) {
		if !lines.Scan() {
			s.t.Fatalf("the writer has ended: %v", lines.Err())
		}
	}
	go func() {
		line := lines.Text()
		for lines.Scan() {
			line = lines.Text()
		}
		last <- line
	}()
	time.Sleep(time.Duration(random.IntN(100_000)) * time.Microsecond)
	fail()
	reported, err := strconv.Atoi(<-last)
	s.Check(err)
	s.await("crashed")
	s.do("resume")
	var replaced, appended int
	if _, err := fmt.Sscan(s.shell(verify), &replaced, &appended); err != nil || min(replaced, appended) < reported {
		s.t.Fatalf("step %d was synced, but the files have %d and %d (%v)", reported, replaced, appended, err)
	}
}

// interruptOften draws whether a round starts from recovered files, or from memory.
func interruptOften(r rig, drivers []string, rounds iter.Seq[int], fail func(sandbox)) {
	random := rand.New(rand.NewPCG(tier.Seed(r.t), 0))
	for _, driver := range drivers {
		r.run(driver, func(r rig) {
			s := r.create("--driver", driver)
			for range rounds {
				if random.IntN(2) == 0 {
					s.do("pause")
					s.do("resume")
				}
				s.interrupt(random, func() { fail(s) })
			}
		})
	}
}

func TestSyncedWritesSurviveKills(t *testing.T) {
	interruptOften(start(t, cluster.Options{}), drivers, tier.Rounds(6, 20, 250), sandbox.kill)
}

func TestSyncedWritesSurvivePowerCuts(t *testing.T) {
	r := start(t, cluster.Options{Roles: cluster.SandboxRoles, Dir: hostdisk.ClusterDir(t)})
	interruptOften(r, drivers, tier.Rounds(2, 5, 25), sandbox.cutPower)
}

func TestSyncedWritesOfAMicroVMSurvivePowerCuts(t *testing.T) {
	tier.Long(t)
	r := start(t, cluster.Options{Roles: cluster.SandboxRoles, Dir: hostdisk.ClusterDir(t), Env: service.DriverEnv("microvm")})
	interruptOften(r, []string{"microvm"}, tier.Rounds(2, 2, 10), sandbox.cutPower)
}

func (s sandbox) cutPower() {
	disk := hostdisk.Of(s.t, s.Cluster)
	_, e := disk.Sandbox(s.id)
	disk.CutPower()
	s.Process("cubelet").Kill()
	_ = e.Kernel.Kill() // it may have ended on an error of the disk
	s.Check(e.Kernel.Wait(s.t.Context()))
	disk.RestorePower()
	s.Spawn("cubelet", "cubelet")
	s.WaitReady()
}
