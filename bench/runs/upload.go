package main

import (
	"crypto/rand"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	projects "github.com/paddock-dev/paddock/test/real/rig"
	"github.com/paddock-dev/paddock/test/service"
)

// measureUpload runs an agent on the Node project with a long history, and again after a one-line commit.
func measureUpload(r *rig) {
	dir := projects.Node.Repository(r.tb)
	r.addHistory(dir)

	var client, withGit float64
	stored := func() int64 {
		before := r.objectBytes()
		id, own, all := r.submitWatched(dir)
		client, withGit = max(client, own), max(withGit, all)
		r.MustSlowly(dir, "run", "wait", id)
		if r.WaitDone(id); !strings.Contains(r.Output(id), service.Git(r.tb, dir, "rev-parse", "HEAD")) {
			r.tb.Fatalf("run %s was not at the latest commit:\n%s", id, r.Output(id))
		}
		return r.objectBytes() - before
	}
	first := stored()
	r.commitLine(dir)
	second := stored()
	r.report("runs.second_upload_share", float64(second)/float64(first), "x", 1, fmt.Sprintf("the second run stored %d bytes, the first %d; bound 0.01", second, first))
	r.report("runs.upload_client_mb", withGit, "MB", 1, fmt.Sprintf("peak resident memory of `paddock run` and its Git processes together, of which %.0f MB are its own; bound 200", client))
	r.report("runs.upload_cloud_mb", peakMB(r.Process("cloud").PID), "MB", 1, "peak resident memory of the cloud role; bound 200")
}

// submitWatched starts a run, and samples the command's peak memory without and with its descendants.
func (r *rig) submitWatched(dir string) (id string, ownMB, allMB float64) {
	var stdout, stderr strings.Builder
	cmd := r.SlowCommand(dir, "run", "--detach", "--no-setup", "--memory", "2Gi", "--disk", "4Gi", "run git rev-parse HEAD")
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	r.Check(cmd.Start())
	exited := make(chan error)
	go func() { exited <- cmd.Wait() }()
	for {
		select {
		case err := <-exited:
			if err != nil {
				r.tb.Fatalf("paddock run: %v: %s", err, &stderr)
			}
			return strings.TrimSpace(stdout.String()), ownMB, allMB
		case <-time.After(10 * time.Millisecond):
			ownMB, allMB = max(ownMB, peakMB(cmd.Process.Pid)), max(allMB, treePeakMB(cmd.Process.Pid))
		}
	}
}

// treePeakMB adds up the peaks of a process and its living descendants.
func treePeakMB(pid int) float64 {
	sum := peakMB(pid)
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid)) // the pattern is valid
	for _, list := range lists {
		children, _ := os.ReadFile(list) // the thread may have ended
		for field := range strings.FieldsSeq(string(children)) {
			if child, err := strconv.Atoi(field); err == nil {
				sum += treePeakMB(child)
			}
		}
	}
	return sum
}

func (r *rig) objectBytes() (total int64) {
	r.Check(filepath.Walk(filepath.Join(r.DataDir, "objects"), func(_ string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			total += info.Size()
		}
		return err
	}))
	return total
}

func (r *rig) commitLine(dir string) {
	path := filepath.Join(dir, "index.js")
	text, err := os.ReadFile(path)
	r.Check(err)
	r.Check(os.WriteFile(path, append(text, "// one more line\n"...), 0o600))
	service.Git(r.tb, dir, "commit", "-am", "Add a line")
}

// addHistory commits historyMB versions of a file of one megabyte.
func (r *rig) addHistory(dir string) {
	megabyte := make([]byte, 1e6)
	for range r.historyMB {
		_, _ = rand.Read(megabyte) // never fails
		r.Check(os.WriteFile(filepath.Join(dir, "asset.bin"), megabyte, 0o600))
		service.Git(r.tb, dir, "-c", "core.compression=0", "add", "asset.bin")
		service.Git(r.tb, dir, "-c", "gc.auto=0", "commit", "-m", "Replace the asset")
	}
	service.Git(r.tb, dir, "-c", "core.compression=0", "repack", "-ad", "--window=0") // as in a clone
}
