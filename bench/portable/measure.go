package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
)

const (
	blockMiB = 64
	// holdMemory leaves processes that block with a full buffer each.
	holdMemory = `for i in $(seq %d); do
	(dd if=/dev/urandom bs=64M count=1 iflag=fullblock | (head -c 1; touch /full$i; sleep 100000)) </dev/null >/dev/null 2>&1 &
	until [ -e /full$i ]; do sleep 0.1; done
done`
	writeFiles = `mkdir -p /data; cd /data; for i in $(seq %d); do dd if=/dev/urandom of=$i bs=1M count=1 iflag=fullblock 2>/dev/null; done`
	// changeFiles overwrites a quarter of every 25th file.
	changeFiles = `cd /data; for f in $(ls | awk 'NR % 25 == 1'); do dd if=/dev/urandom of=$f bs=256k seek=1 count=1 iflag=fullblock conv=notrunc 2>/dev/null; done`
	digest      = `cd /data; ls | awk 'NR % 25 < 2' | xargs md5sum; pidof dd | wc -w`
)

func (r *rig) take(s *samples, do func()) {
	bench.Settle(r.Dir)
	began := time.Now()
	do()
	*s = append(*s, time.Since(began))
}

func (r *rig) create(memoryMiB int, volumes ...client.NamedVolumeMount) string {
	box := bench.Must(r.Master.CreateSandbox(r.ctx, client.SandboxCreateRequest{
		TemplateID: template, NamedVolumes: volumes, Containers: []client.Container{{Resources: &client.ResourceSpec{CPU: "2", Mem: fmt.Sprint(memoryMiB, "Mi")}}},
	})).SandboxID
	r.shell(box, fmt.Sprintf(writeFiles, r.mib))
	return box
}

// pause returns the sandbox's host, and the bytes that the pause added to the store.
func (r *rig) pause(s *samples, q client.PauseRequest) (host string, added float64) {
	before := r.files(r.store)
	r.take(s, func() { host = bench.Must(r.Master.PauseSandbox(r.ctx, q)).HostID })
	for path, size := range r.files(r.store) {
		added += float64(size - before[path])
	}
	return host, added
}

// resume includes a first command, and then checks the files and processes.
func (r *rig) resume(s *samples, box, want string) {
	r.take(s, func() {
		bench.Must(r.Master.ResumeSandbox(r.ctx, client.ResumeRequest{SandboxID: box}))
		r.shell(box, "true")
	})
	if r.shell(box, digest) != want {
		bench.Check(errors.New("the resumed sandbox has other files or processes"))
	}
}

// resumeElsewhere stops the sandbox's host for the time of the resume.
func (r *rig) resumeElsewhere(s *samples, box, host, want string) {
	r.stop(host)
	r.resume(s, box, want)
	r.start(host)
}

func (r *rig) measureSandbox() []bench.Figure {
	var pauses, backgroundPauses, durablePauses, resumes, moves, copies samples
	var shares, stored []float64
	for range r.rounds {
		box := r.create(2*r.mib + 512)
		r.shell(box, fmt.Sprintf(holdMemory, r.mib/blockMiB))
		local, durable, want := client.PauseRequest{SandboxID: box}, client.PauseRequest{SandboxID: box, Durable: true}, r.shell(box, digest)
		r.pause(new(samples), local) // so that every timed pause is of a restored sandbox
		r.resume(new(samples), box, want)

		host, _ := r.pause(&pauses, local)
		r.copyFiles(&copies, r.files(r.Dir, host, "cubelet", "sandboxes", box))
		r.resume(&resumes, box, want)
		_, first := r.pause(&durablePauses, durable)
		r.resumeElsewhere(&moves, box, host, want)

		r.shell(box, changeFiles)
		want = r.shell(box, digest)
		_, second := r.pause(new(samples), durable)
		shares, stored = append(shares, second/first), append(stored, first/(1<<20))
		r.startMaster("on")
		r.resume(new(samples), box, want)
		r.pause(&backgroundPauses, local)
		bench.Check(r.Master.DeleteSandbox(r.ctx, box))
		r.startMaster("off")
	}
	return []bench.Figure{
		ratio("portable.durable_vs_copy", "a local pause, and a synced copy of its files over TCP", durablePauses, pauses, copies),
		ratio("portable.resume_vs_copy", "a local resume, and the same copy", moves, resumes, copies),
		ratio("portable.local_pause", "with background uploads on and off", backgroundPauses, pauses),
		{Name: "portable.second_pause_share", Value: bench.Median(shares), Unit: "x", N: r.rounds, Note: fmt.Sprintf("stored bytes over the first pause's %.0f MiB, after a move and a change of 1%% of the files' data", bench.Median(stored))},
	}
}

func (r *rig) measureVolume() bench.Figure {
	bench.Must(r.Master.CreateVolume(r.ctx, client.VolumeCreateRequest{Name: "data", SizeBytes: int64(r.mib+r.mib/8+64) << 20}))
	box := r.create(512, client.NamedVolumeMount{Name: "data", Path: "/data"})
	q, want := client.PauseRequest{SandboxID: box, Durable: true, Memory: new(false)}, r.shell(box, digest)
	host, first := r.pause(new(samples), q)
	r.resumeElsewhere(new(samples), box, host, want)
	r.shell(box, changeFiles)
	_, second := r.pause(new(samples), q)
	return bench.Figure{
		Name: "portable.second_upload_share", Value: second / first, Unit: "x", N: 1,
		Note: fmt.Sprintf("%.1f over %.1f MiB stored, after 1%% of a volume's data changed in pieces of 256 KiB", second/(1<<20), first/(1<<20)),
	}
}

// measureDrain leaves a host drained.
func (r *rig) measureDrain() bench.Figure {
	const snapshots, mib = 10, 25
	created := bench.Must(r.Master.CreateSandbox(r.ctx, client.SandboxCreateRequest{TemplateID: template}))
	r.shell(created.SandboxID, fmt.Sprintf(writeFiles, mib))
	for n := range snapshots {
		r.shell(created.SandboxID, fmt.Sprint("echo ", n, " >/step"))
		r.Must("sandbox", "snapshot", created.SandboxID)
	}
	used := func() (bytes float64) {
		seen := map[uint64]bool{}
		for _, host := range hosts {
			for path := range r.files(r.Dir, host, "cubelet", "snapshots") {
				var st unix.Stat_t
				if bench.Check(unix.Stat(path, &st)); !seen[st.Ino] {
					seen[st.Ino], bytes = true, bytes+float64(st.Blocks*512)
				}
			}
		}
		return bytes
	}
	before := used()
	r.MustSlowly("", "host", "drain", created.HostID, "--move", "--wait", "--timeout", waitTime.String())
	r.Eventually("the drained host has no snapshots", func() bool { return len(r.files(r.Dir, created.HostID, "cubelet", "snapshots")) == 0 })
	after := used()
	return bench.Figure{
		Name: "portable.moved_snapshots_growth", Value: after / before, Unit: "x", N: 1,
		Note: fmt.Sprintf("%.1f over %.1f MiB of disk for %d snapshots of a sandbox with %d MiB of files, after and before a drain", after/(1<<20), before/(1<<20), snapshots, mib),
	}
}

// copyFiles sends files over a loopback connection into one synced file, with sendfile and splice.
func (r *rig) copyFiles(s *samples, files map[string]int64) {
	l := bench.Must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	out, in := bench.Must(net.Dial("tcp", l.Addr().String())), bench.Must(l.Accept())
	to := bench.Must(os.Create(filepath.Join(r.Dir, "copy")))
	r.take(s, func() {
		var receiver errgroup.Group
		receiver.Go(func() error {
			n, err := to.ReadFrom(in)
			if err == nil && n < int64(2*r.mib)<<20 {
				err = fmt.Errorf("the saved state has only %d MiB", n>>20)
			}
			return errors.Join(err, to.Sync(), to.Close(), in.Close())
		})
		for path := range files {
			f := bench.Must(os.Open(path))
			bench.Must(io.Copy(out, f))
			bench.Check(f.Close())
		}
		bench.Check(errors.Join(out.Close(), receiver.Wait()))
	})
	bench.Check(os.Remove(to.Name()))
}
