package runs

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/mockmodel"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

type scenarios map[string]func(*testing.T, *cluster.Cluster)

// runOn runs the scenarios side by side. Afterwards no run may have left a sandbox behind.
// The caller must not be parallel: it would yield to other tests while its scenarios wait, and all
// their clusters would run at once.
func (all scenarios) runOn(t *testing.T, c *cluster.Cluster) {
	t.Run("group", func(t *testing.T) {
		for name, scenario := range all {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				scenario(t, c.For(t))
			})
		}
	})
	if !t.Failed() {
		c.CheckReleased()
	}
}

func TestRuns(t *testing.T) {
	objects := smallDisk(t)
	c := cluster.New(t, cluster.Options{Env: []string{"PADDOCK_LOG_LEVEL=debug", "PADDOCK_OBJECTS_DIR=" + objects}})
	wrongCredential(t, c)
	redelivery := fullObjectStore(t, c, objects)
	scenarios{
		"url":            fromURL,
		"local path":     fromLocalPath,
		"no changes":     withoutChanges,
		"cancel":         cancelledRunDelivers,
		"timeout":        timedOutRunDelivers,
		"repair":         repairedRunDelivers,
		"resume":         resumeFailedRun,
		"budget":         budgetEndsRun,
		"secrets":        noSecretInSandbox,
		"bad request":    badRequests,
		"bad repository": badRepositories,
		"bad template":   badTemplates,
		"bad model":      badModels,
		"bad agent":      badAgents,
		"full disk":      fullDisk,
		"unprivileged":   agentIsUnprivileged,
		"redelivery":     redelivery,
		"check":          checkJudgesSavedWork,
		"check attempts": checkComparesAttempts,
		"check limits":   checkIsBounded,
		"conversation":   resumeRecallsConversation,
	}.runOn(t, c)
	checkNoSecretOnServer(t, c)
}

// These scenarios share one cluster with the default settings.
func TestRunsWithDefaults(t *testing.T) {
	scenarios{
		"deleted sandbox":   deletedSandboxFailsRun,
		"paused sandbox":    pausedSandboxContinues,
		"killed Node":       killedNodeDelivers,
		"size":              runSizes,
		"Workspace":         workspaceKeepsCheckout,
		"blocked":           blockedCreateIsRetried,
		"side work":         onlySideWork,
		"submodule and LFS": submoduleAndLFSWork,
		"shallow":           shallowWork,
		"setup":             setupOutputIsNotWork,
	}.runOn(t, cluster.New(t, cluster.Options{}))
}

// A local repository and a Revision pass through the cloud role's signed links.
func TestRunsUnderTLS(t *testing.T) {
	scenarios{"local path": fromLocalPath}.runOn(t, cluster.New(t, cluster.Options{TLS: true}))
}

func TestRunsOnMicroVM(t *testing.T) {
	tier.Long(t)
	scenarios{
		"url": fromURL, "resume": resumeFailedRun, "cancel": cancelledRunDelivers, "unprivileged": agentIsUnprivileged,
	}.runOn(t, cluster.New(t, cluster.Options{Driver: "microvm"}))
}

func TestRunsOnS3(t *testing.T) {
	runOnS3(t, service.S3(t))
}

func TestRunsOnS3WithLimits(t *testing.T) {
	tier.Long(t)
	runOnS3(t, service.S3WithLimits(t, "team/paddock", service.S3Limits{OneWriteASecond: true, Rejects: []string{"If-None-Match"}}).S3Config)
}

func runOnS3(t *testing.T, s3 service.S3Config) {
	// No scenario here needs an answer from the model.
	c := cluster.New(t, cluster.Options{Roles: cluster.SplitRoles, Env: append(s3.Env(), "CUBE_S3_REGION="+s3.Region, "PADDOCK_CONTROLLER_MODEL_TIMEOUT=1s")})
	scenarios{"local path": fromLocalPath, "resume": resumeFailedRun, "silent model": silentModel}.runOn(t, c)
	for run, err := range c.API.Runs(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(filepath.Join(s3.Dir, s3.Bucket, s3.Prefix, revisionOf(t, run).History.Key)); err != nil {
			t.Errorf("the Revision is not in the bucket: %v", err)
		}
	}
}

var fetchCommand = regexp.MustCompile(`paddock run fetch (\S+)`)

// followedRun returns the run whose fetch command is in the output of `paddock run`.
func followedRun(t *testing.T, output string) (id string) {
	t.Helper()
	match := fetchCommand.FindStringSubmatch(output)
	if match == nil {
		t.Fatalf("no fetch command in:\n%s", output)
	}
	return match[1]
}

func revisionOf(t *testing.T, run workspaces.Run) *workspaces.Revision {
	t.Helper()
	if run.Delivery.Revision == nil {
		t.Fatalf("run %s delivered nothing: %+v, error %+v", run.ID, run.Delivery, run.Error)
	}
	return run.Delivery.Revision
}

func wantContains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("no %q in:\n%s", part, text)
		}
	}
}

func wantEqual[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

// wantFailure checks that `paddock run wait` and the API report the same coded error.
func wantFailure(t *testing.T, c *cluster.Cluster, id, code string) workspaces.Run {
	t.Helper()
	waited := c.Try("run", "wait", id)
	if waited.Code == 0 || !strings.Contains(waited.Stderr, code) {
		t.Errorf("wait: exit %d, want an error with %s:\n%s", waited.Code, code, waited.Stderr)
	}
	run := c.WaitDone(id)
	if e := run.Error; run.Status != "failed" || e == nil || e.Code != code || e.Message == "" || e.Remedy == "" {
		t.Fatalf("the run is %s with the error %+v, want %s with a message and a remedy", run.Status, e, code)
	}
	t.Log(run.Error.Message)
	return run
}

func fromURL(t *testing.T, c *cluster.Cluster) {
	const script = "model @@say the footer is fixed@@\nwrite footer.txt committed\ncommit Fix the footer\nwrite notes.txt uncommitted\nrun rm README.md"
	output := c.Must(c.RunArgs(script, "--repo", c.Git.URL(cluster.PrivateRepo), "--credential", cluster.Credential)...)
	wantContains(t, output, "the footer is fixed", "3 files changed")
	id := followedRun(t, output)
	run := c.WaitDone(id)
	wantEqual(t, "status", run.Status, "completed")
	wantEqual(t, "usage", run.Usage, workspaces.RunUsage{InputTokens: mockmodel.InputTokens, OutputTokens: mockmodel.OutputTokens, Requests: 1})

	clone := c.Git.Clone(t, cluster.PrivateRepo)
	if err := os.WriteFile(filepath.Join(clone, "README.md"), []byte("my own edit"), 0o644); err != nil {
		t.Fatal(err)
	}
	before := service.Git(t, clone, "status", "--short", "--branch")
	c.MustIn(clone, "run", "fetch", id, "--branch", "fix")
	wantEqual(t, "work tree", service.Git(t, clone, "status", "--short", "--branch"), before)
	wantEqual(t, "changes", service.Git(t, clone, "diff", "--name-status", "main", "fix"), "D\tREADME.md\nA\tfooter.txt\nA\tnotes.txt")
	wantEqual(t, "the agent's commit", service.Git(t, clone, "log", "--format=%s", "main..fix~"), "Fix the footer")
	wantContains(t, c.MustIn(clone, "run", "diff", id), "+committed", "+uncommitted", "-# App")
}

func fromLocalPath(t *testing.T, c *cluster.Cluster) {
	local := c.Git.Clone(t, cluster.Repo)
	service.Git(t, local, "checkout", "--quiet", "-b", "topic")
	service.Git(t, local, "commit", "--quiet", "--allow-empty", "-m", "Only on this machine")
	id := followedRun(t, c.Must(c.RunArgs("run git log -1 --format=%s > subject.txt", "--repo", local)...))
	if run := c.WaitDone(id); !strings.HasPrefix(run.Repository, "paddock-upload://") {
		t.Errorf("the server got the repository %q", run.Repository)
	}
	c.MustIn(local, "run", "fetch", id, "--branch", "fix")
	wantEqual(t, "subject.txt", service.Git(t, local, "show", "fix:subject.txt"), "Only on this machine")
	wantEqual(t, "parent", service.Git(t, local, "rev-parse", "fix~"), service.Git(t, local, "rev-parse", "topic"))
}

func withoutChanges(t *testing.T, c *cluster.Cluster) {
	id := c.Detach("say nothing to do")
	c.Must("run", "wait", id)
	wantEqual(t, "delivery", c.WaitDone(id).Delivery.State, "unchanged")
	wantContains(t, c.Must("run", "logs", id), "nothing to do")
}

func cancelledRunDelivers(t *testing.T, c *cluster.Cluster) {
	id := c.Detach("write work.txt half done\nhang")
	c.WaitOutput(id, `"completed"`)
	c.Must("run", "cancel", id)
	if waited := c.Try("run", "wait", id); waited.Code == 0 {
		t.Error("wait succeeded for a cancelled run")
	}
	wantEqual(t, "status", c.WaitDone(id).Status, "cancelled")
	wantEqual(t, "work.txt", c.Delivered(id, cluster.Repo, "work.txt"), "half done")
}

func timedOutRunDelivers(t *testing.T, c *cluster.Cluster) {
	// On an overloaded machine the timeout may come before the agent's first step, so it grows.
	for _, timeout := range []string{"3s", "15s", "90s"} {
		id := c.Detach("write work.txt half done\nhang", "--timeout", timeout)
		wantFailure(t, c, id, "run_timed_out")
		if strings.Contains(c.Output(id), `"completed"`) {
			wantEqual(t, "work.txt", c.Delivered(id, cluster.Repo, "work.txt"), "half done")
			return
		}
	}
	t.Error("the agent never started")
}

func resumeFailedRun(t *testing.T, c *cluster.Cluster) {
	first := c.Detach("write a.txt one\ncommit First\nwrite b.txt two\nfail out of ideas")
	wantContains(t, wantFailure(t, c, first, "agent_turn_failed").Error.Message, "out of ideas")
	wantEqual(t, "b.txt", c.Delivered(first, cluster.Repo, "b.txt"), "two")

	second := followedRun(t, c.Must("run", "--resume", first, "run cat a.txt b.txt > c.txt"))
	wantEqual(t, "c.txt", c.Delivered(second, cluster.Repo, "c.txt"), "one\ntwo")
}

func budgetEndsRun(t *testing.T, c *cluster.Cluster) {
	// Each request costs 15 tokens, so the third is refused.
	id := c.Detach("write work.txt half done\nmodel budget-1\nmodel budget-2\nmodel budget-3", "--token-budget", "20")
	wantEqual(t, "usage", wantFailure(t, c, id, "model_budget_exceeded").Usage, workspaces.RunUsage{InputTokens: 20, OutputTokens: 10, Requests: 2})
	for _, request := range c.Mock.Requests() {
		if strings.Contains(string(request.Body), "budget-3") {
			t.Error("the request over the budget reached the model")
		}
	}
	wantEqual(t, "work.txt", c.Delivered(id, cluster.Repo, "work.txt"), "half done")
}
