package gateway

import (
	"net/http"
	"strconv"

	"github.com/paddock-dev/paddock/internal/workspaces/supportpb"
)

func (g *Gateway) serveHistory(r *request) error {
	index, err := strconv.ParseUint(r.rest, 10, 16)
	if err != nil || r.Method != http.MethodGet || r.exec.input.GetAgentSession() == nil {
		return r.noRoute()
	}
	granted, err := call(r.Context(), g.support.GrantHistory, &supportpb.GrantHistoryRequest{Epoch: r.exec.Epoch, ExecutionId: r.exec.id, Index: int64(index)})
	if err != nil {
		return err
	}
	return g.download(r, granted, "the history of an earlier run")
}
