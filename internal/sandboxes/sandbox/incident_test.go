package sandbox

import (
	"fmt"
	"reflect"
	"testing"
	"time"
)

func TestAFloodOfMissesHidesNoIncident(t *testing.T) {
	start := time.Unix(1e9, 0)
	var host, master Incidents
	const misses = 10 * maxIncidents
	for n := range misses {
		miss := NewIncident(IncidentDownloadMissed, "missed", start.Add(time.Duration(n)*time.Second))
		miss.Subject = fmt.Sprint("https://localhost/", n)
		host.Add(miss)
	}
	host.Add(NewIncident(IncidentCrash, "crashed", start))
	rest := host.List[maxIncidentsOfKind]
	if len(host.List) != maxIncidentsOfKind+2 || host.Incomplete != "" || host.CountOf(IncidentCrash) != 1 || host.Revision() != misses+1 {
		t.Errorf("the list has %d entries and the revision %d, and is incomplete because %q", len(host.List), host.Revision(), host.Incomplete)
	}
	if want := start.Add((misses - 1) * time.Second); !rest.LastAt.Equal(want) {
		t.Errorf("the latest miss was at %v, want %v", rest.LastAt, want)
	}

	for round := range 2 { // A master reads the same list many times.
		for _, i := range host.List {
			if added := master.Merge(i); (added != nil) != (round == 0) {
				t.Errorf("round %d added %v", round, added)
			}
		}
	}
	if !reflect.DeepEqual(master, host) {
		t.Errorf("the master has %+v, want %+v", master, host)
	}
}
