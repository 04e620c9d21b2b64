package defaults_test

import (
	"fmt"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
)

func checkTimeouts(w world) {
	s := w.create(template, "--timeout", "10m")
	w.refuses("would delete", "sandbox", "timeout", s.id, "0")
	w.equal("the timeout after the refusal", fmt.Sprint(s.info().Timeout), "600")
	s.do("timeout", "0", "--on-timeout", "pause")
	w.Eventually("the pause", func() bool { return s.info().Status == client.SandboxPaused })

	// The user has not chosen the timeout of `sandbox run`, so a copy does not get it.
	run := w.Command("sandbox", "run", template, "--name", "brief", "-i", "--", "busybox", "cat")
	input, err := run.StdinPipe()
	w.Check(err)
	w.Check(run.Start())
	w.Eventually("the sandbox of run", func() bool { return strings.Contains(w.Try("sandbox", "info", "brief").Stdout, client.SandboxRunning) })
	w.equal("the timeout of a copy", fmt.Sprint(w.own(w.Must("sandbox", "clone", "brief")).info().Timeout), "-1")
	w.Check(input.Close())
	w.Check(run.Wait())
}

// checkRetention follows sandboxes that their timeout pauses for a limited time, as MCP's does.
func checkRetention(w world) {
	create := func(retention int64) sandbox {
		created, err := w.Master.CreateSandbox(w.t.Context(), client.SandboxCreateRequest{
			TemplateID: template, Timeout: new(int64(1)), OnTimeout: client.OnTimeoutPause, AutoResume: true, PausedRetention: retention,
		})
		w.Check(err)
		return w.own(created.SandboxID)
	}
	brief, kept := create(1), create(3600)
	kept.shell("echo work >/etc/note")
	w.Eventually("the pause", func() bool { return kept.info().Status == client.SandboxPaused })
	if end, err := time.Parse(time.RFC3339, kept.info().EndAt); err != nil || time.Until(end) < 50*time.Minute {
		w.t.Errorf("a paused sandbox with a retention of an hour ends at %s: %v", end, err)
	}
	w.equal("a file after the wake-up", kept.shell("busybox cat /etc/note"), "work")
	w.Eventually("the second pause", func() bool { return kept.info().Status == client.SandboxPaused })
	kept.do("timeout", "never")
	w.equal("the end without a timeout", kept.info().EndAt, "")

	chosen := create(3600)
	chosen.do("timeout", "1s", "--on-timeout", "pause")
	w.Eventually("a pause that the user chose", func() bool { return chosen.info().Status == client.SandboxPaused })
	w.equal("the end after such a pause", chosen.info().EndAt, "")
	w.Eventually("the end of the retention", func() bool { return brief.info().Status == client.SandboxTerminated })
}
