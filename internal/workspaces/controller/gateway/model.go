package gateway

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/platform/logs"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

const (
	pathChat      = "v1/chat/completions"
	pathResponses = "v1/responses"
	pathMessages  = "v1/messages"
	pathCount     = "v1/messages/count_tokens"

	maxEvent = 8 << 20 // bytes of a response that is not streamed, or of one line of a stream
)

// protocols maps each path that the proxy serves to its protocol.
var protocols = map[string]string{
	pathChat: "openai", pathResponses: "openai", pathMessages: "anthropic", pathCount: "anthropic",
	pathGenerate: "gemini", pathStream: "gemini", pathCountGemini: "gemini",
}

var apiPaths = map[string]string{"chat": pathChat, "responses": pathResponses, "messages": pathMessages, "gemini": pathStream}

// upstreamCall is a request as it goes to a model.
type upstreamCall struct {
	model  *supportpb.GetModelResponse
	path   string // as the sandbox names it
	header http.Header
	beta   bool
	body   modelRequest
}

// modelCall is one request of a sandbox to its model.
type modelCall struct {
	*request
	upstreamCall
	received     time.Time
	start        time.Time // of the current attempt
	firstFailure time.Time
	meter        meter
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
		writeJSON(r.w, http.StatusOK, describeModel(model))
		return nil
	}
	path, named := splitModel(r.rest)
	if named != "" {
		model = cmp.Or(asGemini(model), model)
	}
	if path == pathStream && r.URL.Query().Get("alt") != "sse" {
		return fault.New(fault.InvalidInput, "a stream is served only with alt=sse")
	}
	if r.Method != http.MethodPost || protocols[path] != model.GetProtocol() {
		return fault.New(fault.NotFound, "%.20s %.200q is not served for a model with the %s protocol", r.Method, "/"+r.rest, model.GetProtocol())
	}
	raw, err := r.readBody()
	if err != nil {
		return err
	}
	c := &modelCall{request: r, received: time.Now(), upstreamCall: upstreamCall{
		model: model, path: path, header: http.Header{}, beta: model.GetProtocol() == "anthropic" && r.URL.Query().Get("beta") == "true",
	}}
	copyHeaders(c.header, r.Header, "Accept", "Anthropic-Version", "Anthropic-Beta", "Openai-Beta", "X-Openai-Internal-Codex-Responses-Lite")
	if raw = dropElements(raw, model.GetDrop()); named != "" {
		c.body, err = rewriteGemini(raw, path, named, model)
	} else {
		c.body, err = rewriteRequest(raw, path, model)
	}
	if err != nil {
		return err
	}
	c.body.json = dropElements(c.body.json, model.GetDrop()) // the rewrite adds and renames fields
	if err := g.admit(c); err != nil {
		if errors.Is(err, fault.ModelRequestForbidden) {
			g.failed(r, c.received, err)
			c.unanswered(err)
		}
		return err
	}
	if c.path == pathCount || c.path == pathCountGemini {
		return g.countTokens(c)
	}

	reserved := c.body.mostTokens()
	if err := r.exec.budget.reserve(r.Context(), reserved, model.GetTokenBudget()); err != nil {
		g.failed(r, time.Now(), err)
		return err
	}
	c.conclude(nil)
	defer g.account(c, reserved)
	return g.forward(c)
}

func describeModel(m *supportpb.GetModelResponse) nodelink.Model {
	provider := m.GetProvider()
	if provider == "" && strings.Contains(m.GetModel(), "gemini") { // it needs its thought signatures at any address
		provider = "gemini"
	}
	return nodelink.Model{
		Protocol: m.GetProtocol(), ID: m.GetModel(), API: m.GetApi(), Provider: provider,
		ContextSize: m.GetContextSize(), OutputLimit: m.GetOutputLimit(), ImageInput: m.GetImageInput(), AlsoGemini: asGemini(m) != nil,
	}
}

// admit refuses a request that could give a sandbox without internet access a way out through the provider.
func (g *Gateway) admit(c *modelCall) (err error) {
	check := func() ([]string, error) {
		return checkSelfContained(c.body.json, c.path, c.exec.input.GetAgentSession().GetModelBindingId(), c.model.GetPass())
	}
	searches := checkOfflineModel(c.model.GetModel())
	passed, refusal := check()
	if refusal == nil && searches == nil && len(passed) == 0 {
		return nil
	}
	allowed := c.model.GetAllowProviderTools()
	if !allowed && c.exec.Internet != nil {
		if allowed, err = c.exec.Internet(c.Context()); err != nil {
			return err
		}
	}
	// Codex, which names itself in this header, offers OpenAI's web search unasked and works without it.
	if c.Header.Get("Originator") != "" && (!allowed || cmp.Or(c.model.GetProvider(), "openai") != "openai") {
		c.body.json = dropElements(c.body.json, []string{"tools.type=web_search", "input.tools.type=web_search"})
		passed, refusal = check()
	}
	if allowed {
		return nil
	}
	if err := cmp.Or(searches, refusal); err != nil {
		return err
	}
	return g.auditPassed(c.Context(), c.exec, passed)
}

// account records what a finished request has cost, and whether its answer was whole.
func (g *Gateway) account(c *modelCall, reserved int64) {
	input, output := c.meter.tokens(len(c.body.json))
	c.exec.budget.release(reserved, input+output)
	if !c.meter.billable {
		return
	}
	if failure := c.incomplete(); failure != nil {
		c.conclude(failure)
	}
	e, estimated := c.exec, c.meter.estimated(len(c.body.json))
	e.requests.Go(func() {
		e.storing.RLock()
		g.recordUsage(e, input, output, estimated)
		e.storing.RUnlock()
		g.storeUnanswered(e)
	})
}

// countTokens forwards a request that is free. Many servers lack the route, which is no failure of the run.
func (g *Gateway) countTokens(c *modelCall) error {
	resp, err := c.send(c.Context(), g.transports, g.modelTimeout)
	if err != nil {
		return c.connectError(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		c.relayRejection(c.readRejection(resp))
	} else if err := c.relayWhole(resp); err != nil {
		return c.connectError(err)
	}
	return nil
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
func (g *Gateway) recordUsage(e *execution, input, output, estimated int64) {
	resp, err := persist(e.ctx, g.support.RecordModelUsage, &supportpb.RecordModelUsageRequest{
		SubmissionId: id.New("usage-"), Epoch: e.Epoch, ExecutionId: e.id, InputTokens: input, OutputTokens: output, EstimatedTokens: estimated,
	})
	if err != nil {
		g.log.Warn("failed to record model usage", "execution_id", e.id, "input_tokens", input, "output_tokens", output, logs.Err(err))
		return
	}
	e.budget.raise(resp.GetTokensUsed())
}

func (g *Gateway) forward(c *modelCall) error {
	resp, err := g.await(c)
	if resp == nil {
		return err
	}
	defer resp.Body.Close()

	c.meter.billable = true
	contentType := resp.Header.Get("Content-Type")
	if strings.HasPrefix(contentType, "text/event-stream") || c.body.stream && !strings.HasPrefix(contentType, "application/json") {
		if err := c.relayStream(resp); err != nil {
			// Some agents close a stream after its last event, without waiting for its end.
			if c.Context().Err() != nil && c.meter.failure == "" && c.meter.output+int64(c.meter.outputBytes) > 0 {
				g.served(c)
			}
			g.failed(c.request, c.start, c.connectError(err))
			if !c.meter.ending.ended {
				c.unanswered(c.connectError(err))
			}
			return errAborted
		}
		if !c.meter.ending.ended {
			c.unanswered(fault.New(fault.ModelUnavailable, "%s: the stream ended before the answer did", c.what()))
		}
	} else if err := c.relayWhole(resp); err != nil {
		return g.modelFailed(c, c.connectError(err))
	} else {
		c.meter.ending.ended = true // with or without a reason
	}
	if c.meter.failure != "" {
		failure := c.eventError(c.meter.failure)
		g.failed(c.request, c.start, failure)
		c.unanswered(failure)
		g.watchContext(c, failure)
	} else {
		g.served(c)
	}
	return nil
}

// served records that the model has responded.
func (g *Gateway) served(c *modelCall) {
	c.exec.succeeded(c.start)
	c.exec.modelServed.Store(true)
	g.watchContext(c, nil)
}

// send injects the model's API key and makes the request once.
func (c *upstreamCall) send(ctx context.Context, transports *transports, timeout time.Duration) (*http.Response, error) {
	base, query, _ := strings.Cut(cmp.Or(c.model.GetBaseUrl(), strings.TrimSuffix(c.model.GetUrl(), "/")+"/v1"), "?")
	path, ownQuery := c.endpoint()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, base+path, bytes.NewReader(c.body.json))
	if err != nil {
		return nil, fault.New(fault.ModelRejected, "its URL is malformed")
	}
	req.URL.RawQuery = strings.Trim(query+"&"+ownQuery, "&")
	maps.Copy(req.Header, c.header)
	req.Header.Set("Content-Type", "application/json")
	keyHeader := "authorization"
	if c.model.GetProtocol() == "anthropic" {
		keyHeader = "x-api-key"
		req.Header.Set("Anthropic-Version", cmp.Or(req.Header.Get("Anthropic-Version"), "2023-06-01"))
	}
	switch key, name := c.model.GetKey(), cmp.Or(c.model.GetKeyHeader(), keyHeader); {
	case key == "":
	case name == "authorization":
		req.Header.Set(name, "Bearer "+key)
	default:
		req.Header.Set(name, key)
	}
	if c.model.GetOperatorAdded() {
		return send(transports.Unchecked, req, timeout)
	}
	return send(transports, req, timeout)
}

func (c *upstreamCall) what() string { return "call model " + c.model.GetModel() }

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
