package load

import (
	"net/http"
	"syscall"
	"time"

	"github.com/paddock-dev/paddock/test/availability/site"
)

// Deploy restarts each role in turn, in the order of an upgrade.
func (l *Load) Deploy() {
	l.tb.Helper()
	restart := func(m *site.Machine, role string) {
		l.tb.Logf("%s restarting %s on %s", time.Now().UTC().Format("15:04:05.000"), role, m.Name)
		m.Restart(role)
		l.Settle() // the balancer notices it meanwhile
	}
	for _, role := range site.ControlRoles {
		for _, m := range l.site.Control {
			restart(m, role)
		}
	}
	for _, m := range l.site.Hosts {
		restart(m, "cubelet")
	}
}

// Outage is a way to lose a master.
type Outage struct {
	Name       string
	Begin, End func(*site.Machine)
}

// Outages are the ways in which a master fails without warning. A cut also isolates the other roles of its machine.
var Outages = []Outage{
	{"killed", func(m *site.Machine) { m.Process("master").Kill() }, func(m *site.Machine) { m.Start("master") }},
	{"frozen", func(m *site.Machine) { m.Process("master").Signal(syscall.SIGSTOP) }, func(m *site.Machine) { m.Process("master").Signal(syscall.SIGCONT) }},
	{"cut off", (*site.Machine).CutOff, (*site.Machine).Reconnect},
}

// OutageTime exceeds the times after which a silent host is unknown and a dead master's locks pass on.
const OutageTime = 35 * time.Second

// Lose takes one master away for a while, and returns that period. The other master must serve before it returns.
func (l *Load) Lose(o Outage, m *site.Machine, d time.Duration) (from, to time.Time) {
	l.tb.Helper()
	from = time.Now()
	l.tb.Logf("%s %s is %s", from.UTC().Format("15:04:05.000"), m.Name, o.Name)
	o.Begin(m)
	time.Sleep(d)
	l.Settle()
	to = time.Now()
	o.End(m)
	l.site.Eventually("the return of "+m.Name, func() bool { return m.Ready("master") == http.StatusOK })
	l.Settle()
	return from, to
}
