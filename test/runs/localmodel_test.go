package runs

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/scriptagent"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// The server's context is smaller than OpenCode's own prompt, so it answers only the requests for a summary.
func TestContextThatIsTooSmallEndsTheRun(t *testing.T) {
	tier.Long(t)
	c := cluster.New(t, cluster.Options{Env: []string{
		"XDG_CACHE_HOME=" + service.AgentCache(t), "PADDOCK_CONTROLLER_MEMORY_MIB=2048", "PADDOCK_CONTROLLER_AGENT_START_TIMEOUT=10m",
	}})
	var refused atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); len(body) > 1000 && strings.Contains(string(body), `"tools":[{`) {
			refused.Add(1)
			http.Error(w, `{"error":{"code":400,"type":"exceed_context_size_error","message":"the prompt exceeds the available context size"}}`, http.StatusBadRequest)
			return
		}
		w.Header().Set("Content-Type", "text/event-stream")
		_, _ = io.WriteString(w, `data: {"choices":[{"index":0,"delta":{"content":"A summary."},"finish_reason":"stop"}]}`+"\n\ndata: [DONE]\n\n")
	}))
	defer server.Close()
	c.Must("agent", "add", "opencode")
	c.AddModel("small", "", server.URL, c.ModelKey, "--provider", "vllm")
	trial := c.Try("model", "test", "small")
	wantContains(t, trial.Stderr, "did not call the tool")
	wantContains(t, trial.Stdout, "tokens, estimated)")

	run := wantFailure(t, c, c.Detach("Change the file", "--agent", "opencode", "--model", "small"), "model_context_exceeded")
	if n := refused.Load(); n > 8 || !strings.Contains(run.Error.Remedy, "--context-size") {
		t.Errorf("%d requests were refused, and the error is %+v", n, run.Error)
	}
	wantContains(t, c.Must("run", "info", run.ID), "of the tokens are estimated")
}

func TestSlowStartNamesItsSetting(t *testing.T) {
	tier.Long(t)
	c := cluster.New(t, cluster.Options{Env: []string{"PADDOCK_CONTROLLER_AGENT_START_TIMEOUT=1s"}})
	c.Must("agent", "add", "slow", "--dir", scriptagent.Build(t), "--", "sh", "-c", "while read -r line; do :; done")
	run := wantFailure(t, c, c.Detach("say hello", "--agent", "slow"), "agent_start_timed_out")
	wantContains(t, run.Error.Message, "within 1s")
	wantContains(t, run.Error.Remedy, "controller.agent_start_timeout")
}
