package gateway

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
	"github.com/paddock-dev/paddock/test/service"
)

// eachLlamaAPI runs test for each API that llama.cpp serves.
func eachLlamaAPI(t *testing.T, url string, test func(t *testing.T, path string, model *supportpb.GetModelResponse)) {
	for _, api := range []string{"chat", "responses", "messages"} {
		path := apiPaths[api]
		t.Run(api, func(t *testing.T) {
			test(t, path, &supportpb.GetModelResponse{Protocol: protocols[path], Api: api, BaseUrl: url + "/v1", Model: "small", OutputLimit: 40, OperatorAdded: true})
		})
	}
}

// The model's own chat template has no tools, so the server drops them without an error.
func TestLlamaWithoutTools(t *testing.T) {
	eachLlamaAPI(t, service.NewLlama(t, 512), func(t *testing.T, _ string, model *supportpb.GetModelResponse) {
		got, err := TryModel(t.Context(), Options{}, model)
		if err != nil || got.ToolCalled || !strings.Contains(got.Warning, "tool") || got.InputTokens == 0 || got.OutputTokens == 0 || got.EstimatedTokens != 0 {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}

func TestLlamaWithTools(t *testing.T) {
	template, err := filepath.Abs("testdata/tools.jinja")
	must(t, err)
	eachLlamaAPI(t, service.NewLlama(t, 512, "--chat-template-file", template), func(t *testing.T, path string, model *supportpb.GetModelResponse) {
		trial, err := TryModel(t.Context(), Options{}, model)
		if err != nil || !trial.ToolCalled || trial.EstimatedTokens != 0 {
			t.Fatalf("got %+v, %v", trial, err)
		}
		session := func() *rig {
			return newRig(t, Options{}, sessionInput(&controlpb.AgentSessionSpec{ModelBindingId: "m"}), model)
		}
		r, request := session(), fmt.Sprintf(trials[path], 40)
		if got := r.do("POST", modelRoot+path, request); got.status != http.StatusOK || !strings.Contains(got.body, `"name":"note"`) {
			t.Errorf("the agent got %+v", got)
		}
		r.wantFailure(nil)
		r.wantUsage(fmt.Sprintf("%d/%d", trial.InputTokens, trial.OutputTokens))

		r = session()
		resp, err := r.open("POST", modelRoot+path, strings.Replace(request, trialText, `"Write a long story."`, 1))
		must(t, err)
		resp.Body.Close()
		r.wantFailure(nil)
		if usage := received[*supportpb.RecordModelUsageRequest](r.cloud); len(usage) != 1 || usage[0].GetInputTokens() == 0 ||
			path == pathChat && usage[0].GetEstimatedTokens() < usage[0].GetInputTokens() { // which has its counts at the end
			t.Errorf("a cancelled request recorded %v", usage)
		}

		r = session()
		for range maxFutileCompactions + 1 {
			r.do("POST", modelRoot+path, strings.Replace(request, trialText, `"`+strings.Repeat("word ", 600)+`"`, 1))
		}
		if err := r.wantFailure(fault.ModelContextExceeded); r.endedBy() != fault.ModelContextExceeded.Name || !strings.Contains(err.Error(), "512") {
			t.Errorf("the run ended with %q: %v", r.endedBy(), err)
		}
	})
}
