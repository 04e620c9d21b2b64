package node_test

import (
	"net/http"
	"testing"

	"github.com/paddock-dev/paddock/internal/workspaces/nodelink"
)

func TestConversationFromHistoriesOfAnEarlierRelease(t *testing.T) {
	r := newRig(t, options{})
	r.prepare()
	in := session("say now")
	in.Session.Earlier = &nodelink.Earlier{}
	for index, text := range map[string]string{"0": "second", "1": "first"} {
		r.respondOnce("GET /history/whole/"+index, `{"type":"update","update":{"sessionUpdate":"user_message_chunk","content":{"type":"text","text":"`+text+`"}}}`+"\n")
	}
	r.gateway.rejectOnce("GET /history/whole/2", http.StatusNotFound, "not_found")
	r.converse("whole", in)
	r.contains("the prompt", r.read(r.shared("prompts")), `User:\n\u003e first\nUser:\n\u003e second\n`)

	r.gateway.rejectOnce("GET /history/missing/0", http.StatusNotFound, "not_found")
	r.converse("missing", in)
	r.contains("the thread", r.thread("missing"), "starts without the earlier conversation")
}
