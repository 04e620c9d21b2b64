package docker

import (
	"net/http"
	"regexp"
	"strings"

	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/test/console/consoletest"
	"github.com/paddock-dev/paddock/test/service"
)

// nameServer is this namespace's address on the link to service.OutsideAddress.
const nameServer = "203.0.113.1"

// awaitLog waits until the latest start of a container has logged text, and fails if the container ends.
func (e *engine) awaitLog(container, text string) {
	e.t.Helper()
	e.sh(`exec 3< <(exec docker logs --follow --since "$(docker inspect -f '{{.State.StartedAt}}' $NAME)" $NAME 2>&1)
		grep -qF "$TEXT" <&3
		kill $!`, "NAME="+container, "TEXT="+text)
}

func (e *engine) awaitReady(container string) {
	e.t.Helper()
	e.awaitLog(container, "CLI login")
}

// loggedCommand returns the command that a container's log gives for a purpose.
func (e *engine) loggedCommand(container, purpose string) string {
	e.t.Helper()
	log := e.sh("docker logs " + container + " 2>&1")
	found := regexp.MustCompile(`(?m)^  ` + purpose + ` +(.*?)\r?$`).FindStringSubmatch(log)
	if found == nil {
		e.t.Fatalf("the log has no command for %q:\n%s", purpose, log)
	}
	return found[1]
}

// logIn puts the CLI in the home directory, as the log says.
func (e *engine) logIn(container string) {
	e.t.Helper()
	e.sh(e.loggedCommand(container, "CLI for Linux") + "\n" + e.loggedCommand(container, "CLI login"))
}

// startWitness returns a sandbox with a file, a process, and a volume with a file.
func (e *engine) startWitness() string {
	e.t.Helper()
	return e.sh(`./paddock volume create notes >&2
		id=$(./paddock sandbox create base --volume notes:/notes)
		./paddock sandbox exec $id -- sh -c 'echo file >/root/note; echo volume >/notes/note; setsid -f sleep infinity </dev/null >/dev/null 2>&1' >&2
		echo $id`)
}

// checkWitness resumes a sandbox that a stop has paused. There must still be one host.
func (e *engine) checkWitness(id string) {
	e.t.Helper()
	e.expect(`for try in {1..300}; do [[ $(./paddock sandbox info `+id+`) = *PAUSED* ]] && break; sleep 0.2; done
		./paddock sandbox resume `+id+` >&2
		./paddock sandbox exec `+id+` -- sh -c 'cat /root/note /notes/note; pgrep -cx sleep' | xargs
		echo hosts=$(./paddock host list | tail -n +2 | cut -d' ' -f1).`, "file volume 1", "hosts=paddock.")
}

// checkFromOutside uses the console and E2B's SDK through the published ports, with the log's commands.
func (e *engine) checkFromOutside(container string) {
	t := e.t
	t.Helper()
	link := e.sh(e.loggedCommand(container, "console link"))
	origin, token, _ := strings.Cut(link, "/ui/login#token=")
	browser := consoletest.New(t, origin)
	if page := browser.Expect(http.StatusOK, "GET /ui/login", "").Body; !strings.Contains(page, "<script") {
		t.Errorf("the console's page is:\n%s", page)
	}
	browser.Login("token", token)

	variables := strings.Fields(e.sh(e.loggedCommand(container, "SDK variables") + "; env | grep ^E2B_"))
	if got := outside(t, service.Python(t)+" "+repository+"/examples/python/main.py", append(variables, "PYTHONPATH="+service.Tool("e2b-python"))...); got != "The answer is 42" {
		t.Errorf("the SDK's example printed %q", got)
	}

	e.sh(`key=$(docker exec ` + container + ` cat /var/lib/paddock/secrets/api-key)
		[[ $key = e2b_* && $(docker logs ` + container + ` 2>&1) != *"$key"* ]]`)
	published := e.sh("docker port " + container)
	if strings.Count(published, "-> 127.0.0.1:") != 3 || strings.Count(published, "->") != 3 {
		t.Errorf("want three ports on loopback:\n%s", published)
	}
	e.expect(`docker inspect -f 'pid={{.HostConfig.PidMode}}. timeout={{.Config.StopTimeout}}.' `+container, "pid=.", "timeout=360.")
}

// serveOutside gives the namespace a web server beyond the engine's machine, named outside.example.
func (e *engine) serveOutside(mux *http.ServeMux) {
	mux.HandleFunc("/hello", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("hello from outside")) })
	service.ServeOutside(e.t, mux)
	networktest.NewNameServer(e.t, nameServer).Set("outside.example", "@ 60 IN A "+service.OutsideAddress)
	e.t.Cleanup(func() { outside(e.t, "ip link delete mirror") })
}

// checkEgress needs serveOutside.
func (e *engine) checkEgress() {
	e.t.Helper()
	const fetch = ` -- curl -fsS --max-time 60 http://outside.example/hello`
	for _, flag := range []string{"--allow-out outside.example", "--allow-internet-access"} {
		e.expect(`id=$(./paddock sandbox create base `+flag+`); ./paddock sandbox exec $id`+fetch+`; ./paddock sandbox delete $id`, "hello from outside")
	}
	e.sh(`id=$(./paddock sandbox create base); ./paddock sandbox exec $id` + fetch + ` && exit 1; ./paddock sandbox delete $id`)
}
