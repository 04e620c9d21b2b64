package runcmd

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client/workspaces"
)

func updateEntry(fields string) workspaces.Entry {
	return workspaces.Entry{Kind: "update", Record: json.RawMessage(`{"update":{` + fields + `}}`)}
}

func chunk(id, text string) workspaces.Entry {
	quoted, _ := json.Marshal(text) // a string always marshals
	return updateEntry(fmt.Sprintf(`"sessionUpdate":"agent_message_chunk","messageId":%q,"content":{"type":"text","text":%s}`, id, quoted))
}

func tool(id, status, fields string) workspaces.Entry {
	return updateEntry(fmt.Sprintf(`"sessionUpdate":"tool_call","toolCallId":%q,"status":%q,%s`, id, status, fields))
}

func toolText(text string) string {
	return fmt.Sprintf(`"content":[{"type":"content","content":{"type":"text","text":%q}}]`, text)
}

func TestTranscript(t *testing.T) {
	const bash = `"kind":"execute","title":"bash","rawInput":{"command":"make test"}`
	thought := updateEntry(`"sessionUpdate":"agent_thought_chunk","content":{"type":"text","text":"hm"}`)
	for name, test := range map[string]struct {
		entries []workspaces.Entry
		verbose bool
		want    string
	}{
		"messages": {
			entries: []workspaces.Entry{
				{Kind: "message", Content: []workspaces.ContentBlock{{Text: "Fix\nit"}}},
				{Kind: "meta"},
				thought,
				chunk("1", "One "), chunk("1", "line\r\n\n"), chunk("1", "More"), chunk("2", ""), chunk("2", "Next"),
				{Kind: "turnEnded", Record: json.RawMessage(`{"stop_reason":"max_tokens"}`)},
			},
			want: "user   Fix\n       it\nagent  One line\n\n       More\nagent  Next\nnote   the turn stopped: max_tokens\n",
		},
		"a call is shown once": {
			entries: []workspaces.Entry{
				tool("1", "pending", `"kind":"execute","title":"bash","locations":[{"path":"/workspace/repo"}]`), tool("1", "in_progress", bash), tool("1", "in_progress", bash),
				tool("1", "completed", `"kind":"execute","title":"Runs the tests","rawInput":{"command":"make test"},`+toolText("1\n2\n3\n4\n5\n6\n7\n")),
				tool("2", "completed", `"kind":"read","title":"read","locations":[{"path":"/workspace/repo/a.go"}],`+toolText("package a")),
			},
			want: "tool   $ make test\n       | 1\n       | 2\n       | 3\n       | 4\n       | 5\n       | ... (7 lines in all)\ntool   read a.go\n",
		},
		"output follows its call": {
			entries: []workspaces.Entry{tool("1", "in_progress", bash), chunk("1", "Waiting"), tool("1", "failed", bash+","+toolText("no rule"))},
			want:    "tool   $ make test\nagent  Waiting\ntool   $ make test\n       | no rule\n       | (failed)\n",
		},
		"a completed call can have failed": {
			entries: []workspaces.Entry{
				tool("1", "completed", bash+`,"rawOutput":{"metadata":{"exit":77}}`), tool("2", "completed", bash+`,"rawOutput":{"metadata":{"exit":null}}`),
				tool("3", "completed", bash+`,"rawOutput":{"exit_code":0}`), updateEntry(`"sessionUpdate":"paddock_note","content":{"text":"careful"}`),
			},
			want: "tool   $ make test\n       | (failed: exit status 77)\ntool   $ make test\n       | (failed: killed)\ntool   $ make test\nnote   warning: careful\n",
		},
		"a command as a list": {
			entries: []workspaces.Entry{tool("1", "completed", `"kind":"execute","rawInput":{"command":["bash","-lc","ls"]},"rawOutput":{"aggregated_output":"a.go\n"}`)},
			want:    "tool   $ ls\n       | a.go\n",
		},
		"verbose": {
			entries: []workspaces.Entry{thought, tool("1", "completed", `"kind":"read","title":"read",`+toolText("package a"))}, verbose: true,
			want: "think  hm\ntool   read\n       | package a\n",
		},
		"plan": {
			entries: []workspaces.Entry{updateEntry(`"sessionUpdate":"plan","entries":[{"content":"a","status":"completed"},{"content":"b","status":"pending"}]`)},
			want:    "plan   [x] a\n       [ ] b\n",
		},
		"terminal controls": {
			entries: []workspaces.Entry{
				chunk("1", "\x1b]0;title\a\rback\u202e\nuser   forged"),
				tool("1", "failed", `"title":"\u001b[2J","content":[{"content":{"text":"\u009b1m"}}]`),
			},
			want: `agent  \x1b]0;title\a\rback\u202e` + "\n       user   forged\n" + `tool   \x1b[2J` + "\n" + `       | \u009b1m` + "\n       | (failed)\n",
		},
		"unusual records": {
			entries: []workspaces.Entry{
				{Kind: "opaque", RecordBase64: []byte{0xff}},
				{Kind: "update", Record: json.RawMessage(`{"update":7}`)},
				{Kind: "update", Truncated: true},
				tool("1", "completed", `"title":"run","rawInput":"text","locations":{},"content":5`), tool("2", "in_progress", `"rawInput":{"command":["ls","-l"]}`),
			},
			want: "note   a record is too long to show; the run's history has all of it\ntool   run\ntool   $ ls -l\n",
		},
	} {
		var out strings.Builder
		view := transcript{screen: &screen{out: &out}, verbose: test.verbose}
		for _, e := range test.entries {
			view.print(e)
		}
		if view.endMessage(); out.String() != test.want {
			t.Errorf("%s: got\n%s\nwant\n%s", name, &out, test.want)
		}
	}
}

func TestRunsDoNotShareALine(t *testing.T) {
	var out strings.Builder
	s := &screen{out: &out, status: &out}
	first, second := transcript{screen: s, label: "[1] "}, transcript{screen: s, label: "[2] "}
	first.print(chunk("", "a"))
	second.print(chunk("", "b"))
	first.print(chunk("", "c"))
	s.statusf("status\n")
	if want := "[1] agent  a\n[2] agent  b\n[1]        c\nstatus\n"; out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", &out, want)
	}
}

func TestUnfinishedToolCallsUseBoundedMemory(t *testing.T) {
	view := transcript{screen: &screen{out: &strings.Builder{}}}
	for i := range 3 * maxToolCalls {
		view.print(tool(fmt.Sprint(i), "in_progress", `"title":"t"`))
	}
	if len(view.tools) > maxToolCalls {
		t.Errorf("%d calls are remembered", len(view.tools))
	}
}

func TestFenceAroundToolOutputIsRemoved(t *testing.T) {
	const two = "```\na\n```\ntext\n```\nb\n```"
	for text, want := range map[string]string{
		"```console\nok\n```": "ok", "````\n```go\n```\n````": "```go\n```", "```\n```": "", "```": "```", "```\nopen": "```\nopen", two: two,
	} {
		if got := unfence(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
