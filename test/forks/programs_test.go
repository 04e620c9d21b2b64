package forks_test

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/ociimage"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// Each program holds the numbers 1 to 200,000. A request adds its argument to the first 50,000, and
// returns the sum of all.
const (
	initialSum, changedNumbers = 200_000 * 200_001 / 2, 50_000

	scriptNumbers = `const numbers = Array.from({length: 200000}, (_, i) => ({text: String(i + 1)}));
function add(n) {
  for (const x of numbers.slice(0, 50000)) x.text = String(+x.text + n);
  return numbers.reduce((sum, x) => sum + +x.text, 0);
}
`
	// The server also passes requests to the page, which polls for them.
	nodeServer = scriptNumbers + `let job = {id: 0}, waiting;
require("http").createServer((request, response) => {
  const [, what, n, sum] = request.url.split("/");
  if (what === "node") return response.end(String(add(+n)));
  if (what === "chromium") return [job, waiting] = [{id: job.id + 1, n: +n}, response];
  if (what !== "poll") return response.end(require("fs").readFileSync("/page.html"));
  if (waiting && +n === job.id) waiting = void waiting.end(sum);
  response.end(JSON.stringify(job));
}).listen(8001, "127.0.0.1");`

	page = `<!doctype html><script type="module">` + scriptNumbers + `for (let id = 0, sum; ; await new Promise(done => setTimeout(done, 1000))) {
  const job = await fetch("/poll/" + id + "/" + sum).then(r => r.json()).catch(() => ({id}));
  if (job.id !== id) [id, sum] = [job.id, add(job.n)];
}</script>`

	javaServer = `import java.util.stream.*;
class Numbers {
  public static void main(String[] args) throws Exception {
    var numbers = IntStream.rangeClosed(1, 200000).mapToObj(String::valueOf).toArray(String[]::new);
    var server = com.sun.net.httpserver.HttpServer.create(new java.net.InetSocketAddress("127.0.0.1", 8002), 0);
    server.createContext("/", exchange -> {
      long n = Long.parseLong(exchange.getRequestURI().getPath().substring(1));
      IntStream.range(0, 50000).parallel().forEach(i -> numbers[i] = String.valueOf(Long.parseLong(numbers[i]) + n));
      System.gc();
      exchange.sendResponseHeaders(200, 0);
      exchange.getResponseBody().write(String.valueOf(Stream.of(numbers).mapToLong(Long::parseLong).sum()).getBytes());
      exchange.close();
    });
    server.start();
  }
}`

	startPrograms = `set -e
start() { setsid "$@" >>/programs.log 2>&1 </dev/null & }
await() { until curl -sf "$1"; do sleep 1; done; }
start node /server.js
start java -XX:+UseG1GC /Numbers.java
bin=$(echo /usr/lib/postgresql/*/bin)
runuser -u postgres -- $bin/initdb --data-checksums --no-sync /tmp/db
start runuser -u postgres -- $bin/postgres -D /tmp/db -k /tmp
until $bin/pg_isready -h /tmp; do sleep 1; done
psql -h /tmp -U postgres -c 'CREATE TABLE numbers AS SELECT i, i AS n FROM generate_series(1, 200000) i'
await 127.0.0.1:8001/node/0
start chromium --headless --no-sandbox --disable-gpu --disable-background-networking --host-resolver-rules='MAP * ~NOTFOUND, EXCLUDE 127.0.0.1' \
  --remote-debugging-port=9222 --user-data-dir=/tmp/profile http://127.0.0.1:8001/
await 127.0.0.1:8002/0`
)

var addCommands = map[string]string{
	"PostgreSQL": `psql -h /tmp -U postgres -qAt -c 'UPDATE numbers SET n = n + %d WHERE i <= 50000' -c CHECKPOINT -c 'SELECT sum(n) FROM numbers'`,
	"Node":       "curl -sS 127.0.0.1:8001/node/%d",
	"Chromium":   "curl -sS 127.0.0.1:8001/chromium/%d",
	"the JVM":    "curl -sS 127.0.0.1:8002/%d",
}

func (f family) shell(id, script, input string) string {
	f.t.Helper()
	var out bytes.Buffer
	exit, err := f.Master.Exec(f.t.Context(), client.ExecRequest{SandboxID: id, Command: []string{"sh", "-c", script}, Stdin: []byte(input), TimeoutMS: 600_000}, &out, &out)
	if err != nil || exit.Code != 0 {
		f.t.Fatalf("%s: %+v, %v\n%s\n%s", script, exit, err, &out, f.Try("sandbox", "exec", id, "--", "tail", "-40", "/programs.log").Stdout)
	}
	return strings.TrimSpace(out.String())
}

func TestRealProgramsContinueInClones(t *testing.T) {
	tier.Long(t)
	f := family{cluster.Start(t, cluster.Options{Roles: []string{"master", "templatecenter", "cubelet", "cloud"}}), t}
	image, config := f.Registry+"/everyday:latest", v1.Config{Env: []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"}}
	f.Check(ociimage.Push(t.Context(), image, ociimage.File(service.Downloaded(t, "everyday-image.sh")), gzip.NoCompression, config))
	f.MustSlowly(f.Dir, "tpl", "create-from-image", "--alias", "everyday", "--image", image)
	parent := f.sandbox("create", "everyday", "--cpu", "2", "--memory", "2Gi", "--disk", "1Gi")
	for path, text := range map[string]string{"/server.js": nodeServer, "/page.html": page, "/Numbers.java": javaServer} {
		f.shell(parent, "cat >"+path, text)
	}
	f.shell(parent, startPrograms, "")
	add := func(id string, n, total int) {
		t.Helper()
		for program, command := range addCommands {
			if got, want := f.shell(id, fmt.Sprintf(command, n), ""), fmt.Sprint(initialSum+total*changedNumbers); got != want {
				t.Errorf("%s in %s: the sum is %s, want %s", program, id, got, want)
			}
		}
	}

	add(parent, 1, 1)
	siblings := strings.Fields(f.sandbox("clone", "--count", "2", parent))
	f.sandbox("delete", parent)
	add(siblings[0], 10, 11)
	add(siblings[1], 100, 101)
	last := f.sandbox("clone", siblings[0])
	f.sandbox("delete", siblings[0], siblings[1])
	add(last, 1000, 1011)
	f.sandbox("pause", last)
	f.sandbox("resume", last)
	add(last, 10000, 11011)
	f.sandbox("delete", last)
}
