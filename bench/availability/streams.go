package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/paddock-dev/paddock/bench"
	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/availability/site"
	"github.com/paddock-dev/paddock/test/cluster"
)

const (
	streamSandboxes = 10
	streamScript    = "echo open; read -r line"
)

// streams holds commands open through one master and then through one proxy, all on one host.
func streams(tb cluster.TB, s *site.Site, o options) (figures []bench.Figure) {
	control, host := s.Control[0], s.Hosts[0]
	api := client.New("https://"+control.IP+":8089", s.APIKey, client.WithTLSConfig(s.Direct))
	var sandboxes []*client.Sandbox
	for range streamSandboxes {
		withTokens, err := api.GetSandboxWithTokens(tb.Context(), host.CreateSandbox())
		s.Check(err)
		sandboxes = append(sandboxes, withTokens)
	}
	peak := func(m *site.Machine, role, how string) {
		kib, err := bench.PeakKiB(m.Process(role).PID)
		s.Check(err)
		figures = append(figures, bench.Figure{Name: "availability.streams_" + role + "_mb", Value: float64(kib) * 1024 / 1e6, Unit: "MB", N: o.commands, Note: "peak memory " + how})
	}
	hold(tb, s, o, sandboxes, func(ctx context.Context, to *client.Sandbox, out io.Writer) error {
		in, keyboard := io.Pipe()
		defer keyboard.Close()
		r := client.ExecRequest{SandboxID: to.SandboxID, Command: []string{"sh", "-c", streamScript}, TimeoutMS: time.Hour.Milliseconds()}
		_, err := api.ExecWithStreams(ctx, r, client.ExecStreams{Stdin: in, Stdout: out})
		return err
	})
	peak(control, "master", "with open commands")
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: s.Direct}}
	hold(tb, s, o, sandboxes, func(ctx context.Context, to *client.Sandbox, out io.Writer) error {
		return startThroughProxy(ctx, web, "https://"+control.IP+":3002", to, out)
	})
	peak(control, "proxy", "with open commands of the guest API")
	peak(host, "cubelet", "with either kind")
	return figures
}

// startThroughProxy runs a command as E2B's SDKs do.
func startThroughProxy(ctx context.Context, web *http.Client, proxy string, to *client.Sandbox, out io.Writer) error {
	message := fmt.Sprintf(`{"process":{"cmd":"sh","args":["-c",%q]},"stdin":true}`, streamScript)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, proxy+"/process.Process/Start", bytes.NewReader(append([]byte{0, 0, 0, 0, byte(len(message))}, message...)))
	if err != nil {
		return err
	}
	req.Host = "49983-" + to.SandboxID + ".sandboxes.example.com"
	req.Header.Set("Content-Type", "application/connect+json")
	req.Header.Set("X-Access-Token", to.AccessToken)
	resp, err := web.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	_, err = io.Copy(out, resp.Body)
	return err
}

// firstWrite reports that a stream has delivered something.
type firstWrite func()

func (f firstWrite) Write(b []byte) (int, error) {
	f()
	return len(b), nil
}

// hold opens the streams one after another, keeps them all open for a while, and closes them.
func hold(tb cluster.TB, s *site.Site, o options, sandboxes []*client.Sandbox, stream func(context.Context, *client.Sandbox, io.Writer) error) {
	ctx, cancel := context.WithCancel(tb.Context())
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	ended := make(chan error, o.commands)
	for i := range cap(ended) {
		open := make(chan struct{})
		all.Go(func() {
			ended <- stream(ctx, sandboxes[i%len(sandboxes)], firstWrite(sync.OnceFunc(func() { close(open) })))
		})
		select {
		case <-open:
		case err := <-ended:
			tb.Fatalf("a stream ended while %d were open: %v", i, err)
		}
	}
	select {
	case <-time.After(o.holdTime):
	case err := <-ended:
		s.Check(errors.Join(errors.New("an open stream ended"), err))
	}
}
