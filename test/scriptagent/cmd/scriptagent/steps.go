package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/backoff"
)

// items numbers the messages and tool calls. Only one turn runs at a time.
var items int

func nextID() string {
	items++
	return strconv.Itoa(items)
}

func update(u object) {
	send(object{"method": "session/update", "params": object{"sessionId": sessionID, "update": u}})
}

func say(text string) {
	update(object{"sessionUpdate": "agent_message_chunk", "messageId": nextID(), "content": object{"type": "text", "text": text + "\n"}})
}

func runScript(ctx context.Context, prompt string) error {
	if *logFile != "" {
		if err := logPrompt(*logFile, prompt); err != nil {
			return err
		}
	}
	script, _, _ := strings.Cut(prompt, "<earlier-conversation>")
	for line := range strings.Lines(script) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		if err := errors.Join(runStep(ctx, line, prompt), ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

func runStep(ctx context.Context, line, prompt string) error {
	switch verb, arg, _ := strings.Cut(line, " "); verb {
	case "say":
		say(arg)
	case "update":
		var u object
		if err := json.Unmarshal([]byte(arg), &u); err != nil {
			return err
		}
		update(u)
	case "write":
		path, text, _ := strings.Cut(arg, " ")
		return toolCall("edit", "write "+path, func() error {
			return errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text+"\n"), 0o644))
		})
	case "run":
		_ = shell(ctx, arg, arg) // as with a real agent, a failed command does not fail the turn
	case "commit":
		return shell(ctx, "git commit", `git add -A && git commit -q -m "$1"`, arg)
	case "model":
		return askModel(ctx, arg)
	case "mcp":
		return showMCP(ctx)
	case "emit":
		count, _ := strconv.Atoi(arg)
		for i := 1; i <= count && ctx.Err() == nil; i++ {
			say(fmt.Sprint("record ", i))
		}
	case "stamp":
		count, ms := 1, 20
		_, _ = fmt.Sscan(arg, &count, &ms)
		for ; count > 0 && pause(ctx, time.Duration(ms)*time.Millisecond); count-- {
			say(fmt.Sprint("stamp ", time.Now().UnixNano()))
		}
	case "log":
		return logPrompt(arg, prompt)
	case "await":
		for _, err := os.Stat(arg); err != nil && pause(ctx, 20*time.Millisecond); {
			_, err = os.Stat(arg)
		}
	case "ask":
		send(object{"id": nextID(), "method": "session/request_permission", "params": object{
			"sessionId": sessionID, "toolCall": object{"toolCallId": "ask"},
			"options": []object{{"optionId": "no", "name": "No", "kind": "reject_once"}, {"optionId": "yes", "name": "Yes", "kind": "allow_once"}},
		}})
		say("permission " + <-permissions)
	default:
		return misbehave(ctx, verb, arg, line)
	}
	return nil
}

func misbehave(ctx context.Context, verb, arg, line string) error {
	switch verb {
	case "hang":
		<-ctx.Done()
	case "stall":
		time.Sleep(1000 * time.Hour)
	case "fail":
		return errors.New(arg)
	case "stop":
		return stopError(arg)
	case "crash":
		fmt.Fprintln(os.Stderr, "scripted crash")
		os.Exit(3)
	case "flood":
		for text := strings.Repeat("flood ", 1<<17); ; {
			say(text)
		}
	case "longline":
		for text := strings.Repeat("x", 1<<16); ; {
			fmt.Print(text)
		}
	case "garbage":
		fmt.Println("\x1b[31m\xff this is not JSON")
		<-ctx.Done()
	default:
		say("echo: " + line)
	}
	return nil
}

func pause(ctx context.Context, d time.Duration) bool { return backoff.Sleep(ctx, d) == nil }

func toolCall(kind, title string, do func() error) error {
	id, status := nextID(), "completed"
	update(object{"sessionUpdate": "tool_call", "toolCallId": id, "kind": kind, "title": title, "status": "in_progress"})
	err := do()
	if err != nil {
		status = "failed"
	}
	update(object{"sessionUpdate": "tool_call_update", "toolCallId": id, "status": status})
	return err
}

func shell(ctx context.Context, title, script string, args ...string) error {
	var out []byte
	err := toolCall("execute", title, func() (err error) {
		command := exec.CommandContext(ctx, "/bin/sh", append([]string{"-c", script, "sh"}, args...)...)
		command.WaitDelay = time.Second
		out, err = command.CombinedOutput()
		return err
	})
	if len(out) > 0 {
		say(strings.TrimSuffix(string(out), "\n"))
	}
	return err
}

func logPrompt(path, prompt string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(f).Encode(prompt), f.Close())
}
