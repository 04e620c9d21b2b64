package dockerapi

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	labelService  = "com.docker.compose.service"
	labelReplaces = "com.docker.compose.replace"
	useBackends   = "containers cannot reach each other. For a task with several services, use Paddock's own backend for Harbor or Inspect, " +
		"or run Docker inside a sandbox"
)

// network is a network that a client has created, as Compose does for each project. It holds the containers of one service,
// so it needs to connect nothing. Only this server knows it, and Compose creates it again where it is missing.
type network struct {
	Name, Driver         string
	Labels               map[string]string
	Internal, Attachable bool
	CheckDuplicate       bool `json:",omitempty"`
	IPAM                 struct{ Driver string }

	created time.Time
	joining sync.Mutex // held during the create of a container
}

func networkID(name string) string { return digest([]byte("network " + name)) }

func isBuiltInNetwork(name string) bool {
	return slices.Contains([]string{"", "default", "bridge", "none"}, name)
}

func (n *network) describe() object {
	return object{
		"Name": n.Name, "Id": networkID(n.Name), "Created": n.created, "Scope": "local", "Driver": cmp.Or(n.Driver, "bridge"), "Labels": n.Labels,
		"Internal": n.Internal, "Attachable": n.Attachable, "IPAM": object{"Driver": "default", "Config": []object{}}, "Containers": object{}, "Options": object{},
	}
}

// findNetwork returns the network with a name or the start of an ID.
func (s *Server) findNetwork(ref string) (*network, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range s.networks {
		if n.Name == ref || len(ref) >= 12 && strings.HasPrefix(networkID(n.Name), ref) {
			return n, nil
		}
	}
	return nil, errorf(http.StatusNotFound, "network %.300s not found", ref)
}

func (s *Server) createNetwork(w http.ResponseWriter, r request) error {
	n := &network{created: time.Now().UTC()}
	if err := readBody(r, n); err != nil {
		return err
	}
	if !slices.Contains([]string{"", "bridge"}, n.Driver) || !slices.Contains([]string{"", "default"}, n.IPAM.Driver) {
		return refuse("network drivers", "use the default one")
	}
	if !namePattern.MatchString(n.Name) {
		return invalid("invalid network name %.300q", n.Name)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.networks[n.Name] != nil || isBuiltInNetwork(n.Name) {
		return conflict("network with name %s already exists", n.Name)
	}
	s.networks[n.Name] = n
	return reply(w, http.StatusCreated, object{"Id": networkID(n.Name), "Warning": ""})
}

func (s *Server) inspectNetwork(w http.ResponseWriter, r request) error {
	n, err := s.findNetwork(r.ref)
	if err != nil {
		return err
	}
	return reply(w, http.StatusOK, n.describe())
}

func (s *Server) removeNetwork(w http.ResponseWriter, r request) error {
	n, err := s.findNetwork(r.ref)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.networks, n.Name)
	return reply(w, http.StatusNoContent, nil)
}

func (s *Server) listNetworks(w http.ResponseWriter, r request) error {
	f, err := readFilters(r, "name", "id", "label")
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	list := []object{}
	for _, name := range slices.Sorted(maps.Keys(s.networks)) {
		if f.passes("name", matchesAny(name)) && f.passes("id", matchesAny(networkID(name))) && f.passesLabels(s.networks[name].Labels) {
			list = append(list, s.networks[name].describe())
		}
	}
	return reply(w, http.StatusOK, list)
}

// listVolumes lets clients that clean up find that there are none.
func (*Server) listVolumes(w http.ResponseWriter, _ request) error {
	return reply(w, http.StatusOK, object{"Volumes": []object{}, "Warnings": nil})
}

// join admits a new container to its network, unless that has one of another service. It returns the value of labelNetwork,
// which is made of the network and the service. Call joined when the container can be listed, or its create has failed.
func (s *Server) join(ctx context.Context, name string, body *createBody) (membership string, joined func(), _ error) {
	if isBuiltInNetwork(body.HostConfig.NetworkMode) {
		return "", func() {}, nil
	}
	n, err := s.findNetwork(body.HostConfig.NetworkMode)
	if err != nil {
		return "", nil, err
	}
	body.internal = n.Internal
	if n.Internal && len(body.HostConfig.PortBindings) > 0 {
		return "", nil, refuse("published ports on an internal network", "leave them out")
	}
	id := networkID(n.Name)[:32]
	membership = id + digest([]byte(cmp.Or(body.Labels[labelService], name)))[:32]
	n.joining.Lock()
	members, err := s.sandboxes(ctx, id)
	for _, other := range members {
		if strings.HasPrefix(other.Labels[labelNetwork], id) && other.Labels[labelNetwork] != membership {
			err = refuse("several services on one network, as on "+n.Name, useBackends)
		}
	}
	if err != nil {
		n.joining.Unlock()
		return "", nil, err
	}
	return membership, n.joining.Unlock, nil
}

// describeNetworks returns the field Networks of an inspection.
func (d *details) describeNetworks() object {
	if name := d.Host.NetworkMode; !isBuiltInNetwork(name) {
		return object{name: object{"NetworkID": networkID(name), "IPAddress": "", "Gateway": ""}}
	}
	return object{}
}
