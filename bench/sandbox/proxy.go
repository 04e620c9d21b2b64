package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/paddock-dev/paddock/bench"
)

// web keeps its connections, and takes no proxy from the environment.
var web = &http.Client{Transport: &http.Transport{DisableCompression: true}, Timeout: waitTime}

// get copies the body of a successful answer to w. An empty host is that of the URL.
func get(ctx context.Context, url, host string, w io.Writer) error {
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	q.Host = host
	answer, err := web.Do(q)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("GET %s: %s", url, answer.Status)
	}
	_, err = io.Copy(w, answer.Body)
	return err
}

// measureProxy asks the guest of one sandbox through the proxy and at its own address, in turn.
func measureProxy(ctx context.Context, r *rig) {
	const port, mib = "49983", 32
	q := sized("4000m", "512Mi") // a throttled server would hide the proxy
	q.Secure = new(false)        // the guest stands in for a user's server
	box := bench.Must(r.Master.CreateSandbox(ctx, q))
	bench.Check(r.exec(ctx, box.SandboxID, "/bin/busybox", "dd", "if=/dev/zero", "of=/large", "bs=1M", fmt.Sprint("count=", mib)))
	both := func(path string, n int) (proxied, direct samples) {
		var took [2]samples
		for range n + 1 {
			for i, address := range []string{r.proxy, box.SandboxIP + ":" + port} {
				began := time.Now()
				bench.Check(get(ctx, "http://"+address+path, port+"-"+box.SandboxID+".localhost", io.Discard))
				took[i] = append(took[i], time.Since(began))
			}
		}
		return took[0][1:], took[1][1:] // the first finds the route and connects
	}

	proxied, direct := both("/health", 100*r.rounds)
	with, without := 1000*bench.P50(proxied), 1000*bench.P50(direct)
	r.report("proxy.overhead_us", with-without, "us", len(direct), fmt.Sprintf("%.0f less %.0f us: a small GET on a kept connection", with, without))
	proxied, direct = both("/files?path=/large", r.rounds)
	r.ratio("proxy.throughput_vs_direct", direct, proxied, fmt.Sprintf("a download of %d MiB, direct over proxied; 1 is no loss", mib))
}
