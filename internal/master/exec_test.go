package master_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/test/testkit"
)

// withoutUpgrades acts as a reverse proxy that drops the Upgrade header, so the client uses the POST routes.
var withoutUpgrades = client.WithRequestHook(func(r *http.Request) { r.Header.Del("Upgrade") })

func overBothTransports(t *testing.T, test func(t *testing.T, r *rig, h *fakeHost, id string)) {
	t.Parallel()
	for name, options := range map[string][]client.Option{"WebSocket": nil, "POST": {withoutUpgrades}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, h, id := one(t, sqlite(t))
			r.api = r.api.With(options...)
			test(t, r, h, id)
		})
	}
}

func TestExec(t *testing.T) { overBothTransports(t, testExec) }

func testExec(t *testing.T, r *rig, h *fakeHost, id string) {
	run := func(q client.ExecRequest) (client.ExecExit, string, string, error) {
		if q.SandboxID == "" {
			q.SandboxID = id
		}
		var out, errs bytes.Buffer
		exit, err := r.api.Exec(t.Context(), q, &out, &errs)
		return exit, out.String(), errs.String(), err
	}
	if exit, out, _, err := run(client.ExecRequest{Command: []string{"echo", "a", "b"}}); err != nil || exit.Code != 0 || out != "a b\n" {
		t.Errorf("echo: %+v %q %v", exit, out, err)
	}
	if exit, _, errs, err := run(client.ExecRequest{Command: []string{"fail"}}); err != nil || exit.Code != 3 || errs != "it failed\n" {
		t.Errorf("fail: %+v %q %v", exit, errs, err)
	}
	input := strings.Repeat("0123456789", 50_000)
	if exit, out, _, err := run(client.ExecRequest{Command: []string{"cat"}, Stdin: []byte(input)}); err != nil || exit.Code != 0 || out != input {
		t.Errorf("cat: %+v, %d of %d bytes, %v", exit, len(out), len(input), err)
	}
	_, _, _, err := run(client.ExecRequest{Command: []string{"nothing"}})
	refused(t, err, fault.CommandNotFound)
	_, _, _, err = run(client.ExecRequest{})
	refused(t, err, fault.InvalidInput)
	_, _, _, err = run(client.ExecRequest{Command: []string{"echo"}, TimeoutMS: -1})
	refused(t, err, fault.InvalidInput)
	_, _, _, err = run(client.ExecRequest{Command: []string{"echo"}, SandboxID: nobody})
	refused(t, err, fault.SandboxNotFound)
	_, _, _, err = run(client.ExecRequest{Command: []string{"break"}})
	refused(t, err, fault.GuestUnreachable)
	sleep := client.ExecRequest{Command: []string{"sleep"}, TimeoutMS: 100}
	testkit.Eventually(t, "a command starts before its timeout", func() bool {
		sleep.TimeoutMS *= 2
		_, _, _, err := run(sleep)
		refused(t, err, fault.DeadlineExceeded)
		return h.called("exec_sleep") > 0
	})
	testkit.Eventually(t, "the process is ended", func() bool { return h.called("exec_ended") == h.called("exec_sleep") })

	ctx, goAway := context.WithCancel(t.Context())
	started := make(chan struct{})
	ended := make(chan error, 1)
	go func() {
		close(started)
		_, err := r.api.Exec(ctx, client.ExecRequest{SandboxID: id, Command: []string{"sleep"}}, io.Discard, io.Discard)
		ended <- err
	}()
	testkit.Receive(t, "the command is sent", started)
	goAway()
	if err := <-ended; err == nil {
		t.Error("a caller that went away got an exit")
	}

	h.away()
	_, _, _, err = run(client.ExecRequest{Command: []string{"echo"}})
	refused(t, err, fault.HostUnreachable)
	h.back()
	testkit.Eventually(t, "the host is back", func() bool {
		_, _, _, err := run(client.ExecRequest{Command: []string{"echo"}})
		return err == nil
	})
	must(t, r.api.DeleteSandbox(t.Context(), id))
	_, _, _, err = run(client.ExecRequest{Command: []string{"echo"}})
	refused(t, err, fault.SandboxGone)
}

// What is written comes back before more is written: input and output flow at
// once, for longer than any buffer.
func TestExecIsAConversation(t *testing.T) { overBothTransports(t, testExecIsAConversation) }

func testExecIsAConversation(t *testing.T, r *rig, _ *fakeHost, id string) {
	in, give := io.Pipe()
	hear, out := io.Pipe()
	pid, ended := uint32(0), make(chan error, 1)
	go func() {
		exit, err := r.api.ExecWithStreams(t.Context(), client.ExecRequest{SandboxID: id, Command: []string{"cat"}}, client.ExecStreams{Stdin: in, Stdout: out, Stderr: io.Discard, Started: func(n uint32) { pid = n }})
		if err == nil && exit != (client.ExecExit{}) {
			err = fmt.Errorf("exit %+v", exit)
		}
		ended <- err
	}()
	for _, word := range []string{"one", "two", strings.Repeat("x", 300_000), "end"} {
		go func() { _, _ = io.WriteString(give, word) }() // what it comes to is read below
		back := make([]byte, len(word))
		if _, err := io.ReadFull(hear, back); err != nil || string(back) != word {
			t.Fatalf("%.20q came back as %.20q, %v", word, back, err)
		}
	}
	must(t, give.Close())
	must(t, <-ended)
	if pid == 0 {
		t.Error("the process was not named")
	}
}

// A command that ends does not wait for the end of its input, nor does a
// refusal; and input that breaks off ends the call of the host.
func TestInputThatStaysOpen(t *testing.T) { overBothTransports(t, testInputThatStaysOpen) }

func testInputThatStaysOpen(t *testing.T, r *rig, h *fakeHost, id string) {
	with := func(in io.Reader, q client.ExecRequest, api *client.Client) (client.ExecExit, error) {
		ctx, cancel := context.WithTimeout(t.Context(), 45*time.Second) // before the server gives up on a silent body
		defer cancel()
		return api.ExecWithStreams(ctx, q, client.ExecStreams{Stdin: in, Stdout: io.Discard, Stderr: io.Discard})
	}
	open, hold := io.Pipe()
	defer hold.Close()
	if exit, err := with(open, client.ExecRequest{SandboxID: id, Command: []string{"fail"}}, r.api); err != nil || exit.Code != 3 {
		t.Errorf("a command that ends: %+v, %v", exit, err)
	}
	_, err := with(open, client.ExecRequest{SandboxID: nobody, Command: []string{"cat"}}, r.api)
	refused(t, err, fault.SandboxNotFound)
	_, err = with(open, client.ExecRequest{SandboxID: id, Command: []string{"nothing"}}, r.api)
	refused(t, err, fault.CommandNotFound)
	_, err = with(open, client.ExecRequest{SandboxID: id}, r.api)
	refused(t, err, fault.InvalidInput)
	_, err = with(open, client.ExecRequest{SandboxID: id, Command: []string{"cat"}, Stdin: []byte("twice")}, r.api)
	refused(t, err, fault.InvalidInput)
	_, err = with(open, client.ExecRequest{SandboxID: id, Command: []string{"cat"}}, client.New(r.front.URL, "e2b_wrong"))
	refused(t, err, fault.Unauthenticated)
	_, err = with(strings.NewReader(strings.Repeat("x", roleapi.MaxExecLine)), client.ExecRequest{SandboxID: id, Command: []string{strings.Repeat("x", roleapi.MaxExecLine)}}, r.api)
	refused(t, err, fault.InvalidInput)

	before := h.called("exec_ended")
	broken, cut := io.Pipe()
	breakOff := func(uint32) { _ = cut.CloseWithError(io.ErrUnexpectedEOF) } // never fails
	_, err = r.api.ExecWithStreams(t.Context(), client.ExecRequest{SandboxID: id, Command: []string{"sleep"}}, client.ExecStreams{Stdin: broken, Stdout: io.Discard, Stderr: io.Discard, Started: breakOff})
	if err == nil {
		t.Error("input that broke off came to an exit")
	}
	testkit.Eventually(t, "the call of the host ended", func() bool { return h.called("exec_ended") == before+1 })
}

func TestABodyWithoutALineIsRefused(t *testing.T) {
	t.Parallel()
	r := newRig(t, sqlite(t))
	r.start()
	for _, body := range []string{"", "\n", "no json\n", `{"command":["cat"]}`} {
		q, err := http.NewRequestWithContext(t.Context(), http.MethodPost, r.front.URL+roleapi.PathSandboxExec, strings.NewReader(body))
		must(t, err)
		q.Header.Set("Content-Type", roleapi.ContentExecInput)
		q.Header.Set(roleapi.HeaderAPIKey, apiKey)
		answer, err := http.DefaultClient.Do(q)
		must(t, err)
		must(t, answer.Body.Close())
		if answer.StatusCode != http.StatusBadRequest {
			t.Errorf("%q: HTTP %d", body, answer.StatusCode)
		}
	}
}

func TestSignal(t *testing.T) {
	t.Parallel()
	r, h, id := one(t, sqlite(t))
	ended := make(chan client.ExecExit, 1)
	started := make(chan uint32, 1)
	go func() {
		exit, err := r.api.ExecWithStreams(t.Context(), client.ExecRequest{SandboxID: id, Command: []string{"sleep"}}, client.ExecStreams{Stdout: io.Discard, Stderr: io.Discard, Started: func(pid uint32) { started <- pid }})
		if err != nil {
			t.Error(err)
		}
		ended <- exit
	}()
	pid := <-started
	must(t, r.api.SignalProcess(t.Context(), id, pid, 2))
	if exit := <-ended; exit.Signal != "interrupt" || exit.SignalNumber != 2 {
		t.Errorf("ended %+v", exit)
	}
	refused(t, r.api.SignalProcess(t.Context(), id, pid, 2), fault.NotFound)
	refused(t, r.api.SignalProcess(t.Context(), id, pid, 0), fault.InvalidInput)
	refused(t, r.api.SignalProcess(t.Context(), id, 0, 2), fault.InvalidInput)
	refused(t, r.api.SignalProcess(t.Context(), nobody, pid, 2), fault.SandboxNotFound)
	h.away()
	refused(t, r.api.SignalProcess(t.Context(), id, pid, 2), fault.HostUnreachable)
	h.back()
}
