package gateway

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/nodelink"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/supportpb"
)

const (
	pathChat      = "v1/chat/completions"
	pathResponses = "v1/responses"
	pathMessages  = "v1/messages"

	maxEvent = 8 << 20 // bytes of a response that is not streamed, or of one line of a stream
)

// protocols maps each path that the proxy serves to its protocol.
var protocols = map[string]string{pathChat: "openai", pathResponses: "openai", pathMessages: "anthropic"}

// modelCall is one request to a model.
type modelCall struct {
	*request
	model *supportpb.GetModelResponse
	body  modelRequest
	start time.Time
	meter meter
}

func (g *Gateway) serveModel(r *request) error {
	if r.exec.input.GetAgentSession().GetModelBindingId() == "" {
		return fault.New(fault.NotFound, "the run has no model")
	}
	model, err := g.modelOf(r.Context(), r.exec)
	if err != nil {
		return err
	}
	if r.Method == http.MethodGet && r.rest == "" {
		writeJSON(r.w, http.StatusOK, nodelink.Model{Protocol: model.GetProtocol(), ID: model.GetModel()})
		return nil
	}
	if r.Method != http.MethodPost || protocols[r.rest] != model.GetProtocol() {
		return fault.New(fault.NotFound, "%.20s %.200q is not served for a model with the %s protocol", r.Method, "/"+r.rest, model.GetProtocol())
	}
	raw, err := r.readBody()
	if err != nil {
		return err
	}
	body, err := rewriteRequest(raw, r.rest, model.GetModel())
	if err != nil {
		return err
	}

	reserved := body.mostTokens()
	if err := r.exec.budget.reserve(r.Context(), reserved, model.GetTokenBudget()); err != nil {
		g.failed(r, time.Now(), err)
		return err
	}
	c := &modelCall{request: r, model: model, body: body, start: time.Now()}
	defer func() {
		input, output := c.meter.tokens(len(body.json))
		r.exec.budget.release(reserved, input+output)
		if c.meter.billable {
			r.exec.requests.Go(func() { g.recordUsage(r.exec, input, output) })
		}
	}()
	return g.forward(c)
}

// modelOf returns the session's model, which it asks the cloud role for once.
func (g *Gateway) modelOf(ctx context.Context, e *execution) (*supportpb.GetModelResponse, error) {
	if model := e.model.Load(); model != nil {
		return model, nil
	}
	model, err := call(ctx, g.support.GetModel, &supportpb.GetModelRequest{Epoch: e.Epoch, ExecutionId: e.id})
	if err != nil {
		return nil, err
	}
	e.budget.raise(model.GetTokensUsed())
	if model.GetTokensUsed() > 0 { // through an earlier controller
		e.modelServed.Store(true)
	}
	e.model.Store(model)
	return model, nil
}

// recordUsage stores a request's tokens. It outlives the session, whose end may have cut the request.
func (g *Gateway) recordUsage(e *execution, input, output int64) {
	resp, err := persist(e.ctx, g.support.RecordModelUsage, &supportpb.RecordModelUsageRequest{
		SubmissionId: id.New("usage-"), Epoch: e.Epoch, ExecutionId: e.id, InputTokens: input, OutputTokens: output,
	})
	if err != nil {
		g.log.Warn("failed to record model usage", "execution_id", e.id, "input_tokens", input, "output_tokens", output, logs.Err(err))
		return
	}
	e.budget.raise(resp.GetTokensUsed())
}

func (g *Gateway) forward(c *modelCall) error {
	req, err := c.upstreamRequest()
	if err != nil {
		return err
	}
	var transport http.RoundTripper = g.guard
	if c.model.GetOperatorAdded() {
		transport = g.guard.open
	}
	resp, err := send(transport, req, g.modelTimeout)
	if err != nil {
		// The model may be working on a request that the client or the gateway gave up on.
		c.meter.billable = errors.Is(err, errSilent) || c.Context().Err() != nil
		return g.modelFailed(c, c.connectError(err))
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return g.modelRejected(c, resp)
	}

	c.meter.billable = true
	contentType := resp.Header.Get("Content-Type")
	if strings.HasPrefix(contentType, "text/event-stream") || c.body.stream && !strings.HasPrefix(contentType, "application/json") {
		if err := c.relayStream(resp); err != nil {
			// Some agents close a stream after its last event, without waiting for its end.
			if c.Context().Err() != nil && c.meter.failure == "" && c.meter.output+int64(c.meter.outputBytes) > 0 {
				c.served()
			}
			g.failed(c.request, c.start, c.connectError(err))
			return errAborted
		}
	} else if err := c.relayWhole(resp); err != nil {
		return g.modelFailed(c, c.connectError(err))
	}
	if c.meter.failure != "" {
		g.failed(c.request, c.start, fault.New(fault.ModelUnavailable, "%s: %q", c.what(), fault.Clip(c.meter.failure, maxQuote)))
	} else {
		c.served()
	}
	return nil
}

// served records that the model has responded.
func (c *modelCall) served() {
	c.exec.succeeded(c.start)
	c.exec.modelServed.Store(true)
}

// upstreamRequest builds the request to the provider and injects the model's API key.
func (c *modelCall) upstreamRequest() (*http.Request, error) {
	address := strings.TrimSuffix(c.model.GetUrl(), "/") + "/" + c.rest
	if c.rest == pathMessages && c.URL.Query().Get("beta") == "true" {
		address += "?beta=true"
	}
	req, err := http.NewRequestWithContext(c.Context(), http.MethodPost, address, bytes.NewReader(c.body.json))
	if err != nil {
		return nil, fault.New(fault.ModelRejected, "%s: its URL is malformed", c.what())
	}
	req.Header.Set("Content-Type", "application/json")
	copyHeaders(req.Header, c.Header, "Accept", "Anthropic-Version", "Anthropic-Beta", "Openai-Beta")
	if c.rest == pathMessages && req.Header.Get("Anthropic-Version") == "" {
		req.Header.Set("Anthropic-Version", "2023-06-01")
	}
	switch key := c.model.GetKey(); {
	case key == "":
	case c.rest == pathMessages:
		req.Header.Set("X-Api-Key", key)
	default:
		req.Header.Set("Authorization", "Bearer "+key)
	}
	return req, nil
}

func (c *modelCall) what() string { return "call model " + c.model.GetModel() }

// writeHeader starts the response with the few upstream headers that an agent needs.
func (c *modelCall) writeHeader(resp *http.Response) {
	secrets := newRedactor(c.model.GetKey(), minKeyInOutput)
	for _, name := range []string{"Content-Type", "Request-Id", "X-Request-Id", "X-Should-Retry"} {
		if value := resp.Header.Get(name); value != "" {
			c.w.Header().Set(name, string(secrets.redact([]byte(value))))
		}
	}
	c.w.WriteHeader(resp.StatusCode)
}

func (c *modelCall) relayWhole(resp *http.Response) error {
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxEvent+1))
	if err == nil && len(body) > maxEvent {
		err = errors.New("the response is too large")
	}
	body = newRedactor(c.model.GetKey(), minKeyInOutput).redact(body)
	if !c.meter.observe(body).parsed {
		c.meter.outputBytes += len(body)
	}
	if err != nil {
		return err
	}
	c.writeHeader(resp)
	_, _ = c.w.Write(body) // fails only if the client is gone
	return nil
}

// relayStream forwards server-sent events as they arrive. It works on whole lines, so that a key
// cannot escape redaction by being split between two reads.
func (c *modelCall) relayStream(resp *http.Response) error {
	c.writeHeader(resp)
	out := flusher{c.w}
	if _, err := out.Write(nil); err != nil {
		return err
	}
	secrets := newRedactor(c.model.GetKey(), minKeyInOutput)
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, maxEvent)
	lines.Split(wholeLines)
	for lines.Scan() {
		var batch []byte
		for line := range bytes.Lines(secrets.redact(lines.Bytes())) {
			data, ok := bytes.CutPrefix(line, []byte("data:"))
			if ok && c.meter.observe(data).usageOnly && c.body.hideUsage {
				continue
			}
			batch = append(batch, line...)
		}
		if _, err := out.Write(batch); err != nil {
			return err
		}
	}
	return lines.Err()
}

// wholeLines is a [bufio.SplitFunc] that yields all complete lines at once, with their line ends.
func wholeLines(data []byte, atEOF bool) (int, []byte, error) {
	n := bytes.LastIndexByte(data, '\n') + 1
	if atEOF {
		n = len(data)
	}
	if n == 0 {
		return 0, nil, nil
	}
	return n, data[:n], nil
}
