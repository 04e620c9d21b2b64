package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/paddock-dev/paddock/test/service"
)

// addSettings adds the settings that do not depend on replicas or storage.
func (c *Cluster) addSettings(o Options) {
	c.Setenv("PADDOCK_DATA_DIR="+c.DataDir, "PADDOCK_API_KEY="+c.APIKey, "PADDOCK_ON_STOP=kill")
	c.Setenv(c.HostEnv()...)
	c.Setenv(service.DriverEnv(cmp.Or(o.Driver, "runsc"))...)
	for _, name := range []string{
		"PADDOCK_MASTER_LISTEN", "CUBE_TEMPLATE_CENTER_LISTEN", "PADDOCK_PROXY_LISTEN",
		"CLOUD_CONTROL_HTTP_ADDR", "CLOUD_CONTROL_GRPC_ADDR", "PADDOCK_CONTROLLER_LISTEN",
	} {
		c.Setenv(name + "=" + service.FreeAddr(c.tb))
	}
	if !o.Defaults {
		c.Setenv("PADDOCK_HEARTBEAT_INTERVAL=500ms", "PADDOCK_SWEEP_INTERVAL=1s",
			// The sandboxes are mostly idle, so a small machine can admit many.
			"PADDOCK_CPU_OVERCOMMIT=20", "PADDOCK_CONTROLLER_CPU_MILLIS=1000", "PADDOCK_CONTROLLER_MEMORY_MIB=256", "PADDOCK_CONTROLLER_VOLUME_MIB=512")
	}
}

var subnets atomic.Int32

// HostEnv returns a subnet and listen addresses for one more cubelet.
func (c *Cluster) HostEnv() []string {
	n := subnets.Add(1)
	return []string{
		fmt.Sprintf("PADDOCK_SANDBOX_SUBNET=10.%d.%d.0/22", 252-n/64%8, n%64*4),
		"PADDOCK_CUBELET_LISTEN=" + service.FreeAddr(c.tb), "PADDOCK_CUBELET_METRICS_LISTEN=" + service.FreeAddr(c.tb),
	}
}

// Getenv returns a setting of the cluster's processes, such as a listen address.
func (c *Cluster) Getenv(name string) string {
	for _, entry := range slices.Backward(c.Env) {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value
		}
	}
	return ""
}

// GetenvOf is [Cluster.Getenv] for one replica.
func (c *Cluster) GetenvOf(replica, name string) string {
	return (&Cluster{Env: slices.Concat(c.Env, c.replicaEnv[replica])}).Getenv(name)
}

// Setenv adds NAME=VALUE settings for later processes and commands. It does not affect other
// results of [Cluster.For].
func (c *Cluster) Setenv(env ...string) { c.Env = slices.Concat(c.Env, env) }

// Unsetenv removes settings, so that Paddock's defaults apply.
func (c *Cluster) Unsetenv(names ...string) {
	c.Env = slices.DeleteFunc(slices.Clone(c.Env), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return slices.Contains(names, name)
	})
}
