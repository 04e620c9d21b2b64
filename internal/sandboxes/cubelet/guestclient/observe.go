package guestclient

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"connectrpc.com/connect"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/decode"
	"github.com/paddock-dev/paddock/internal/sandboxes/commandlink"
	"github.com/paddock-dev/paddock/internal/sandboxes/envdpb"
)

// errNoRoute means that the guest is an older one or a custom envd, which lacks a route.
var errNoRoute = errors.New("the guest does not have this route")

// getOptional sends a GET request for a route that not every guest has. Paddock's guests put a code on
// each error of a route that they have, so an error without one is errNoRoute.
func (g *Client) getOptional(ctx context.Context, path string) (io.ReadCloser, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, g.base+path, nil)
	if err != nil {
		return nil, fault.Wrap(fault.InvalidInput, err, "request to the guest")
	}
	g.token.setHeader(r.Header)
	response, err := g.http.Do(r)
	if err != nil {
		return nil, fault.Wrap(fault.GuestUnreachable, err, "guest")
	}
	if response.StatusCode == http.StatusOK {
		return response.Body, nil
	}
	defer response.Body.Close()
	if response.Header.Get(headerCode) == "" {
		return nil, errNoRoute
	}
	return nil, responseFault(response)
}

// getOptionalJSON is getOptional for a JSON response of at most limit bytes.
func (g *Client) getOptionalJSON(ctx context.Context, path string, limit int64, into any) error {
	body, err := g.getOptional(ctx, path)
	if err != nil {
		return err
	}
	defer body.Close()
	text, err := io.ReadAll(io.LimitReader(body, limit))
	if err != nil {
		return fault.Wrap(fault.GuestUnreachable, err, "guest")
	}
	if _, err := decode.JSON(text, into); err != nil {
		return errMalformed
	}
	return nil
}

// tooOld returns the refusal of a call that the sandbox's guest cannot serve.
func tooOld(what string) error {
	return &fault.Error{
		Code: fault.Unsupported, Message: "the sandbox's guest cannot " + what,
		Cause:  errors.New("it is from an earlier release, or is a custom envd"),
		Remedy: "create a new sandbox, from a template without a custom envd; or pause this one and run `paddock sandbox resume --files-only`, which ends its processes",
	}
}

// ListCommands returns the sandbox's commands, oldest first. A guest that has only envd's protocol
// reports just those that are running, and their directories as they were requested.
func (g *Client) ListCommands(ctx context.Context) ([]commandlink.Info, error) {
	var list commandlink.List
	err := g.getOptionalJSON(ctx, commandlink.PathList, commandlink.MaxListBytes, &list)
	if errors.Is(err, errNoRoute) {
		list, err = g.listProcesses(ctx)
	}
	if err != nil {
		return nil, err
	}
	return list.Bounded().Commands, nil
}

func (g *Client) listProcesses(ctx context.Context) (list commandlink.List, _ error) {
	response, err := g.rpc.List(ctx, connect.NewRequest(&envdpb.ListRequest{}))
	if err != nil {
		return list, RPCFault(err)
	}
	for _, p := range response.Msg.GetProcesses() {
		config := p.GetConfig()
		command := append([]string{config.GetCmd()}, config.GetArgs()...)
		list.Commands = append(list.Commands, commandlink.Info{PID: p.GetPid(), Command: command, Cwd: config.GetCwd()})
	}
	return list, nil
}

// Watch follows one command. It ends with the context that it was opened with.
type Watch struct {
	body   io.ReadCloser
	frames *bufio.Reader
}

// WatchEvent is a message of a Watch. Exactly one field is set.
type WatchEvent struct {
	Position       *commandlink.Watching
	Stdout, Stderr []byte
	End            *commandlink.End
}

// Watch follows a command from an offset in its output. It does not fall back on envd's Connect, which
// has no offsets, and with which a slow reader blocks the command.
func (g *Client) Watch(ctx context.Context, pid uint32, offset int64) (*Watch, error) {
	body, err := g.getOptional(ctx, fmt.Sprintf("%s?pid=%d&offset=%d", commandlink.PathWatch, pid, offset))
	switch {
	case errors.Is(err, errNoRoute):
		return nil, tooOld("follow a command by its PID")
	case errors.Is(err, fault.CommandNotFound):
		return nil, withRemedy(err, "list the sandbox's commands; one that has ended is kept for an hour if it was detached, and otherwise for 30 seconds")
	case errors.Is(err, fault.CommandLost):
		return nil, withRemedy(err, "the sandbox may have been rolled back or restarted; list its commands, and watch from offset 0")
	case err != nil:
		return nil, err
	}
	return &Watch{body: body, frames: bufio.NewReaderSize(body, 512)}, nil
}

// withRemedy replaces the remedy of a guest's error, whose code is more general than the case at hand.
func withRemedy(err error, remedy string) error {
	if e, ok := errors.AsType[*fault.Error](err); ok {
		return &fault.Error{Code: e.Code, Message: e.Message, Cause: e.Cause, Remedy: remedy}
	}
	return err
}

// Close ends the watch. The command is not affected.
func (w *Watch) Close() { _ = w.body.Close() } // Nothing was written.

// Receive returns the next event. A lost connection is fault.GuestUnreachable.
func (w *Watch) Receive() (WatchEvent, error) {
	for {
		kind, payload, err := commandlink.Read(w.frames, commandlink.MaxFromGuest)
		if errors.Is(err, commandlink.ErrTooLong) {
			return WatchEvent{}, errMalformed
		} else if err != nil {
			return WatchEvent{}, fault.Wrap(fault.GuestUnreachable, err, "guest")
		}
		switch kind { // A newer guest may have more kinds, which are skipped.
		case commandlink.KindWatching:
			var position commandlink.Watching
			if json.Unmarshal(payload, &position) != nil || position.Offset < 0 {
				return WatchEvent{}, errMalformed
			}
			return WatchEvent{Position: &position}, nil
		case commandlink.KindStdout:
			return WatchEvent{Stdout: payload}, nil
		case commandlink.KindStderr:
			return WatchEvent{Stderr: payload}, nil
		case commandlink.KindEnded:
			var end commandlink.End
			if json.Unmarshal(payload, &end) != nil {
				return WatchEvent{}, errMalformed
			}
			return WatchEvent{End: &end}, nil
		}
	}
}
