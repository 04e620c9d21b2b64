package session_test

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/workspaces/node/session"
)

func TestCommandResultsHaveOneForm(t *testing.T) {
	t.Parallel()
	call := func(fields string) string {
		return `{"sessionUpdate":"tool_call","toolCallId":"a","kind":"execute",` + fields + `}`
	}
	text := func(s string) string {
		return `"content":[{"type":"content","content":{"type":"text","text":"` + s + `"}}]`
	}
	delta := func(s string) string { return `"terminal_output_delta":{"data":"` + s + `"}` }
	const failed, completed = `"status":"failed",`, `"status":"completed",`
	p, _ := inTurn(t, session.Config{})

	// Codex
	p.send(update(call(`"title":"t"`)), update(call(`"_meta":{`+delta("a")+`}`)), update(call(`"_meta":{`+delta("a")+`}`)),
		update(call(failed+`"_meta":{`+delta("b")+`,"terminal_exit":{"exit_code":7}}`)))
	p.want(recorded(2, call(`"title":"t"`)),
		recorded(2, call(failed+`"title":"t","_meta":{"terminal_exit":{"exit_code":7}},"rawOutput":{"aggregated_output":"aab","exit_code":7}`)))
	tail := strings.Repeat("x", 32<<10)
	p.send(update(call(completed + `"_meta":{` + delta("head"+tail) + `}`)))
	p.want(recorded(3, call(completed+`"_meta":{},"rawOutput":{"aggregated_output":"[earlier output left out]\n`+tail+`"}`)))

	// Claude
	p.send(update(call(failed+text("```\\nExit code 7\\nno\\n```"))), update(call(completed+text("```console\\nExit code 7\\n```"))))
	p.want(recorded(4, call(failed+text(`Exit code 7\nno`)+`,"rawOutput":{"exit_code":7}`)), recorded(5, call(completed+text("Exit code 7"))))

	// Gemini
	p.send(update(call(completed + text("Command exited with code: 7"))))
	p.want(recorded(6, call(completed+text("Command exited with code: 7")+`,"rawOutput":{"exit_code":7}`)))
}
