// Package availability_test follows docs/guides/cluster.md, and then restarts and loses parts of that cluster under load.
package availability_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/availability/load"
	"github.com/paddock-dev/paddock/test/availability/site"
	"github.com/paddock-dev/paddock/test/tier"
)

func TestClusterGuide(t *testing.T) {
	tier.Long(t)
	s := site.Start(t)
	s.AddAgent()
	out := s.Shell(strings.Replace(s.Script("still here"), "sleep 20", "sleep 1", 1))
	if strings.Count(out, "healthy") != len(s.Hosts) || !strings.HasSuffix(out, "still here\n") {
		t.Fatalf("the guide's last step printed:\n%s", out)
	}

	l := load.Start(t, s)
	l.Deploy()
	if r := l.Stop(); len(r.Failures) > 0 || r.Written == 0 || r.Lost > 0 {
		t.Errorf("during the restarts, %d of %d writes were lost, and these calls failed:\n%v", r.Lost, r.Written, errors.Join(r.Failures...))
	}

	// A call that a master takes with it may fail. Sessions and the run must not, and creates must continue.
	l = load.Start(t, s)
	for i, o := range load.Outages {
		l.Lose(o, s.Control[i%2], load.OutageTime)
	}
	r := l.Stop()
	for _, err := range r.Failures {
		if t.Log(err); strings.Contains(err.Error(), " session, ") || strings.Contains(err.Error(), " run: ") {
			t.Fail()
		}
	}
	if r.Written == 0 || r.Lost > 0 {
		t.Errorf("during the outages, %d of %d writes were lost", r.Lost, r.Written)
	}
}
