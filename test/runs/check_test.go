package runs

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

func isChecking(r workspaces.Run) bool {
	return r.CheckResult != nil && r.CheckResult.State == "running"
}

func checkJudgesSavedWork(t *testing.T, c *cluster.Cluster) {
	const check = `echo "$FROM_SETUP uid=$(id -u) model=[$PADDOCK_MODEL_URL]"; kill -0 $(cat /tmp/daemon) 2>/dev/null || echo "agent gone"
echo spoiled >answer.txt.new; cp answer.txt /tmp/answer; echo spoiled >answer.txt; sleep 1000 & grep 42 /tmp/answer`
	first := c.Try(c.RunArgs(strings.Join([]string{
		"write answer.txt 41", restlessDaemon, "run echo FROM_SETUP=agent >~/.paddock-env",
		"run mkdir -p ~/.local/bin && echo '#!/bin/sh' >~/.local/bin/grep && chmod +x ~/.local/bin/grep && grep 42 answer.txt && echo hidden$((1))",
	}, "\n"), "--check", check, "--setup", `echo FROM_SETUP=setup >>"$PADDOCK_ENV"`)...)
	wantEqual(t, "the exit status", first.Code, 5)
	wantContains(t, first.Stdout, "hidden1", "check  failed with exit status 1", "| setup uid=1000 model=[]", "| agent gone", "The check failed")
	wantContains(t, first.Stderr, "check_failed")
	id := followedRun(t, first.Stdout)
	wantEqual(t, "the status", c.WaitDone(id).Status, "completed")
	wantContains(t, c.Must("run", "info", id), "failed with exit status 1")
	wantContains(t, c.Try("run", "wait", id).Stderr, "check_failed")

	second := c.Must("run", "--resume", id, "-o", "json", "write answer.txt 42\nlog prompt.json")
	var last struct {
		RunID, Kind string
		Record      workspaces.CheckResult
	}
	c.Check(json.Unmarshal([]byte(second[strings.LastIndex(second, "\n{"):]), &last))
	wantEqual(t, "the last entry", last.Kind+" "+last.Record.State, "check passed")
	wantEqual(t, "the run's result", *c.WaitDone(last.RunID).CheckResult, last.Record)
	clone := c.Git.Clone(t, cluster.Repo)
	c.MustIn(clone, "run", "fetch", last.RunID, "--branch", "result")
	wantEqual(t, "the saved answer", service.Git(t, clone, "show", "result:answer.txt"), "42")
	wantEqual(t, "the check's files", service.Git(t, clone, "ls-tree", "result", "answer.txt.new"), "")
	wantContains(t, service.Git(t, clone, "show", "result:prompt.json"), "failed with exit status 1", "agent gone")
}

func checkComparesAttempts(t *testing.T, c *cluster.Cluster) {
	// The test decides which attempt passes, through the number that each finds in its sandbox.
	cmd := c.Command(c.RunArgs("say compared\nawait /tmp/n\nrun cp /tmp/n lines", "-n", "2", "--check", "grep -q 3 lines")...)
	done := make(chan cluster.Result, 1)
	go func() { done <- c.Exec(cmd) }()
	var ids []string
	c.Eventually("both attempts", func() bool {
		ids = nil
		for run, err := range c.API.Runs(t.Context()) {
			if err == nil && strings.HasPrefix(run.Prompt, "say compared") {
				ids = append(ids, run.ID)
			}
		}
		return len(ids) == 2
	})
	for i, n := range []string{"1 2", "1 2 3"} {
		shell(t, c, c.WaitOutput(ids[i], "compared").SandboxID, `printf "%s\n" `+n+" >/tmp/n.new; mv /tmp/n.new /tmp/n")
	}
	result := <-done
	wantEqual(t, "the exit status", result.Code, 0)
	for _, line := range []string{
		`\d +` + ids[0] + ` +completed +failed +1 +\+2 -0 +0 +\d\S*s`, `\d +` + ids[1] + ` +completed +passed +1 +\+3 -0 +0 +\d\S*s`,
		`Passed the check: \[\d\] ` + ids[1],
	} {
		if !regexp.MustCompile(`(?m)^` + line + `$`).MatchString(result.Stdout) {
			t.Errorf("no line matches %q in:\n%s%s", line, result.Stdout, result.Stderr)
		}
	}
}

func checkIsBounded(t *testing.T, c *cluster.Cluster) {
	for _, flags := range [][]string{{"--check", " "}, {"--check-timeout", "1m"}, {"--check", "true", "--check-timeout", "2h"}, {"--no-conversation"}} {
		wantContains(t, c.Try(c.RunArgs("say hello", flags...)...).Stderr, "invalid_input")
	}
	flooding := c.Detach("write work.txt kept", "--check", "trap '' TERM; while :; do printf %9000d 1; done", "--check-timeout", "1s")
	result := c.WaitDone(flooding).CheckResult
	if result == nil || result.State != "timed_out" || len(result.Output) > 8<<10 {
		t.Errorf("the result of a check that floods: %+v", result)
	}
	wantEqual(t, "its work", c.Delivered(flooding, cluster.Repo, "work.txt"), "kept")

	lost := c.Detach("write work.txt kept", "--check", "sleep 1000")
	c.Must("sandbox", "delete", c.WaitRun(lost, "its check", isChecking).SandboxID)
	wantContains(t, c.Try("run", "wait", lost).Stderr, "check_not_run", "during the check")
	wantEqual(t, "the work of a run that lost its sandbox", c.Delivered(lost, cluster.Repo, "work.txt"), "kept")
}
