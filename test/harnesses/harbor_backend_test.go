package harnesses_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/harnesses/rig"
	"github.com/paddock-dev/paddock/test/tier"
)

const harborBackend = "paddock_sandbox.harbor:PaddockEnvironment"

// checkHarborScores checks that each right solution scores 1 and each wrong one 0. Only a change of the tasks or
// of the pins can change the scores under Docker, so only a full pass checks those.
func (b backend) checkHarborScores(t *testing.T) {
	withServices := sample(t, 1, composeTasks)
	tasks := merge(sample(t, 3, merge(simpleTasks, dockerTasks)), withServices)
	if tier.Full() {
		t.Run("docker", func(t *testing.T) {
			docker := b.startDocker(t)
			b.expectScores(t, docker, "docker", tasks, 1)
			b.expectScores(t, docker, "docker", solvedWrongly(tasks), 0)
		})
	}
	t.Run("paddock", func(t *testing.T) {
		earlier := b.composeTemplates(t)
		b.expectScores(t, b.onPaddock, harborBackend, tasks, 1)
		built := b.countTemplates(t)
		b.expectScores(t, b.onPaddock, harborBackend, solvedWrongly(tasks), 0)
		b.scoreThroughRestarts(t, tasks)
		if now := b.countTemplates(t); now != built {
			t.Errorf("the later jobs built %d templates again", now-built)
		}
		added := slices.DeleteFunc(b.composeTemplates(t), func(alias string) bool { return slices.Contains(earlier, alias) })
		if len(added) == 0 || (tier.Full() && len(added) != len(withServices)-1) { // Two tasks have the same images.
			t.Errorf("%d templates for %d Compose tasks", len(added), len(withServices))
		}
		b.checkNoCredentials(t, added)
	})
}

func (b backend) checkHarborLimits(t *testing.T) {
	t.Run("types", func(t *testing.T) { checkTypes(t, "common", "harbor") })
	t.Run("access", b.checkAccess)
	t.Run("policies", func(t *testing.T) {
		b.expectScores(t, b.onPaddock, harborBackend, sample(t, 2, merge(policyTasks, backendTasks)), 1)
	})
	t.Run("refusals", func(t *testing.T) { b.expectErrors(t, refusedTasks) })
	t.Run("grant", func(t *testing.T) {
		c, k := b.For(t), composeTasks["redis-worker"]
		c.Must("tenant", "create", "team")
		key := strings.TrimSpace(c.Must("key", "create", "--tenant", "team"))
		b.env = append(slices.Clone(b.env), "PADDOCK_API_KEY="+key)
		k.instruction = "paddock tpl starter docker"
		b.expectErrors(t, map[string]task{"no-template": k})
		c.Must("tpl", "share", "docker")
		k.instruction = "paddock tenant set team --grant capabilities"
		b.expectErrors(t, map[string]task{"no-grant": k})
	})
}

func (b backend) expectScores(t *testing.T, launch launcher, name string, tasks map[string]task, want float64) {
	t.Helper()
	dir := b.writeTasks(t, tasks)
	check(t, launch(t, dir, "common", "harbor", oracleArgs(name, "4")...))
	for name, got := range b.readTrials(t, dir, tasks) {
		got.expect(t, name, want)
	}
}

func (b backend) expectErrors(t *testing.T, tasks map[string]task) {
	t.Helper()
	dir := b.writeTasks(t, tasks)
	check(t, b.onPaddock(t, dir, "common", "harbor", oracleArgs(harborBackend, "4")...))
	for name, got := range b.readTrials(t, dir, tasks) {
		if want := tasks[name].instruction; len(got.Verifier.Rewards) > 0 || !strings.Contains(got.Exception.Message, want) {
			t.Errorf("%s: rewards %v and the exception %v, want only an error with %q", name, got.Verifier.Rewards, got.Exception, want)
		}
	}
}

// scoreThroughRestarts kills and restarts the server whenever another third of the trials has a sandbox.
func (b backend) scoreThroughRestarts(t *testing.T, tasks map[string]task) {
	c, dir := b.For(t), b.writeTasks(t, tasks)
	var out strings.Builder
	job, ended := b.onPaddock(t, dir, "common", "harbor", oracleArgs(harborBackend, "4")...), make(chan error, 1)
	job.Stdout, job.Stderr = &out, &out
	go func() { ended <- job.Run() }()
	seen, restarts := map[string]bool{}, 0
	for done := false; !done; {
		select {
		case err := <-ended:
			t.Logf("%s\n%d restarts, during %v", &out, restarts, slices.Sorted(maps.Keys(seen)))
			c.Check(err)
			done = true
		case <-time.After(200 * time.Millisecond):
			running, err := b.Master.ListSandboxes(t.Context(), client.SandboxQuery{States: []string{client.SandboxRunning}})
			c.Check(err)
			for _, s := range running {
				seen[s.Labels["trial"]] = true
			}
			if 3*len(seen) > len(tasks)*restarts {
				restarts++
				c.Up()
			}
		}
	}
	if restarts < 2 {
		t.Errorf("only %d restarts", restarts)
	}
	for name, got := range b.readTrials(t, dir, tasks) {
		got.expect(t, name, 1)
	}
}

// composeTemplates returns the aliases of the templates that the backends have built for Compose projects.
func (b backend) composeTemplates(t *testing.T) (aliases []string) {
	templates, err := b.Master.ListTemplates(t.Context(), client.TemplateQuery{})
	b.For(t).Check(err)
	for _, template := range templates {
		if strings.HasPrefix(template.Alias, "eval-compose-") {
			aliases = append(aliases, template.Alias)
		}
	}
	return aliases
}

// checkNoCredentials searches templates for the registry's login.
func (b backend) checkNoCredentials(t *testing.T, templates []string) {
	c := b.For(t)
	for _, template := range templates {
		// The images' own files are too many to search.
		c.MustSlowly("", "sandbox", "run", template, "--user", "root", "--", "sh", "-c",
			`rg --files-with-matches -uuu -e "$1" -e "$2" --glob '!**/diff/usr' /root /home /etc /run /tmp /var/tmp /var/log /var/lib/docker /srv >&2; test $? = 1`, "sh", rig.Password, rig.Login())
	}
}
