package cubelet_test

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/sandboxlog"
	"github.com/paddock-dev/paddock/internal/sandboxes/hostpb"
	"github.com/paddock-dev/paddock/test/testkit"
)

func (f *fixture) logs(ctx context.Context, id string, tail int32, follow bool) (string, error) {
	stream, err := f.host.ReadLogs(ctx, &hostpb.ReadLogsRequest{SandboxId: id, Tail: tail, Follow: follow})
	check(f.t, err)
	var b strings.Builder
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return b.String(), nil
		}
		if err != nil {
			return b.String(), serve.FromGRPC(err)
		}
		b.Write(m.GetData())
	}
}

func (f *fixture) stats(id string) *hostpb.SandboxStats {
	f.t.Helper()
	resp, err := f.host.StatSandboxes(f.ctx(), &hostpb.StatSandboxesRequest{SandboxIds: []string{id}})
	check(f.t, err)
	if len(resp.GetSandboxes()) != 1 {
		f.t.Fatalf("stats of %s: %v", id, resp)
	}
	return resp.GetSandboxes()[0]
}

// exportRoot returns the contents of the exported files by name.
func (f *fixture) exportRoot(r *hostpb.ExportRootRequest) map[string]string {
	f.t.Helper()
	stream, err := f.host.ExportRoot(f.ctx(), r)
	check(f.t, err)
	var b bytes.Buffer
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			f.t.Fatal(serve.FromGRPC(err))
		}
		b.Write(m.GetData())
	}
	files := map[string]string{}
	for t := tar.NewReader(&b); ; {
		h, err := t.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		check(f.t, err)
		if _, duplicate := files[h.Name]; duplicate {
			f.t.Errorf("%s appears twice", h.Name)
		}
		content, err := io.ReadAll(io.LimitReader(t, 1<<10))
		check(f.t, err)
		files[h.Name] = string(content)
	}
}

// Logs and statistics are available while a sandbox is running or paused. Following the log ends when the
// sandbox stops.
func TestLogsAndStats(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	r := request()
	r.Command = []string{"/bin/probe", "cat", "/etc/passwd"}
	f.create(r)
	i := r.GetSandboxId()
	followed := make(chan string, 1)
	ctx, cancel := context.WithCancel(f.ctx())
	defer cancel()
	go func() {
		text, _ := f.logs(ctx, i, 0, true)
		followed <- text
	}()
	wantLog := "root:x:0:0:root"
	testkit.Eventually(t, "the command's output is logged", func() bool {
		text, err := f.logs(f.ctx(), i, 0, false)
		return err == nil && strings.Contains(text, wantLog)
	})
	if last, err := f.logs(f.ctx(), i, 1, false); err != nil || strings.Count(last, "\n") > 1 {
		t.Errorf("the last line is %q, %v", last, err)
	}
	if got := f.exec(i, "probe", "fill", "/root/mine", "5"); got.code != 0 {
		t.Fatalf("%+v", got)
	}
	u := f.stats(i)
	if u.GetMemBytes() == 0 || u.GetMemBytes() > u.GetMemLimitBytes() || u.GetCpuUs() == 0 || u.GetProcesses() == 0 || u.GetDiskBytes() < 5<<20 || u.GetDiskLimitBytes() != 32<<20 || u.GetRxBytes() == 0 || u.GetTxBytes() == 0 {
		t.Errorf("stats: %v", u)
	}
	check(t, f.pause(i, 2, true))
	if text := <-followed; !strings.Contains(text, wantLog) {
		t.Errorf("followed log: %q", text)
	}
	if text, err := f.logs(f.ctx(), i, 0, false); err != nil || !strings.Contains(text, wantLog) {
		t.Errorf("while it is paused: %q, %v", text, err)
	}
	if u := f.stats(i); u.GetMemBytes() != 0 || u.GetDiskBytes() == 0 {
		t.Errorf("stats while paused: %v", u)
	}
	f.delete(i)
	if _, err := f.logs(f.ctx(), i, 0, false); !errors.Is(err, fault.SandboxNotFound) {
		t.Errorf("after the delete: %v", err)
	}
	f.mustBeEmpty()
}

// An export contains the template plus the sandbox's changes, for a running sandbox, a paused one and a
// snapshot.
func TestExportRoot(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	r := request()
	f.create(r)
	i := r.GetSandboxId()
	for _, args := range [][]string{{"probe", "change"}, {"probe", "fill", "/root/mine", "1"}} {
		if got := f.exec(i, args...); got.code != 0 {
			t.Fatalf("%v: %+v", args, got)
		}
	}
	snapshotID := f.snapshot(i, true).GetSnapshotId()
	checkExport := func(what string, r *hostpb.ExportRootRequest) {
		t.Helper()
		files := f.exportRoot(r)
		for _, name := range []string{"etc/passwd", "bin/probe", "root/mine", "root/sub/new", "root/sub/"} {
			if _, ok := files[name]; !ok {
				t.Errorf("%s: %s is missing", what, name)
			}
		}
		for name := range files {
			if strings.Contains(name, ".wh.") || name == "etc/group" || name == "root/sub/old" || strings.Contains(name, ".paddock") || strings.Contains(files[name], i) {
				t.Errorf("%s: %s should not be exported", what, name)
			}
		}
	}
	checkExport("running", &hostpb.ExportRootRequest{SandboxId: i})
	f.mustRunAfterExport(i)
	check(t, f.pause(i, 2, true))
	checkExport("paused", &hostpb.ExportRootRequest{SandboxId: i})
	f.delete(i)
	checkExport("snapshot", &hostpb.ExportRootRequest{SnapshotId: snapshotID})
	for _, bad := range []*hostpb.ExportRootRequest{{}, {SandboxId: i, SnapshotId: snapshotID}, {SandboxId: i}, {SnapshotId: "snap-none"}} {
		stream, err := f.host.ExportRoot(f.ctx(), bad)
		check(t, err)
		if _, err := stream.Recv(); err == nil || errors.Is(err, io.EOF) {
			t.Errorf("%v is exported", bad)
		}
	}
	f.dropSnapshot(snapshotID)
	if left, err := os.ReadDir(f.path("snapshots")); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
	f.mustBeEmpty()
}

func (f *fixture) mustRunAfterExport(id string) {
	f.t.Helper()
	if got := f.exec(id, "probe", "list", "/root"); got.code != 0 {
		f.t.Errorf("after an export: %+v", got)
	}
}

// logText returns the last tail lines of a log, or all that is retained if tail is 0.
func logText(t *testing.T, path string, tail int) string {
	t.Helper()
	f, err := os.Open(path)
	check(t, err)
	defer f.Close()
	info, err := f.Stat()
	check(t, err)
	at, err := sandboxlog.TailOffset(f, info.Size(), tail)
	check(t, err)
	b, err := io.ReadAll(io.NewSectionReader(f, at, 1<<40))
	check(t, err)
	return string(b)
}

// Trimming removes only the oldest lines.
func TestTrimDropsOldestLines(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	check(t, err)
	defer f.Close()
	for round := range 3 {
		for n := range 30_000 {
			_, err := fmt.Fprintf(f, "round %d, line %06d of a program that says much\n", round, n)
			check(t, err)
		}
		check(t, sandboxlog.Trim(path))
		text := logText(t, path, 0)
		lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
		if len(text) > 600<<10 || len(text) < 400<<10 {
			t.Errorf("%d bytes are left", len(text))
		}
		for i, line := range lines {
			if want := fmt.Sprintf("round %d, line %06d of a program that says much", round, 30_000-len(lines)+i); line != want {
				t.Fatalf("line %d is %q, want %q", i, line, want)
			}
		}
		if got := logText(t, path, 2); got != strings.Join(lines[len(lines)-2:], "\n")+"\n" {
			t.Errorf("the last two lines: %q", got)
		}
	}
}

// The race detector fails this test if the statistics read what a start writes.
func TestStatsDuringAStart(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	r := request()
	ctx, stop := context.WithCancel(f.ctx())
	var polling sync.WaitGroup
	defer polling.Wait()
	defer stop()
	polling.Go(func() {
		for ctx.Err() == nil {
			if _, err := f.host.StatSandboxes(ctx, &hostpb.StatSandboxesRequest{}); err != nil && ctx.Err() == nil {
				t.Error(err)
				return
			}
		}
	})
	f.create(r)
	if f.stats(r.GetSandboxId()).GetMemLimitBytes() == 0 {
		t.Error("the statistics have no memory limit")
	}
}

func TestFollowingAnEmptyLogRespondsAtOnce(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	stream, err := f.host.ReadLogs(f.ctx(), &hostpb.ReadLogsRequest{SandboxId: f.create(request()).GetSandboxId(), Follow: true})
	check(t, err)
	if first, err := stream.Recv(); err != nil || len(first.GetData()) > 0 {
		t.Errorf("%q, %v", first.GetData(), err)
	}
}

// Otherwise a tail has too many lines, and the read of a busy log may never end.
func TestReadLogsWithoutFollowOmitsLaterOutput(t *testing.T) {
	t.Parallel()
	f := newFixture(t).open().withImage()
	id := f.create(request()).GetSandboxId()
	log, err := os.OpenFile(f.path("sandboxes", id, "log"), os.O_WRONLY|os.O_APPEND, 0)
	check(t, err)
	defer log.Close()
	_, err = log.WriteString("first\nsecond\n")
	check(t, err)
	var got string
	check(t, f.cube.ReadLogs(f.ctx(), id, 1, false, func(b []byte) (err error) {
		if got == "" {
			_, err = log.WriteString("later\n")
		}
		got += string(b)
		return err
	}))
	if got != "second\n" {
		t.Errorf("the last line is %q", got)
	}
}
