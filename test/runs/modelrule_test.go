package runs

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
)

// A newer agent sends a field that the gateway does not know. The commands in the refusal let it run.
func TestModelRules(t *testing.T) {
	c := cluster.New(t, cluster.Options{})
	const body = `{"messages":[{"role":"user","content":"hi","mood":"calm"}]}`
	prompt := fmt.Sprintf(`run bash -c 'exec 3<>/dev/tcp/127.0.0.1/${PADDOCK_MODEL_URL##*:}; `+
		`printf "POST /v1/chat/completions HTTP/1.0\r\nContent-Length: %d\r\n\r\n%%s" "$0" >&3; cat <&3' '%s'`, len(body), body)
	refused := c.WaitDone(c.Detach(prompt))
	if refused.Error == nil || refused.Error.Code != "model_request_forbidden" {
		t.Fatalf("run %+v, error %+v", refused, refused.Error)
	}
	commands := regexp.MustCompile("`paddock (model rule .*?)`").FindAllStringSubmatch(refused.Error.Message, -1)
	if len(commands) != 2 {
		t.Fatalf("want a command to drop and one to pass in %q", refused.Error.Message)
	}
	for i, verb := range []string{"drop", "pass"} {
		c.Must(strings.Fields(commands[i][1])...)
		wantEqual(t, "rules", strings.Join(strings.Fields(c.Must("model", "rule", cluster.Model)), " "), "ACTION ELEMENT "+verb+" messages.mood")
		id := c.Detach(prompt)
		if run := c.WaitDone(id); !run.Succeeded() {
			t.Fatalf("after %s: %+v", verb, run.Error)
		}
		requests := c.Mock.Requests()
		wantEqual(t, "the model got the field", strings.Contains(string(requests[len(requests)-1].Body), "mood"), verb == "pass")
		audit := c.Must("audit", "--subject", cluster.Model, "-o", "json")
		wantEqual(t, "audited changes", strings.Count(audit, `"model.rule"`), i+1)
		wantEqual(t, "the run is audited", strings.Contains(audit, `"model.pass"`) && strings.Contains(audit, id), verb == "pass")
	}
}
