package node

import (
	"errors"
	"io"
	"math"
	"slices"
	"strconv"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/workspaces/node/journal"
	"github.com/paddock-dev/paddock/internal/workspaces/node/session"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

// recall gives the agent the conversation of the runs before this one, if there are any. It also puts that
// at the start of the session's history, so the next run needs no other. A session can do without it.
// contextSize is the model's, in tokens, or 0.
func (a *agentSession) recall(contextSize int64) error {
	if a.input.Earlier == nil {
		return nil
	}
	earlier, err := a.readEarlier()
	if err != nil {
		return a.session.Note("The agent starts without the earlier conversation: " + explain(err, fault.RestoreFailed, "read it").Message)
	}
	limit := session.MaxTranscript
	if contextSize > 0 { // a byte for each token is about a quarter of the context
		limit = int(min(contextSize, session.MaxTranscript))
	}
	a.session.Recall(earlier.Render(limit))
	return a.node.commit(a.execution.file, journal.Encode(kindEarlier, earlier.Record()))
}

// readEarlier reads histories, newest first, until one has the conversation before it.
func (a *agentSession) readEarlier() (*session.Transcript, error) {
	var parts []*session.Transcript
	for complete := false; !complete; {
		var part *session.Transcript
		path := nodelink.GatewayHistory + a.execution.id + "/" + strconv.Itoa(len(parts))
		err := a.node.gateway.download(a.setup, path, "", math.MaxInt32, func(body io.Reader) (err error) {
			part, complete, err = session.ReadTranscript(body)
			return err
		})
		if e, ok := errors.AsType[*nodelink.Error](err); ok && e.Code == fault.NotFound.Name && len(parts) > 0 {
			break
		} else if err != nil {
			return nil, err
		}
		parts = append(parts, part)
	}
	parts[0].Conclude(*a.input.Earlier)
	slices.Reverse(parts)
	return session.JoinTranscripts(parts), nil
}
