package workspacehttp

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/platform/serve"
	"github.com/paddock-dev/paddock/internal/workspaces/cloud"
)

// ModelTester makes one call to a model, and returns the fields of the result that describe its answer.
type ModelTester func(context.Context, cloud.SessionModel) (ModelTest, error)

// ModelTest is the result of a trial call. A model's failure is a result, not a failure of the request.
type ModelTest struct {
	API          string   `json:"api"`             // the API that was called: chat, responses, messages or gemini
	BaseURL      string   `json:"baseUrl"`         // the base URL that was called
	Milliseconds int64    `json:"milliseconds"`    // how long the call took
	InputTokens  int64    `json:"inputTokens"`     // tokens sent to the model
	OutputTokens int64    `json:"outputTokens"`    // tokens that the model generated
	Error        *Failure `json:"error,omitempty"` // absent if the model answered

	EstimatedTokens int64  `json:"estimatedTokens,omitempty"` // those of the tokens that the model did not report
	ToolCalled      bool   `json:"toolCalled,omitempty"`      // the model called the trial's tool with valid arguments
	Warning         string `json:"warning,omitempty"`         // why a model that answered may not serve an agent
}

func modelTestRoute() route {
	return route{raw: testModel, Operation: openapi.Operation{
		Method: http.MethodPost, Path: tenantPath + "/models/{name}/test", Summary: "Make a trial call to a model (administrators)",
		Status: []int{http.StatusOK}, Out: openapi.JSON(ModelTest{}),
	}}
}

func testModel(w http.ResponseWriter, r *request, h handler) error {
	model, err := cloud.DoRequest(r.Context(), h.store, r.caller, cloud.OpenModel{Name: r.name()})
	if err != nil {
		return err
	}
	if h.testModel == nil {
		return fault.New(fault.Unsupported, "this server cannot call models")
	}
	spec, start := model.Effective(), time.Now()
	result, err := h.testModel(r.Context(), model)
	if result.API, result.BaseURL = spec.API, spec.BaseURL; err != nil {
		d := fault.Describe(err)
		result.Error = &Failure{Code: d.Code, Message: strings.Replace(d.Message, ": "+d.Code, "", 1), Remedy: d.Remedy}
	}
	result.Milliseconds = time.Since(start).Milliseconds()
	serve.WriteJSON(w, http.StatusOK, result)
	return nil
}
