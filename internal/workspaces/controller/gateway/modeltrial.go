package gateway

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

const (
	maxTrial = 1 << 20 // bytes of the response that are read

	trialText   = `"Call the tool note with the text OK."`
	trialPrompt = `[{"role":"user","content":` + trialText + `}]`
	trialTool   = `"name":"note","description":"Stores a note."`
	trialSchema = `{"type":"object","properties":{"text":{"type":"string"}},"required":["text"]}`
)

// trials have what a server must accept from any agent: streaming, a tool and the output limit. Like
// agents, they do not force the call.
var trials = map[string]string{
	pathChat:      `{"stream":true,"max_tokens":%d,"messages":` + trialPrompt + `,"tools":[{"type":"function","function":{` + trialTool + `,"parameters":` + trialSchema + `}}]}`,
	pathResponses: `{"stream":true,"store":false,"max_output_tokens":%d,"input":` + trialPrompt + `,"tools":[{"type":"function","strict":false,` + trialTool + `,"parameters":` + trialSchema + `}]}`,
	pathMessages:  `{"stream":true,"max_tokens":%d,"messages":` + trialPrompt + `,"tools":[{` + trialTool + `,"input_schema":` + trialSchema + `}]}`,
	pathStream:    `{"generationConfig":{"maxOutputTokens":%d},"contents":[{"role":"user","parts":[{"text":` + trialText + `}]}],"tools":[{"functionDeclarations":[{` + trialTool + `,"parametersJsonSchema":` + trialSchema + `}]}]}`,
}

// Trial is the result of a trial call that the model answered.
type Trial struct {
	InputTokens, OutputTokens int64
	EstimatedTokens           int64  // those of them that the model did not report
	ToolCalled                bool   // with valid arguments
	Warning                   string // why not
}

// TryModel asks a model to call a tool, as a run's gateway would but without retries. Of the options it
// needs only AllowedAddresses, CAFile and ModelTimeout.
func TryModel(ctx context.Context, o Options, model *supportpb.GetModelResponse) (none Trial, _ error) {
	transports, err := newTransports(o.AllowedAddresses, o.CAFile)
	if err != nil {
		return none, err
	}
	defer transports.closeIdle()
	u := upstreamCall{model: model, path: apiPaths[model.GetApi()]}
	limit := cmp.Or(model.GetOutputLimit(), min(nodelink.AssumedOutputLimit, cmp.Or(model.GetContextSize(), nodelink.AssumedContextSize)/4))
	if u.body, err = rewriteRequest(fmt.Appendf(nil, trials[u.path], limit), u.path, model); err != nil {
		return none, err
	}
	u.body.json = dropElements(u.body.json, model.GetDrop())
	timeout := cmp.Or(o.ModelTimeout, defaultModelTimeout)
	body, whole, err := u.try(ctx, transports, timeout)
	if err != nil {
		return none, err
	}
	m, call := meter{billable: true}, toolCall{}
	if body = newRedactor(model.GetKey(), minKeyInOutput).redact(body); m.observe(body).parsed {
		call.observe(body)
	} else {
		for line := range bytes.Lines(body) {
			if data, ok := bytes.CutPrefix(line, []byte("data:")); ok {
				m.observe(data)
				call.observe(data)
			}
		}
	}
	if m.failure != "" {
		return none, u.eventError(m.failure)
	}
	t := Trial{ToolCalled: call.valid(), EstimatedTokens: m.estimated(len(u.body.json))}
	t.InputTokens, t.OutputTokens = m.tokens(len(u.body.json))
	switch {
	case !m.ending.ended && t.OutputTokens == 0 && !whole && len(body) < maxTrial:
		return none, fault.New(fault.ModelTimeout, "%s: the server sent only keepalives for %s", u.what(), timeout)
	case !m.ending.ended && (whole || t.OutputTokens == 0):
		return none, fault.New(fault.ModelRejected, "%s: the response is not a whole answer of the %s API", u.what(), model.GetApi())
	case m.ending.ended && m.ending.reason == "":
		t.Warning = "the answer ended without a stop reason, and a run whose last answer has none fails: check the server's version"
	case m.ending.ended && verdictOf(m.ending.reason) == unknownReason:
		t.Warning = fmt.Sprintf("the answer ended with the unknown reason %q, and a run whose last answer has that reason fails", m.ending.reason)
	case t.ToolCalled:
	case !m.ending.ended:
		t.Warning = "the model was still answering when the test ended, and had not called the tool"
	case errors.Is(m.ending.failure(""), fault.ModelAnswerCut):
		t.Warning = fmt.Sprintf("the answer was cut short (%q) without a tool call: check the model's --output-limit, and that it supports tools", m.ending.reason)
	case call.name != "":
		t.Warning = "the model's tool call has the wrong name or invalid arguments, so agents will probably fail: check the server's tool parser, or choose another model"
	default:
		t.Warning = "the model did not call the tool that it was asked to, and agents work only through tools: enable tool calls on its server, or choose another model"
	}
	return t, nil
}

// try returns the response to a trial. It waits for a server that is loading its model, and stops reading
// a long answer, which is then not whole.
func (c *upstreamCall) try(ctx context.Context, transports *transports, timeout time.Duration) (body []byte, whole bool, _ error) {
	for deadline := time.Now().Add(timeout); ; {
		resp, err := c.send(ctx, transports, timeout) //nolint:bodyclose // both branches close it
		if err != nil {
			return nil, false, c.connectError(err)
		}
		if resp.StatusCode/100 == 2 {
			return c.readTrial(resp, time.Now().Add(timeout))
		}
		r := c.readRejection(resp)
		if r.StatusCode != http.StatusServiceUnavailable || !bytes.Contains(bytes.ToLower(r.body), []byte("loading")) {
			return nil, false, r.err
		}
		if time.Now().After(deadline) || backoff.Sleep(ctx, min(time.Second, timeout/100)) != nil {
			return nil, false, fault.New(fault.ModelTimeout, "%s: the server was still loading the model after %s", c.what(), timeout)
		}
	}
}

func (c *upstreamCall) readTrial(resp *http.Response, deadline time.Time) (_ []byte, whole bool, _ error) {
	defer resp.Body.Close()
	var body bytes.Buffer
	for chunk := make([]byte, 32<<10); body.Len() < maxTrial; {
		n, err := resp.Body.Read(chunk)
		switch body.Write(chunk[:n]); {
		case errors.Is(err, io.EOF):
			return body.Bytes(), true, nil
		case err != nil:
			return nil, false, c.connectError(err)
		case time.Now().After(deadline):
			return body.Bytes(), false, nil
		}
	}
	return body.Bytes(), false, nil
}
