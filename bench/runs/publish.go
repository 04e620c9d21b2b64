package main

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

// startGitea starts a Gitea, and one process for each role.
func startGitea(r *rig) {
	if err := os.Setenv("TEST_REAL", "1"); err != nil { // for NewGitea
		r.tb.Fatal(err)
	}
	g := service.NewGitea(r.tb)
	r.gitea, r.Cluster = g, cluster.New(r.tb, cluster.Options{Roles: cluster.SplitRoles, Env: []string{
		"PADDOCK_CONTROLLER_ALLOWED_ADDRESSES=" + g.Host, "PADDOCK_CONTROLLER_UPSTREAM_CA_FILE=" + g.CAFile,
	}})
	_, err := r.API.PutCredential(r.tb.Context(), "forge", workspaces.CredentialRequest{Host: g.Host, Password: g.WriteToken, Forge: "gitea", AllowPush: true})
	r.Check(err)
}

// measurePublish compares publishing a one-line change with pushing one from a full clone and calling the API once.
func measurePublish(r *rig) {
	g, dir := r.gitea, r.tb.TempDir()
	url := g.Create(r.tb, "site", true, map[string]string{"index.js": strings.Repeat("// a line\n", 1000)})
	service.Git(r.tb, dir, "init", "--quiet", "--initial-branch=main")
	config, err := os.OpenFile(filepath.Join(dir, ".git", "config"), os.O_APPEND|os.O_WRONLY, 0)
	r.Check(err)
	// The header spares git the request that a server answers with 401.
	fmt.Fprintf(config, "[remote \"origin\"]\nurl = %s\n[http]\nsslCAInfo = %s\nextraHeader = Authorization: token %s\n", url, g.CAFile, g.WriteToken)
	r.Check(config.Close())
	r.Check(os.Unsetenv("GIT_SSL_CAINFO")) // it would override sslCAInfo
	service.Git(r.tb, dir, "pull", "--quiet", "origin", "main")
	r.addHistory(dir)
	service.Git(r.tb, dir, "-c", "pack.window=0", "push", "--quiet", "origin", "main")

	var ours, plain []time.Duration
	for i := range r.publishes {
		branch := fmt.Sprint("plain-", i)
		service.Git(r.tb, dir, "switch", "--quiet", "--create", branch, "main")
		r.commitLine(dir)
		id := r.Detach("run echo '// "+branch+"' >> index.js", "--repo", url, "--no-setup", "--memory", "2Gi", "--disk", "4Gi")
		r.awaitRevision(id)
		r.WaitDone(id)
		steps := []func(){
			func() { ours = append(ours, r.timePublish(id)) },
			func() {
				start := time.Now()
				service.Git(r.tb, dir, "push", "--quiet", "origin", branch)
				g.Call(r.tb, http.MethodPost, "/repos/"+g.Username+"/site/pulls", map[string]string{"title": "WIP: Add a line", "head": branch, "base": "main"}, nil)
				plain = append(plain, time.Since(start))
			},
		}
		for step := range steps {
			time.Sleep(3 * time.Second) // Gitea works on a new pull request in the background
			steps[(i+step)%2]()
		}
	}
	r.report("runs.publish_vs_push", bench.P50(ours)/bench.P50(plain), "x", len(ours), fmt.Sprintf(
		"%.0f ms (%s) from the request to the result, over %.0f ms (%s) for git push and one API call, on Gitea with %d MB of history; bound 2",
		bench.P50(ours), bench.Range(ours), bench.P50(plain), bench.Range(plain), r.historyMB))
	r.report("runs.publish_cloud_mb", peakMB(r.Process("cloud").PID), "MB", 1, fmt.Sprintf(
		"peak resident memory of the cloud role, which publishes; the controller's is %.0f MB; bound 200", peakMB(r.Process("controller").PID)))
}

func (r *rig) timePublish(id string) time.Duration {
	start := time.Now()
	_, err := r.API.PublishRun(r.tb.Context(), id, workspaces.PublishRequest{})
	r.Check(err)
	run, err := r.API.WaitPublication(r.tb.Context(), id)
	if r.Check(err); run.Publication.State != "published" {
		r.tb.Fatalf("run %s was not published: %+v", id, run.Publication.Error)
	}
	return time.Since(start)
}
