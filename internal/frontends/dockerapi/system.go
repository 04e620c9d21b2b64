package dockerapi

import (
	"cmp"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
)

// engineVersion is the release of Docker whose API is served. Some clients compare it with the one they need.
const engineVersion = "26.1.0"

func (*Server) ping(w http.ResponseWriter, _ request) error {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Swarm", "inactive")
	w.Header().Set("Builder-Version", "1")
	_, _ = io.WriteString(w, "OK") // the client may have left
	return nil
}

func (s *Server) architecture() string { return strings.TrimPrefix(s.platform, "linux/") }

func (s *Server) version(w http.ResponseWriter, _ request) error {
	return reply(w, http.StatusOK, object{
		"Platform": object{"Name": "Paddock " + s.Version}, "Version": engineVersion,
		"ApiVersion": apiVersion, "MinAPIVersion": "1.24", "Os": "linux", "Arch": s.architecture(),
	})
}

// machineNames are the names that uname gives to architectures.
var machineNames = map[string]string{"amd64": "x86_64", "arm64": "aarch64"}

func (s *Server) info(w http.ResponseWriter, r request) error {
	ctx := r.Context()
	all, listErr := s.sandboxes(ctx, "")
	images, imagesErr := retry(ctx, patience, func() ([]image, error) { return s.images(ctx) })
	stats, statsErr := retry(ctx, patience, func() (client.Stats, error) { return s.API.GetStats(ctx, time.Minute) })
	if err := cmp.Or(listErr, imagesErr, statsErr); err != nil {
		return err
	}
	count := map[string]int{}
	for _, sandbox := range all {
		if c := s.knownByID(sandbox.Labels[labelID]); c != nil {
			count[status(c.current())]++
		} else if !isAsleep(&sandbox) {
			count["running"]++
		}
	}
	cpus, memory := capacity(stats)
	return reply(w, http.StatusOK, object{
		"Name": "paddock", "ServerVersion": engineVersion, "OperatingSystem": "Paddock " + s.Version,
		"OSType": "linux", "Architecture": machineNames[s.architecture()], "LoggingDriver": logDriver,
		"Containers": len(all), "ContainersRunning": count["running"], "ContainersPaused": count["paused"],
		"ContainersStopped": len(all) - count["running"] - count["paused"], "Swarm": object{"LocalNodeState": "inactive"},
		"IndexServerAddress": "https://index.docker.io/v1/", "MemoryLimit": true, "CpuCfsQuota": true, "CpuCfsPeriod": true,
		"PidsLimit": true, "Images": len(groupByID(images)), "NCPU": cpus, "MemTotal": memory, "ExperimentalBuild": false,
	})
}

// capacity returns the smaller of the tenant's quota and what the hosts offer. A key that sees neither gets the size of one
// default container.
func capacity(stats client.Stats) (cpus, memory int64) {
	hosts := cmp.Or(stats.Fleet, &client.FleetStats{}).Allocatable
	least := func(a, b, byDefault int64) int64 { return cmp.Or(min(cmp.Or(a, b), cmp.Or(b, a)), byDefault) }
	return max(least(stats.Quota.MilliCPU, hosts.MilliCPU, 0)/1000, 1), least(stats.Quota.MemBytes, hosts.MemBytes, 2<<30)
}

// checkPlatform returns an option unless a platform is that of the hosts.
func (s *Server) checkPlatform(platform string) []unsupported {
	arch := s.architecture()
	asked := strings.TrimPrefix(strings.ToLower(platform), "linux/")
	if arch == "arm64" {
		asked = strings.TrimSuffix(asked, "/v8")
	}
	if asked == "" || asked == "linux" || asked == arch || asked == machineNames[arch] {
		return nil
	}
	return []unsupported{{field: "platform", value: platform, instead: "the hosts run " + s.platform + ", and emulate no other"}}
}
