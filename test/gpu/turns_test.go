package gpu_test

import (
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/test/fakegpu"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/testkit"
)

// takingTurns creates a sandbox that gives up its cards soon, and waits until it has.
func (r rig) takingTurns(flags ...string) string {
	r.t.Helper()
	id := r.Create(append(flags, "--idle-pause=200ms", "--wait=1m")...)
	r.AwaitIdle(id)
	return id
}

// waitsUntil checks that a command in the idle sandbox id waits for a card until release is called, although that takes
// longer than the command's timeout.
func (r rig) waitsUntil(id string, release func()) {
	r.t.Helper()
	reports, ended := make(chan struct{}, 1000), make(chan error, 1)
	go func() {
		request := client.ExecRequest{SandboxID: id, Command: []string{"sh", "-c", ":"}, TimeoutMS: 2000}
		_, err := r.Master.ExecWithStreams(r.t.Context(), request, client.ExecStreams{AwaitingGPU: func() { reports <- struct{}{} }})
		ended <- err
	}()
	for range 4 { // There is one each second.
		select {
		case <-reports:
		case err := <-ended:
			r.t.Fatalf("the command has ended (%v), although another sandbox needs the card", err)
		}
	}
	release()
	r.Check(testkit.Receive(r.t, "the command's end", ended))
}

func TestAgentsTakeTurns(t *testing.T) {
	r := start(t)
	all := r.allCards()
	ids := []string{r.takingTurns(all), r.takingTurns(all), r.takingTurns(all)}
	var agents sync.WaitGroup
	for _, id := range ids {
		r.Run(id, "sleep 3600 >/dev/null 2>&1 & echo $! >sleeper")
		agents.Go(func() {
			for range 2 {
				if out, err := r.Script(id, "kill -0 $(cat sleeper)\n"+use(false), nil); err != nil || out != "intact\n" {
					t.Errorf("a turn: %q, %v", out, err)
				}
			}
		})
	}
	agents.Wait()

	release := r.hold(ids[0])
	r.AwaitIdle(ids[1])
	r.waitsUntil(ids[1], release)
	r.mustCompute(ids[1])
}

func TestABusySandboxKeepsItsCard(t *testing.T) {
	r := start(t)
	waiter, busy := r.takingTurns(r.allCards()), r.takingTurns(r.allCards())
	r.Run(busy, "until [ -e stop ]; do :; done >/dev/null 2>&1 &")
	r.waitsUntil(waiter, func() { r.Run(busy, "touch stop") })
}

func TestAConnectedSandboxKeepsItsCard(t *testing.T) {
	r := startFake(t, fakegpu.Card{Model: model})
	asked, answer := make(chan struct{}, 1), make(chan struct{})
	service.ServeOutside(t, http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		asked <- struct{}{}
		select {
		case <-answer:
		case <-request.Context().Done():
		}
	}))
	waiter, connected := r.takingTurns("--gpu=1"), r.takingTurns("--gpu=1", "--allow-out", service.OutsideAddress)
	r.Run(connected, "busybox wget -q -O /dev/null http://"+service.OutsideAddress+" >/dev/null 2>&1 &")
	testkit.Receive(t, "the request", asked)
	r.waitsUntil(waiter, func() { close(answer) })
}

func TestASandboxWakesOnAnotherCard(t *testing.T) {
	r := startFake(t, fakegpu.Card{Index: 0, Model: model}, fakegpu.Card{Index: 1, Model: model})
	id := r.takingTurns("--gpu=1")
	r.mustCompute(id)
	r.AwaitIdle(id)
	r.mustCompute(r.Create("--gpu=1")) // It has taken the first card.
	got := r.Run(id, "for card in /dev/nvidia[0-9]*; do (: <$card && echo $card) 2>/dev/null || true; done")
	if strings.TrimSpace(got) != "/dev/nvidia1" {
		t.Errorf("the woken sandbox can open %q, want only the second card", got)
	}
}
