package cluster_test

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
)

func TestEitherMasterServesBehindABalancer(t *testing.T) {
	for _, balancer := range []service.Balancer{service.HAProxy, service.Nginx, service.Traefik} {
		t.Run(string(balancer), func(t *testing.T) {
			c := cluster.Start(t, cluster.Options{Masters: 2, Hosts: 2, Database: cluster.MariaDB, Balancer: balancer})
			c.AddTemplate("box", service.BusyboxImage(t, c.Registry), "--writable-layer-size", "32Mi")
			var sandboxes []string
			createAndUseAll := func(host string) {
				t.Helper()
				sandboxes = append(sandboxes, strings.TrimSpace(c.Must("sandbox", "create", "box", "--node", host)))
				for _, id := range sandboxes {
					if out := c.Must("sandbox", "exec", id, "--", "sh", "-c", "echo served"); out != "served\n" {
						t.Errorf("sandbox %s printed %q", id, out)
					}
				}
			}
			createAndUseAll("host0")

			c.Process("master0").Kill()
			createAndUseAll("host1")

			c.Launch("master0")
			c.WaitReady()
			c.Process("master1").Kill()
			createAndUseAll("host0")
			c.Must(append([]string{"sandbox", "delete"}, sandboxes...)...)
		})
	}
}
