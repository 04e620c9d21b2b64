package client

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strconv"
)

// AnnotationPreloadKey lets a create start from the checkpoint that
// [Client.Preload] made for the same key, if its host has one.
const AnnotationPreloadKey = "paddock.dev/preload-key"

// Preload has the host of a sandbox unpack input in a new, internal sandbox of
// the same kind, and keep a checkpoint of it. With onlyIfShared, a second
// sandbox on the host must have the same [AnnotationPreloadKey]. A host may
// decline, which is not an error.
//
// It needs an operator key, and is meant for Paddock's controller: the format of
// input is private to the controller and the guest.
func (c *Client) Preload(ctx context.Context, sandboxID string, input io.Reader, onlyIfShared bool) error {
	params := url.Values{"sandbox_id": {sandboxID}, "only_if_shared": {strconv.FormatBool(onlyIfShared)}}
	return callError(ctx, c.caller.Send(ctx, http.MethodPut, "/internal/sandbox/preload?"+params.Encode(), input, "application/octet-stream", nil))
}
