package gateway

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

const (
	trialTimeout = 2 * time.Minute // a local server may first load the model
	maxTrial     = 1 << 20         // bytes of the response that are read

	trialPrompt = `[{"role":"user","content":"Reply with the word OK."}]`
	trialTool   = `"name":"note","description":"Stores a note."`
	trialSchema = `{"type":"object","properties":{"text":{"type":"string"}},"required":["text"]}`
)

// trials have what a server must accept from any agent: streaming, a tool and the output limit.
var trials = map[string]string{
	pathChat:      `{"stream":true,"max_tokens":%d,"messages":` + trialPrompt + `,"tools":[{"type":"function","function":{` + trialTool + `,"parameters":` + trialSchema + `}}]}`,
	pathResponses: `{"stream":true,"store":false,"max_output_tokens":%d,"input":` + trialPrompt + `,"tools":[{"type":"function","strict":false,` + trialTool + `,"parameters":` + trialSchema + `}]}`,
	pathMessages:  `{"stream":true,"max_tokens":%d,"messages":` + trialPrompt + `,"tools":[{` + trialTool + `,"input_schema":` + trialSchema + `}]}`,
	pathStream:    `{"generationConfig":{"maxOutputTokens":%d},"contents":[{"role":"user","parts":[{"text":"Call the tool note with the text OK."}]}],"tools":[{"functionDeclarations":[{` + trialTool + `,"parametersJsonSchema":` + trialSchema + `}]}]}`,
}

// TryModel makes one short call to a model, as a run's gateway would but without retries, and returns
// the tokens that it used. Of the options it needs only AllowedAddresses and CAFile.
func TryModel(ctx context.Context, o Options, model *supportpb.GetModelResponse) (input, output int64, _ error) {
	transports, err := newTransports(o.AllowedAddresses, o.CAFile)
	if err != nil {
		return 0, 0, err
	}
	defer transports.closeIdle()
	ctx, cancel := context.WithTimeoutCause(ctx, trialTimeout, fmt.Errorf("%w within %s", errSilent, trialTimeout))
	defer cancel()
	u := upstreamCall{model: model, path: apiPaths[model.GetApi()]}
	limit := cmp.Or(model.GetOutputLimit(), min(nodelink.AssumedOutputLimit, cmp.Or(model.GetContextSize(), nodelink.AssumedContextSize)/4))
	if u.body, err = rewriteRequest(fmt.Appendf(nil, trials[u.path], limit), u.path, model); err != nil {
		return 0, 0, err
	}
	resp, err := u.send(ctx, transports, trialTimeout)
	if err != nil {
		return 0, 0, u.connectError(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return 0, 0, u.readRejection(resp).err
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxTrial))
	if err != nil {
		return 0, 0, u.connectError(err)
	}
	m, long := meter{billable: true}, len(body) == maxTrial
	if body = newRedactor(model.GetKey(), minKeyInOutput).redact(body); !m.observe(body).parsed {
		for line := range bytes.Lines(body) {
			if data, ok := bytes.CutPrefix(line, []byte("data:")); ok {
				m.observe(data)
			}
		}
	}
	if m.failure != "" {
		return 0, 0, u.eventError(m.failure)
	}
	if input, output = m.tokens(len(u.body.json)); !m.ending.ended && (!long || output == 0) {
		return 0, 0, fault.New(fault.ModelRejected, "%s: the response is not a whole answer of the %s API", u.what(), model.GetApi())
	}
	return input, output, nil
}
