package streams

import (
	"bufio"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestStreamsThroughBalancers(t *testing.T) { throughBalancers(t, 0) }

// The longest default timeout of the three is a minute.
func TestQuietStreamsThroughBalancers(t *testing.T) {
	tier.Long(t)
	throughBalancers(t, 70*time.Second)
}

// throughBalancers opens every kind of stream through each load balancer, and uses it before and after a silence.
func throughBalancers(t *testing.T, silence time.Duration) {
	direct := start(t, cluster.Options{Roles: cluster.SandboxRoles})
	var later []func()
	for _, balancer := range []service.Balancer{service.Traefik, service.Nginx, service.HAProxy} {
		id := direct.createServer()
		r := direct.through(t, balancer.Start(t, direct.address))
		terminal, _ := r.terminal(t.Context(), id, "cat")
		exec, _ := r.exec(t.Context(), script(id, "cat"), client.ExecStreams{Reconnecting: func(cause error) {
			if silence > 0 && !strings.Contains(cause.Error(), "stopped responding") { // an overloaded master may be left
				t.Errorf("%s cut a command: %v", balancer, cause)
			}
		}})
		peers := []peer{exec, terminal, r.forward(id), r.cli("sandbox", "exec", "-i", id, "--", "cat"), r.cli("sandbox", "ssh", id, "--", "cat")}
		log, plain := r.cli("sandbox", "logs", "--follow", id), r.plainExec(script(id, "until [ -e /tmp/go ]; do sleep 0.2; done; exit 7"))
		use := func(line string) {
			for _, p := range peers {
				p.name += " through " + string(balancer)
				p.echo(line)
			}
			r.shell(id, "echo "+line+" >>/tmp/log")
			for got := ""; got != line+"\n"; {
				var err error
				if got, err = log.out.ReadString('\n'); err != nil {
					t.Fatalf("the log through %s ended: %v", balancer, log.wait())
				}
			}
		}
		use("one")
		later = append(later, func() {
			use("two")
			r.shell(id, "touch /tmp/go")
			if e := plain(); e.Exit == nil || e.Exit.Code != 7 {
				t.Errorf("the released route through %s: %+v", balancer, e)
			}
			for _, p := range peers[3:] {
				r.Check(p.in.Close())
				r.Check(p.wait())
			}
		})
	}
	time.Sleep(silence)
	for _, use := range later {
		use()
	}
}

// plainExec starts a command as a client of 0.3.0 does, and returns a function that reads its next line.
func (r rig) plainExec(request client.ExecRequest) (next func() client.ExecEvent) {
	r.t.Helper()
	body, err := json.Marshal(request)
	r.Check(err)
	lines := bufio.NewReader(r.post("application/json", strings.NewReader(string(body))))
	next = func() (e client.ExecEvent) {
		line, err := lines.ReadBytes('\n')
		r.Check(err)
		r.Check(json.Unmarshal(line, &e))
		return e
	}
	if e := next(); e.PID == 0 {
		r.t.Fatalf("the first event is %+v", e)
	}
	return next
}

func (r rig) post(contentType string, body io.Reader) io.ReadCloser {
	r.t.Helper()
	q, err := http.NewRequestWithContext(r.t.Context(), http.MethodPost, "http://"+r.address+"/cube/sandbox/exec", body)
	r.Check(err)
	q.Header = http.Header{"Content-Type": {contentType}, "X-Api-Key": {r.APIKey}}
	resp, err := http.DefaultClient.Do(q) //nolint:bodyclose // the end of the test closes it
	r.Check(err)
	return resp.Body
}
