package session_test

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/internal/workspaces/node/session"
	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

const endTurn = `"result":{"stopReason":"end_turn"}`

func TestTurnsRunInOrder(t *testing.T) {
	t.Parallel()
	p, first := inTurn(t, session.Config{Limits: session.Limits{Exit: time.Hour}})
	p.Submit(nodelink.Turn{ID: "t2", Text: []string{"a", "b"}})
	p.send(says("one"))
	p.reply(first, endTurn)
	if r := p.want(recorded(2, chunk("agent_message", "one")), turnEnded(3, "end_turn")); r.TurnID != "t1" {
		t.Errorf("the first turn ended as %q", r.TurnID)
	}
	second := p.expect("session/prompt")
	contains(t, string(second.Params), `"sessionId":"theirs"`, `[{"text":"a","type":"text"},{"text":"b","type":"text"}]`)
	p.reply(first, endTurn) // a repeated response ends no other turn
	p.reply(second, `"result":{"stopReason":"refusal"}`)
	r := p.want(recorded(4, chunk("user_message", "a")), recorded(5, chunk("user_message", "b")), turnEnded(6, "refusal"))
	if r.TurnID != "t2" || string(r.Line) != r.Thread+"\n" {
		t.Errorf("last record: %+v", r)
	}

	p.send(update(`{"sessionUpdate":"usage_update","used":1}`), says("late\n"), `{"id":7,"method":"fs/read_text_file"}`)
	if answer := p.expect(""); answer.Error.Code != -32601 || string(answer.ID) != "7" {
		t.Errorf("answer to an unknown method: %+v", answer)
	}
	p.End("idle_timeout")
	if rest, err := io.ReadAll(p.stdin); err != nil || strings.TrimSpace(string(rest)) != "" {
		t.Errorf("after the end the agent read %q, %v", rest, err)
	}
	p.exit(nil)
	p.ends("idle_timeout", "", "")
	if len(p.records) > 0 {
		t.Errorf("recorded between turns: %s", p.next().Thread)
	}
}

func TestEndCancelsTheTurnAndDiscardsTheQueue(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		react        func(*peer, request)
		grace        time.Duration
		detail, code string
	}{
		"cancelled": {react: func(p *peer, r request) { p.reply(r, `"result":{"stopReason":"cancelled"}`) }},
		"error":     {react: func(p *peer, r request) { p.reply(r, `"error":{"code":-32603,"message":"aborted"}`) }},
		"exit":      {react: func(p *peer, _ request) { p.exit(nil) }},
		"ignored":   {grace: time.Millisecond, detail: "agent_cancel_ignored", code: "agent_unresponsive"},
	} {
		t.Run(name, func(t *testing.T) {
			p, prompt := inTurn(t, session.Config{Limits: session.Limits{Cancel: c.grace}})
			p.Submit(nodelink.Turn{ID: "t2", Text: []string{"never"}})
			if !p.End("cancelled") || p.End("user_ended") {
				t.Error("only the first End must count")
			}
			if c.react != nil {
				p.expect("session/cancel")
				c.react(p, prompt)
			}
			p.ends("cancelled", c.detail, c.code)
			if p.want(turnEnded(2, "cancelled")); len(p.records) > 0 {
				t.Errorf("recorded after the end: %s", p.next().Thread)
			}
		})
	}
}

func TestEndDuringStartAndInterrupt(t *testing.T) {
	t.Parallel()
	s := session.New(session.Config{})
	if s.End("cancelled"); s.Run(t.Context()).Reason != "cancelled" {
		t.Error("a session that ended before Run has another reason")
	}
	p := start(t, session.Config{})
	p.expect("initialize")
	p.End("cancelled")
	p.ends("cancelled", "", "")

	p, _ = inTurn(t, session.Config{})
	p.interrupt()
	p.ends("interrupted", "", "")
}

func TestPermissionsAreGrantedByKindUntilCancel(t *testing.T) {
	t.Parallel()
	const ask = `{"id":"p","method":"session/request_permission","params":{"options":[` +
		`{"optionId":"allow","kind":"reject_once"},{"optionId":"x","kind":"allow_always"},{"optionId":"y","kind":"allow_once"}]}}`
	p, _ := inTurn(t, session.Config{})
	p.send(ask)
	contains(t, string(p.expect("").Result), `{"outcome":{"optionId":"y","outcome":"selected"}}`)
	p.End("cancelled")
	p.expect("session/cancel")
	p.send(ask)
	contains(t, string(p.expect("").Result), `{"outcome":{"outcome":"cancelled"}}`)
}

func TestStartFailures(t *testing.T) {
	t.Parallel()
	for want, act := range map[string]func(*peer){
		"exited before it responded to initialize (exit status 127); its stderr ends with: no libssl": func(p *peer) {
			_, _ = p.stderr.WriteString("no libssl\n")
			p.exit(errors.New("exit status 127"))
		},
		`speaks ACP version "2"`:           func(p *peer) { p.reply(p.expect("initialize"), `"result":{"protocolVersion":2}`) },
		"rejected initialize: Parse error": func(p *peer) { p.send(`{"id":null,"error":{"code":-32700,"message":"Parse error"}}`) },
		"has no valid sessionId": func(p *peer) {
			p.reply(p.expect("initialize"), `"result":{"protocolVersion":1}`)
			p.reply(p.expect("session/new"), `"result":null`)
		},
	} {
		limits := session.Limits{}
		if strings.HasPrefix(want, "exited") {
			limits.Exit = time.Hour
		}
		p := start(t, session.Config{Limits: limits})
		act(p)
		contains(t, p.ends("agent_failed", "agent_start_failed", "agent_start_failed"), want)
	}
	p := start(t, session.Config{Limits: session.Limits{Start: time.Millisecond}})
	contains(t, p.ends("agent_failed", "agent_start_failed", "agent_start_timed_out"), "did not respond to initialize")

	r := session.New(session.Config{Start: func(_, _, _ *os.File) (session.Process, error) { return nil, syscall.ENOEXEC }}).Run(t.Context())
	contains(t, fmt.Sprint(r.Reason, r.Error), "agent_failed", "agent_start_failed", "exec format error")
}

func TestPromptErrorReachesTheUser(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]string{
		`"message":"401 \u001b[2Jwrong key"`:                             "failed: 401 [2Jwrong key",
		`"message":"Internal error","data":"429"`:                        "failed: Internal error: 429",
		`"message":"Internal error","data":{"message":"no budget"}`:      "failed: Internal error: no budget",
		`"message":"Internal error: no key","data":{"details":"no key"}`: "failed: Internal error: no key",
	} {
		p, prompt := inTurn(t, session.Config{})
		p.reply(prompt, `"error":{"code":-32603,`+body+`}`)
		if got := p.ends("agent_failed", "agent_turn_failed", "agent_turn_failed"); !strings.HasSuffix(got, want) {
			t.Errorf("message %q, want suffix %q", got, want)
		}
	}
}

func TestCrashKeepsTextAndShowsTheEndOfStderr(t *testing.T) {
	t.Parallel()
	p, _ := inTurn(t, session.Config{Limits: session.Limits{Exit: time.Hour}})
	p.send(says("last words"))
	_, _ = p.stderr.WriteString(strings.Repeat("noise\n", 50_000) + "\x1b[31mpanic: \xffoops\n")
	p.exit(errors.New("exit status 2"))
	message := p.ends("agent_failed", "agent_stream_closed", "agent_exited")
	contains(t, message, "during a turn (exit status 2)", "noise [31mpanic: ?oops")
	if len(message) > 4096 {
		t.Errorf("the message has %d bytes", len(message))
	}
	p.want(recorded(2, chunk("agent_message", "last words")))
}

func TestGarbageEndsTheSession(t *testing.T) {
	t.Parallel()
	for _, garbage := range []string{"hello", "\x1b\xff", "{}", "[1]", "null", `{"method":1}`, `{"id":1`} {
		p, _ := inTurn(t, session.Config{})
		p.send("", " \r", garbage)
		contains(t, p.ends("agent_failed", "agent_output_invalid", "agent_output_invalid"), fmt.Sprintf("%q", garbage))
	}
}

func TestFloodsEndTheSession(t *testing.T) {
	t.Parallel()
	plan := update(`{"sessionUpdate":"plan","entries":[]}`) + "\n"
	for want, c := range map[string]struct {
		limits session.Limits
		output string
		gap    bool
	}{
		"a line of more than 100000 bytes": {session.Limits{Message: 100_000}, strings.Repeat("x", 1000), false},
		"exceeds 20 records":               {session.Limits{Records: 20}, plan, true},
		"exceeds 5000 bytes":               {session.Limits{History: 5000}, plan, true},
		"without reading the responses":    {session.Limits{}, `{"id":1,"method":"x"}` + "\n", false},
	} {
		p, _ := inTurn(t, session.Config{Limits: c.limits})
		for err := error(nil); err == nil; {
			_, err = p.stdout.WriteString(c.output)
		}
		contains(t, p.ends("agent_failed", "agent_output_limit", "agent_output_limit"), want)
		var last string
		for len(p.records) > 0 {
			last = p.next().Thread
		}
		if strings.Contains(last, `"type":"gap"`) != c.gap {
			t.Errorf("%s: the last record is %s", want, last)
		}
	}
}

func TestPromptIsNotSentUnlessItIsRecorded(t *testing.T) {
	t.Parallel()
	p := start(t, session.Config{Limits: session.Limits{Exit: time.Hour}, Record: func(r session.Record) error {
		if r.TurnID != "" {
			return syscall.ENOSPC
		}
		return nil
	}})
	p.Submit(nodelink.Turn{ID: "t1", Text: []string{"go"}})
	p.reply(p.expect("initialize"), `"result":{"protocolVersion":1}`)
	p.reply(p.expect("session/new"), `"result":{"sessionId":"theirs"}`)
	if rest, _ := io.ReadAll(p.stdin); strings.Contains(string(rest), "session/prompt") {
		t.Errorf("the agent read %s", rest)
	}
	p.ends("agent_failed", "history_write_failed", "sandbox_disk_full")
}
