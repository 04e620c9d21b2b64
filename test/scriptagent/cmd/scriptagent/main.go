// Command scriptagent is the ACP agent that package scriptagent describes.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"os"
	"strings"
	"sync"
)

type object = map[string]any

const sessionID = "script"

var (
	logFile = flag.String("log", "", "append each prompt to this file")
	mute    = flag.Bool("mute", false, "answer nothing")

	stdout      sync.Mutex
	permissions = make(chan string, 1)
)

func send(message object) {
	stdout.Lock()
	defer stdout.Unlock()
	message["jsonrpc"] = "2.0"
	if json.NewEncoder(os.Stdout).Encode(message) != nil {
		os.Exit(1)
	}
}

func main() {
	flag.Parse()
	var turns sync.WaitGroup
	var running []context.CancelFunc
	cancel := func() {
		for _, stop := range running {
			stop()
		}
		running = nil
	}
	for in := json.NewDecoder(os.Stdin); ; {
		var m struct {
			ID     json.RawMessage
			Method string
			Params struct {
				Prompt     []struct{ Text string }
				MCPServers []mcpServer
			}
			Result struct{ Outcome struct{ OptionID string } }
		}
		if in.Decode(&m) != nil {
			cancel()
			turns.Wait()
			return
		}
		if *mute {
			continue
		}
		switch m.Method {
		case "initialize":
			send(object{"id": m.ID, "result": object{"protocolVersion": 1, "agentCapabilities": object{"mcpCapabilities": object{"http": true}}}})
		case "session/new":
			if err := acceptMCP(m.Params.MCPServers); err != nil {
				send(object{"id": m.ID, "error": object{"code": -32602, "message": err.Error()}})
				continue
			}
			send(object{"id": m.ID, "result": object{"sessionId": sessionID}})
		case "session/prompt":
			var blocks []string
			for _, block := range m.Params.Prompt {
				blocks = append(blocks, block.Text)
			}
			ctx, stop := context.WithCancel(context.Background())
			running = append(running, stop)
			turns.Go(func() { answer(ctx, m.ID, strings.Join(blocks, "\n")) })
		case "session/cancel":
			cancel()
		case "":
			permissions <- m.Result.Outcome.OptionID
		}
	}
}

// stopError ends a turn with a stop reason.
type stopError string

func (e stopError) Error() string { return string(e) }

func answer(ctx context.Context, id json.RawMessage, prompt string) {
	var stop stopError
	switch err := runScript(ctx, prompt); {
	case ctx.Err() != nil:
		send(object{"id": id, "result": object{"stopReason": "cancelled"}})
	case errors.As(err, &stop):
		send(object{"id": id, "result": object{"stopReason": stop}})
	case err != nil:
		send(object{"id": id, "error": object{"code": -32603, "message": err.Error()}})
	default:
		send(object{"id": id, "result": object{"stopReason": "end_turn"}})
	}
}
