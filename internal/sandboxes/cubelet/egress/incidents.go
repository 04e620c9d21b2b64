package egress

import (
	"cmp"
	"fmt"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/egressproxy"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

// downloadIncidents has the incident of each problem with a download.
var downloadIncidents = map[string]sandbox.IncidentKind{
	client.DownloadMissed: sandbox.IncidentDownloadMissed,
	client.DownloadFailed: sandbox.IncidentDownloadFailed,
}

// noteIncident records i if the traffic that o describes was an incident. The kind of i is the part that has failed, if any.
func (m *Manager) noteIncident(a *attachment, o outcome, i sandbox.Incident) {
	if i.Kind == sandbox.IncidentResolver && len(a.policy.Load().DNS.Servers) > 0 {
		i.Kind = "" // The sandbox's caller has chosen the name servers.
	}
	i.Kind = cmp.Or(i.Kind, downloadIncidents[o.Download])
	id := a.owner()
	if i.Kind == "" || id == "" || i.Count == 0 {
		return
	}
	i.Subject, i.Detail = cmp.Or(o.URL, o.Name), o.Reason
	if o.URL == "" && o.Name != "" && o.Port != 0 {
		i.Subject = fmt.Sprintf("%s:%d", o.Name, o.Port)
	}
	m.incidents.Add(id, i)
}

func (a *attachment) owner() string {
	if id := a.id.Load(); id != nil {
		return *id
	}
	return ""
}

// Dismiss says that the sandbox on n is being deleted, so that the traffic which this cuts off is no incident.
func (m *Manager) Dismiss(n network.Network) {
	if a := m.find(n.IP); a != nil {
		a.id.Store(nil)
	}
}

// NoteRestart records that the sandbox on n has run while its host's proxy did not, or has asked its resolver in vain.
func (m *Manager) NoteRestart(n network.Network) {
	a := m.find(n.IP)
	if a == nil {
		return
	}
	switch policy := *a.policy.Load(); {
	case network.Proxied(policy):
		m.record(n.IP, []egressproxy.Entry{egressproxy.Outage()})
	case policy.UsesResolver() && !policy.DeniesAll() && m.nets.LostQueries(n):
		detail := "a lookup failed while the host's resolver was restarted"
		m.incidents.Add(a.owner(), sandbox.NewIncident(sandbox.IncidentResolver, detail, time.Now()))
	}
}
