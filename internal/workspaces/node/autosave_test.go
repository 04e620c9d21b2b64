package node_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// allowAutosave lets one autosave of the session "s" proceed, and returns its result.
func (r *rig) allowAutosave(number int64, base string) (nodelink.AutosaveResult, nodelink.Result) {
	r.Helper()
	finished := make(chan nodelink.AutosaveResult, 1)
	r.gateway.once(nodelink.GatewayAutosave+"s/"+nodelink.AutosaveFinish, func(_ http.ResponseWriter, request *http.Request, _ http.HandlerFunc) {
		var result nodelink.AutosaveResult
		_ = json.NewDecoder(request.Body).Decode(&result)
		finished <- result
	})
	r.gateway.tickets <- nodelink.AutosaveTicket{Number: number, Deliver: *delivery(fmt.Sprint(number), base).Deliver}
	r.eventually("the autosave finishes", func() bool { return len(finished) > 0 })
	result := <-finished
	return result, nodelink.Result{Commit: result.Commit, Bundle: result.Bundle}
}

func TestAutosavesLeaveTheCheckoutAlone(t *testing.T) {
	r := newRig(t, options{})
	base := r.prepare()
	state := "run find . -type f | sort | xargs cksum >"
	in := session("write stashed 1", "run git stash -qu", "write staged 2", "run git add staged; touch .git/index.lock", "write new 3",
		state+r.shared("before"), "run echo ready$((1))", "await "+r.shared("go"), state+r.shared("after"))
	in.Session.Autosave = &nodelink.Autosave{IntervalSeconds: 1}
	r.start("s", in)
	r.until("s", "ready1")

	r.gateway.rejectOnce("PUT "+nodelink.GatewayAutosave, http.StatusInsufficientStorage, "disk_full")
	failed, _ := r.allowAutosave(1, base)
	r.contains("the failure", failed.Failure, "said the gateway")
	saved, work := r.allowAutosave(2, base)
	r.wantFiles(work, "README new staged")
	r.contains("the history", string(r.stored(saved.History)), "ready1", "stash/0", `"filesChanged":2`, `"patches"`)
	if again, _ := r.allowAutosave(3, base); again != (nodelink.AutosaveResult{Number: 3}) {
		t.Fatalf("unchanged work was saved again: %+v", again)
	}

	check(t, os.WriteFile(r.shared("go"), nil, 0o644))
	r.until("s", "turnEnded")
	if before, after := r.read(r.shared("before")), r.read(r.shared("after")); before == "" || before != after {
		t.Fatalf("the checkout changed from\n%s\nto\n%s", before, after)
	}
	check(t, os.Remove(filepath.Join(r.checkout(), "new")))
	_, work = r.allowAutosave(4, base)
	r.wantFiles(work, "README staged")
	r.end("s")
	r.wantFiles(r.run("deliver", delivery("s", base)), "README staged")
}

func TestAutosaveLeavesTheDiskToTheAgent(t *testing.T) {
	r := newRig(t, options{diskSize: "40m"})
	base := r.prepare()
	in := session("run head -c 10M /dev/zero >large")
	in.Session.Autosave = &nodelink.Autosave{IntervalSeconds: 3600, KeepOpen: true}
	r.start("s", in)
	failed, _ := r.allowAutosave(1, base)
	r.contains("the failure", failed.Failure, "half of the free disk")
	r.end("s")
}
