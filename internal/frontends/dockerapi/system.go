package dockerapi

import (
	"io"
	"net/http"
	"strings"
)

// engineVersion is the release of Docker whose API is served. Some clients compare it with the one they need.
const engineVersion = "26.1.0"

func (*Server) ping(w http.ResponseWriter, _ request) error {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Swarm", "inactive")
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
	all, err := s.all(r.Context())
	if err != nil {
		return err
	}
	count := map[string]int{}
	for _, c := range all {
		count[status(c.current())]++
	}
	return reply(w, http.StatusOK, object{
		"Name": "paddock", "ServerVersion": engineVersion, "OperatingSystem": "Paddock " + s.Version,
		"OSType": "linux", "Architecture": machineNames[s.architecture()], "LoggingDriver": logDriver,
		"Containers": len(all), "ContainersRunning": count["running"], "ContainersPaused": count["paused"],
		"ContainersStopped": count["created"] + count["exited"], "Swarm": object{"LocalNodeState": "inactive"},
		"IndexServerAddress": "https://index.docker.io/v1/", "MemoryLimit": true, "CpuCfsQuota": true, "CpuCfsPeriod": true,
	})
}

// checkPlatform refuses any platform but that of the hosts.
func (s *Server) checkPlatform(platform string) error {
	arch := s.architecture()
	asked := strings.TrimPrefix(strings.ToLower(platform), "linux/")
	if arch == "arm64" {
		asked = strings.TrimSuffix(asked, "/v8")
	}
	if asked == "" || asked == "linux" || asked == arch || asked == machineNames[arch] {
		return nil
	}
	return refuse("the platform "+platform, "the hosts run "+s.platform+", and emulate no other")
}
