package cluster

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/paddock-dev/paddock/test/service"
)

// member is a process that the options ask for.
type member struct{ name, role string }

func (m member) isReplica() bool { return m.name != m.role }
func (m member) isHost() bool    { return m.role == "cubelet" }

// members lists the processes in the order of their start.
func (o Options) members() (list []member) {
	roles := o.Roles
	if len(roles) == 0 {
		roles = []string{"up"}
		if o.hasReplicas() {
			roles = SandboxRoles
		}
	}
	replicas := map[string]struct {
		prefix string
		count  int
	}{"master": {"master", o.Masters}, "templatecenter": {"center", o.Centers}, "cubelet": {"host", o.Hosts}}
	for _, role := range roles {
		r := replicas[role]
		if r.count == 0 {
			list = append(list, member{role, role})
		}
		for i := range r.count {
			list = append(list, member{fmt.Sprint(r.prefix, i), role})
		}
	}
	return list
}

// hostReplicas returns the names of the replicas of the cubelet.
func (c *Cluster) hostReplicas() (names []string) {
	for _, m := range c.members {
		if m.isHost() && m.isReplica() {
			names = append(names, m.name)
		}
	}
	return names
}

// addStorage starts the servers in which the roles keep their state.
func (c *Cluster) addStorage(o Options) {
	if o.Database == MariaDB {
		c.Setenv("PADDOCK_DATABASE_DSN=" + service.MariaDB(c.tb))
	}
	if o.Masters+o.Centers > 0 {
		c.S3 = service.S3(c.tb)
		c.Setenv(c.S3.Env()...)
		c.Setenv("PADDOCK_REDIS_ADDR="+service.Redis(c.tb), "PADDOCK_ENCRYPTION_KEY="+strings.Repeat("12", 32))
	}
}

// connect gives each replica its settings and starts the balancers. It returns the address at
// which clients reach a master.
func (c *Cluster) connect(o Options) (master string) {
	master = c.Getenv("PADDOCK_MASTER_LISTEN")
	if !o.hasReplicas() && o.Balancer == "" {
		return master
	}
	listen := map[string]string{"master": "PADDOCK_MASTER_LISTEN=", "templatecenter": "CUBE_TEMPLATE_CENTER_LISTEN="}
	backends := map[string][]string{}
	for _, m := range c.members {
		if !m.isReplica() {
			continue
		}
		dataDir := "PADDOCK_DATA_DIR=" + filepath.Join(c.Dir, m.name)
		if m.isHost() {
			c.replicaEnv[m.name] = append(c.HostEnv(), dataDir, "PADDOCK_NODE_ID="+m.name)
			continue
		}
		address := service.FreeAddr(c.tb)
		c.replicaEnv[m.name] = []string{dataDir, listen[m.role] + address}
		backends[m.role] = append(backends[m.role], address)
	}
	front := func(role string) string {
		if o.Balancer == "" {
			return backends[role][0]
		}
		return o.Balancer.Start(c.tb, backends[role]...)
	}
	if o.Masters == 0 {
		backends["master"] = []string{master}
	}
	if o.Centers > 0 {
		c.Setenv("CUBE_TEMPLATE_CENTER_ADDR=http://" + front("templatecenter"))
	}
	master = front("master")
	c.Setenv("CUBE_MASTER_ADDR=http://"+master, "PADDOCK_ADDRESS=http://"+master,
		// Processes with different data directories would generate different tokens.
		"CUBE_TEMPLATE_CALLBACK_TOKEN="+strings.Repeat("cd", 32), "PADDOCK_HOST_TOKEN="+strings.Repeat("ef", 32))
	return master
}
