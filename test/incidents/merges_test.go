package incidents_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/incidents/rig"
	"github.com/paddock-dev/paddock/test/testkit"
)

// Recorders, their merges and replays all run at once, within a quota that fits two recorders.
func TestRecordersTakeTurns(t *testing.T) {
	w := newWorld(t)
	const recorders, part = 6, 64 << 20
	w.Must("tenant", "create", "team")
	w.Must("tpl", "share", "base")
	api := w.Master.With(client.WithTenant("team"))
	_, err := api.CreateVolume(t.Context(), client.VolumeCreateRequest{Name: "all", SizeBytes: part})
	testkit.Must(t, err)
	w.Must("tenant", "set", "team", "--max-disk", "320Mi")

	run := func(mount client.NamedVolumeMount, url string) error {
		created, err := api.CreateSandbox(t.Context(), client.SandboxCreateRequest{TemplateID: "base", Wait: 600, NamedVolumes: []client.NamedVolumeMount{mount}})
		if err != nil {
			return err
		}
		var stderr strings.Builder
		exit, err := api.Exec(t.Context(), client.ExecRequest{SandboxID: created.SandboxID, Command: []string{"curl", "-fsS", url}}, nil, &stderr)
		if err != nil || exit.Code != 0 {
			t.Errorf("%s with %+v: %v, %+v, %s", url, mount, err, exit, &stderr)
		}
		return api.DeleteSandbox(t.Context(), created.SandboxID)
	}
	downloads := &client.Downloads{Task: "task", InternetByDefault: true}
	urlOf := func(n int) string { return fmt.Sprint("https://", rig.Mirror, "/", n) }
	record := func(n int) error {
		name := fmt.Sprint("part-", n)
		if err := run(client.NamedVolumeMount{Name: name, SizeBytes: part, Downloads: downloads}, urlOf(n)); err != nil {
			return err
		}
		if err := api.MergeVolume(t.Context(), client.VolumeMergeRequest{From: name, Into: "all", Task: "task", Wait: 600}); err != nil {
			return err
		}
		return api.DeleteVolume(t.Context(), name)
	}
	replay := func(n int) error {
		return run(client.NamedVolumeMount{Name: "all", ReadOnly: true, Downloads: downloads}, urlOf(n))
	}
	var workers sync.WaitGroup
	for n := range recorders {
		workers.Go(func() {
			err := record(n)
			if err == nil {
				err = replay(n) // Others are merging meanwhile, but this must find its own merge.
			}
			if err != nil {
				t.Errorf("recorder %d: %v", n, err)
			}
		})
	}
	workers.Wait()
	testkit.Must(t, replay(0))
	if volumes, err := api.ListOwnVolumes(t.Context()); err != nil || len(volumes) != 1 {
		t.Errorf("the volumes %+v remain (%v)", volumes, err)
	}
}

// A merge outlasts the server that it was sent to.
func TestAMergeIsRepeated(t *testing.T) {
	w := newWorld(t)
	for _, name := range []string{"part", "all"} {
		w.Must("volume", "create", name, "--size", "16Mi")
	}
	w.Must("sandbox", "run", "base", "--record", "part", "--", "sh", "-c", rig.Download)
	writer := w.create("--volume", "all:/all")
	merge := w.Command("volume", "merge", "part", "all", "default")
	var stderr strings.Builder
	merge.Stderr = &stderr
	w.Check(merge.Start())
	testkit.Eventually(t, "the merge has begun", func() bool {
		v, err := w.Master.GetVolume(t.Context(), "part")
		return err == nil && v.Version != ""
	})
	w.Process("up").Kill()
	w.Up()
	w.Must("sandbox", "delete", writer)
	if err := merge.Wait(); err != nil {
		t.Fatalf("%v: %s", err, &stderr)
	}
	// This stands for the sandbox of a further merge whose master has died. It must not hide the first one from a replay.
	w.create("--volume", "all:/all", "--label", "paddock.merge=true")
	w.Must("sandbox", "run", "base", "--replay", "all", "--", "sh", "-c", rig.Download)

	if r := w.Try("volume", "merge", "--replace", "part", "all", "misspelled"); !strings.Contains(r.Stderr, "but it has default") {
		t.Errorf("the merge of a task that the volume lacks: %+v", r)
	}
}
