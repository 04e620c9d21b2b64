package hosts

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/master/httpapi"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/store"
	"github.com/paddock-dev/paddock/internal/store/installdb"
	"github.com/paddock-dev/paddock/internal/store/sandboxdb"
)

// hostFilter selects a page of hosts. Health depends on the time, so it is applied to the rows in memory.
type hostFilter struct {
	text   string // in lower case
	health []string
	after  string
	limit  int // 0: no paging
}

func parseHostFilter(r *http.Request) (f hostFilter, err error) {
	q := r.URL.Query()
	if f.text, err = httpapi.ParseText(q, "q"); err != nil {
		return f, err
	}
	f.text = strings.ToLower(f.text)
	f.after = q.Get("cursor")
	f.health = strings.FieldsFunc(q.Get("health"), func(r rune) bool { return r == ',' })
	for _, word := range f.health {
		if !slices.Contains([]host.Health{host.Healthy, host.NotReady, host.Cordoned, host.Unknown}, host.Health(word)) {
			return f, fault.New(fault.InvalidInput, "health %.20q: must be healthy, not_ready, cordoned or unknown", word)
		}
	}
	if q.Get("limit") != "" || f.after != "" {
		f.limit, err = httpapi.ParseLimit(r)
	}
	return f, err
}

func (f hostFilter) matches(h client.Host) bool {
	texts := []string{h.NodeID, h.HostIP, h.Zone, h.ClusterLabel, h.InstanceType}
	for _, labels := range []map[string]string{h.Labels, h.OperatorLabels} {
		for key, value := range labels {
			texts = append(texts, key+"="+value)
		}
	}
	return (len(f.health) == 0 || slices.Contains(f.health, h.Health)) &&
		slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(strings.ToLower(text), f.text) })
}

func (svc *Service) serveHosts(r *http.Request) (client.HostListResponse, error) {
	resp := client.HostListResponse{Envelope: httpapi.OK(r, "")}
	f, err := parseHostFilter(r)
	if err == nil {
		resp.Data, err = store.Read(r.Context(), svc.DB, func(tx *store.Tx) ([]client.Host, error) {
			found := []client.Host{}
			problems, err := installdb.Problems(r.Context(), tx)
			if err != nil {
				return nil, err
			}
			list, err := sandboxdb.ListHosts(r.Context(), tx)
			for _, facts := range list {
				h, err := svc.hostView(r.Context(), tx, facts, problems)
				if err != nil {
					return nil, err
				}
				if f.matches(h) {
					found = append(found, h)
				}
			}
			return found, err
		})
	}
	resp.Total = new(len(resp.Data))
	slices.SortFunc(resp.Data, func(a, b client.Host) int { return cmp.Compare(a.NodeID, b.NodeID) })
	resp.Data = slices.DeleteFunc(resp.Data, func(h client.Host) bool { return h.NodeID <= f.after })
	if f.limit > 0 && len(resp.Data) > f.limit {
		resp.Data, resp.Next = resp.Data[:f.limit], resp.Data[f.limit-1].NodeID
	}
	return resp, err
}
