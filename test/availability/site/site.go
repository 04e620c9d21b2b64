// Package site builds the cluster of docs/guides/cluster.md from the files and commands on that page,
// for tests and benchmarks. The process must be in a network namespace of its own, and has one site at a time.
package site

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/client/workspaces"
	"github.com/paddock-dev/paddock/internal/platform/mtls"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/network/networktest"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/mockmodel"
	"github.com/paddock-dev/paddock/test/scriptagent"
	"github.com/paddock-dev/paddock/test/service"
)

// The addresses at which users reach the balancer.
const (
	APIURL   = "https://" + balancerIP + ":8089"
	E2BURL   = "https://" + balancerIP + ":3000"
	PortsURL = "https://" + balancerIP
)

// ControlRoles are the roles of a control machine, in the order of an upgrade.
var ControlRoles = []string{"master", "templatecenter", "proxy", "e2b", "cloud", "controller"}

// readyAt has the port at which each role serves its readiness.
var readyAt = map[string]string{"master": "8089", "templatecenter": "8090", "proxy": "3002", "e2b": "3000", "cloud": "8091", "controller": "8092"}

// Site is a running cluster. Its commands and clients go through the balancer, as a user's do.
type Site struct {
	*cluster.Cluster
	Control, Hosts []*Machine
	// CertificateFile has the balancer's self-signed certificate.
	CertificateFile string
	// Direct reaches the roles without the balancer.
	Direct *tls.Config

	tb    testing.TB
	adapt *strings.Replacer
}

// Start follows the guide.
func Start(tb testing.TB) *Site {
	tb.Helper()
	dir := networktest.TempDir(tb, "host0", "host1")
	s := &Site{tb: tb, CertificateFile: dir + "/etc/traefik/tls.crt"}
	s.Cluster = cluster.Prepare(tb, cluster.Options{Dir: dir, Defaults: true})
	s.Env = append(os.Environ(), "PATH="+s.Bin+":"+os.Getenv("PATH"), "HOME="+dir, "XDG_CONFIG_HOME="+dir)
	s.addNetwork()
	s.startServices()
	for i := range 2 {
		s.Control = append(s.Control, s.addMachine(fmt.Sprint("control", i), fmt.Sprint("192.0.2.1", i+1)))
		s.Hosts = append(s.Hosts, s.addMachine(fmt.Sprint("host", i), fmt.Sprint("192.0.2.2", i+1)))
	}
	s.Shell(s.Script("paddock certs ca"))
	s.startBalancer()
	tb.Cleanup(s.stop)
	s.startControl()
	s.joinHosts()
	return s
}

func reachable(loopback string) string { return strings.ReplaceAll(loopback, "127.0.0.1", servicesIP) }

func (s *Site) startServices() {
	s.S3, s.Registry, s.ModelKey = service.S3(s.tb), reachable(service.Registry(s.tb)), "sk-test"
	s.Mock = mockmodel.New(s.ModelKey)
	model := httptest.NewServer(s.Mock)
	s.tb.Cleanup(model.Close)
	s.ModelURL = reachable(model.URL)
	s.adapt = strings.NewReplacer(
		"/etc/", s.Dir+"/etc/", "paddock.example.com", balancerIP,
		"mysql://paddock:PASSWORD@tcp(192.0.2.5:3306)/paddock", reachable(service.MariaDB(s.tb)), "192.0.2.5:6379", reachable(service.Redis(s.tb)),
		"192.0.2.5:9000", reachable(strings.TrimPrefix(s.S3.Endpoint, "http://")), "ACCESS_KEY", s.S3.AccessKey, "SECRET_KEY", s.S3.SecretKey)
}

func (s *Site) startBalancer() {
	s.file("/etc/traefik/paddock.yaml")
	s.run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=balancer", "-out", s.CertificateFile, "-keyout", s.adapt.Replace("/etc/traefik/tls.key"),
		"-addext", "subjectAltName=IP:"+balancerIP, "-addext", "basicConstraints=critical,CA:FALSE")
	program, err := service.Program("traefik")
	s.Check(err)
	traefik := exec.Command(program, "--configFile", s.file("/etc/traefik/traefik.yaml"))
	log, err := os.Create(filepath.Join(s.Dir, "traefik.log"))
	s.Check(err)
	traefik.Stdout, traefik.Stderr, traefik.SysProcAttr = log, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	s.Check(traefik.Start())
	s.tb.Cleanup(func() {
		s.Check(traefik.Process.Kill())
		_ = traefik.Wait() // it reports the signal
		s.Check(log.Close())
	})
}

func (s *Site) startControl() {
	secrets, err := os.ReadFile(s.adapt.Replace("/etc/paddock/paddock.env"))
	s.Check(err)
	env := append(strings.Fields(string(secrets)), "PADDOCK_CONFIG="+s.file("/etc/paddock/control.yaml"),
		"PADDOCK_INSECURE_REGISTRIES="+s.Registry, "PADDOCK_CONTROLLER_ALLOWED_ADDRESSES="+servicesIP,
		"PADDOCK_CONTROLLER_CPU_MILLIS=500", "PADDOCK_CONTROLLER_MEMORY_MIB=256", "PADDOCK_CONTROLLER_VOLUME_MIB=512")
	s.APIKey = strings.TrimPrefix(env[0], "PADDOCK_API_KEY=")
	s.Direct, err = client.TrustCA(s.adapt.Replace("/etc/paddock/ca/ca.crt"))
	s.Check(err)
	s.Direct.ServerName = mtls.ControlName
	_, roles, _ := strings.Cut(strings.TrimSpace(s.Script("--roles")), "--roles ")
	for _, m := range s.Control {
		// The machines share a hostname, which is otherwise the controller's name.
		m.env = slices.Concat(env, []string{"PADDOCK_DATA_DIR=" + filepath.Join(s.Dir, m.Name), "PADDOCK_CONTROLLER_NAME=" + m.Name})
		for role := range strings.SplitSeq(roles, ",") {
			m.Start(role)
		}
	}
	s.Setenv("PADDOCK_ADDRESS="+APIURL, "PADDOCK_API_KEY="+s.APIKey, "PADDOCK_CA_FILE="+s.CertificateFile)
	trust, err := client.TrustCA(s.CertificateFile)
	s.Check(err)
	s.Master = client.New(APIURL, s.APIKey, client.WithTLSConfig(trust))
	s.API = workspaces.New(APIURL, s.APIKey, "default", workspaces.WithTLSConfig(trust))
	s.Eventually("the balancer", func() bool {
		_, err := s.Master.ListHosts(s.tb.Context())
		return err == nil
	})
}

func (s *Site) joinHosts() {
	token := regexp.MustCompile(`pdj1\.\S+`).FindString(s.Shell(s.Script("paddock host token")))
	for _, m := range s.Hosts {
		config := s.file("/etc/paddock/host.yaml", "192.0.2.21", m.IP)
		s.Check(os.Rename(config, config+m.Name))
		m.env = []string{
			"PADDOCK_CONFIG=" + config + m.Name, "PADDOCK_DATA_DIR=" + filepath.Join(s.Dir, m.Name), "PADDOCK_NODE_ID=" + m.Name,
			"PADDOCK_API_KEY=", "PADDOCK_ADDRESS=", "PADDOCK_CA_FILE=", "PADDOCK_CPU_OVERCOMMIT=20",
		}
		join := s.Command("host", "join", APIURL, "--token", token)
		join.Env = append(join.Env, m.env...)
		s.Check(m.enter(join))
		if r := s.Exec(join); r.Code != 0 {
			s.tb.Fatalf("%s did not join: %s", m.Name, r.Stderr)
		}
		m.Start("cubelet")
	}
}

// stop removes the sandboxes, which a cubelet keeps by default, while the machines still exist.
func (s *Site) stop() {
	for _, m := range s.Hosts {
		if m.Process("cubelet") != nil {
			m.env = append(m.env, "PADDOCK_ON_STOP=kill")
			s.Stop(m.spawn("cubelet").Name)
		}
	}
	for _, m := range s.Control {
		for _, role := range ControlRoles {
			if p := m.Process(role); p != nil {
				p.Kill()
			}
		}
	}
}

// Shell runs commands as a user, and returns their output.
func (s *Site) Shell(script string) string {
	s.tb.Helper()
	cmd := exec.CommandContext(s.tb.Context(), "bash", "-ec", script)
	cmd.Env = s.Env
	r := s.Exec(cmd)
	if r.Code != 0 {
		s.tb.Fatalf("%s\nexit %d: %s%s", script, r.Code, r.Stdout, r.Stderr)
	}
	return r.Stdout
}

// AddAgent adds a small template with git, a scripted agent and a model, under the names of package cluster.
func (s *Site) AddAgent() {
	s.tb.Helper()
	s.AddTemplate(cluster.Template, reachable(service.GitImage(s.tb, strings.Replace(s.Registry, servicesIP, "127.0.0.1", 1))),
		"--cpu", "500m", "--memory", "256Mi", "--writable-layer-size", "64Mi")
	s.Must("agent", "add", cluster.Agent, "--dir", scriptagent.Build(s.tb), "--", "scriptagent")
	s.AddModel(cluster.Model, "openai", s.ModelURL, s.ModelKey)
}

// CreateSandbox creates a sandbox on a host, and returns its ID.
func (m *Machine) CreateSandbox() string {
	s := m.site
	s.tb.Helper()
	created, err := s.Master.CreateSandbox(s.tb.Context(), client.SandboxCreateRequest{
		TemplateID: cluster.Template, InsID: m.Name, Annotations: map[string]string{"com.cube.debug": "true"},
	})
	s.Check(err)
	return created.SandboxID
}

// Process returns the latest process of a role on the machine, or nil.
func (m *Machine) Process(role string) *cluster.Process { return m.site.Process(m.Name + "-" + role) }

func (m *Machine) spawn(role string) *cluster.Process {
	start := func(cmd *exec.Cmd) error { return cmp.Or(m.enter(cmd), cmd.Start()) }
	return m.site.SpawnWith(start, m.Name+"-"+role, role, m.env...)
}

// Start starts a role, and waits until it is ready.
func (m *Machine) Start(role string) {
	s := m.site
	s.tb.Helper()
	p := m.spawn(role)
	s.WaitStarted(p)
	s.Eventually(p.Name+" to be ready", func() bool {
		if role == "cubelet" {
			host, err := s.Master.GetHost(s.tb.Context(), m.Name)
			return err == nil && p.IsHealthy(host.Health, host.RegisteredAt)
		}
		status := m.Ready(role)
		return status == http.StatusOK
	})
}

// Restart stops a role as systemd does, and starts it again.
func (m *Machine) Restart(role string) {
	m.site.tb.Helper()
	m.site.Stop(m.Process(role).Name)
	m.Start(role)
}

// Ready returns the status of a control role's readiness route, or 0 if it does not answer.
func (m *Machine) Ready(role string) (status int) {
	curl := exec.CommandContext(m.site.tb.Context(), "curl", "--silent", "--max-time", "5", "--noproxy", "*", "--output", os.DevNull, "--write-out", "%{http_code}",
		"--cacert", m.site.adapt.Replace("/etc/paddock/ca/ca.crt"), "https://127.0.0.1:"+readyAt[role]+"/ready")
	m.site.Check(m.enter(curl))
	out, _ := curl.Output() // it prints 000 after a failure
	_, _ = fmt.Sscanf(string(out), "%d", &status)
	return status
}
