package harnesses_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/harnesses/rig"
)

// The server keeps a registry's login only in memory, so a restart ends a build that has one. The backend submits it again.
func (b backend) checkInterruptedPrivateBuild(t *testing.T) {
	logins := t.TempDir()
	config := fmt.Sprintf(`{"auths": {%q: {"auth": %q}}}`, b.Registry, rig.Login())
	b.For(t).Check(os.WriteFile(filepath.Join(logins, "config.json"), []byte(config), 0o600))
	b.env = append(slices.Clone(b.env), "DOCKER_CONFIG="+logins)
	for _, ending := range []string{"stopped", "killed"} {
		t.Run(ending, func(t *testing.T) {
			tasks := map[string]task{ending: {dockerfile: "RUN sleep 10; touch /" + ending, solution: "true", check: "test -e /" + ending}}
			c, dir := b.For(t), b.writeTasks(t, tasks)
			var out strings.Builder
			job := b.onPaddock(t, dir, "common", "harbor", oracleArgs(harborBackend, "1")...)
			job.Stdout, job.Stderr = &out, &out
			c.Check(job.Start())

			var build string
			c.Eventually("a build's step runs", func() bool {
				build = b.runningBuild(t)
				return build != ""
			})
			if ending == "stopped" {
				c.Stop("up")
			}
			c.Up()
			if err := job.Wait(); err != nil {
				t.Fatalf("Harbor: %v\n%s", err, &out)
			}

			interrupted, err := b.Master.GetJob(t.Context(), build)
			c.Check(err)
			if interrupted.Status != client.StatusFailed {
				t.Errorf("the interrupted build is %s, so no second build was needed", interrupted.Status)
			}
			b.readTrials(t, dir, tasks)[ending].expect(t, ending, 1)
		})
	}
}

// runningBuild returns the job of an unfinished build that has its sandbox, or "" if there is none.
func (s server) runningBuild(t *testing.T) string {
	unfinished, err := s.Master.ListTemplates(t.Context(), client.TemplateQuery{Status: "CREATING"})
	s.For(t).Check(err)
	for _, template := range unfinished {
		log, err := s.Master.JobLogs(t.Context(), template.JobID, 0, 0)
		s.For(t).Check(err)
		if slices.ContainsFunc(log.Lines, func(l client.JobLogLine) bool { return strings.Contains(l.Line, "running in sandbox") }) {
			return template.JobID
		}
	}
	return ""
}
