package config

import (
	"cmp"
	"regexp"
	"time"
)

// Values of [Controller.Lease].
const (
	LeaseAuto   = "auto"
	LeaseAlways = "always"
	LeaseNever  = "never"
)

// Controller configures the controller role, which runs Workspaces and agents in sandboxes.
type Controller struct {
	Lease            string        `yaml:"lease" env:"PADDOCK_CONTROLLER_LEASE" doc:"when to take the controller lease: always; never; or auto, which is after the first paddock agent add in paddock up, and always in paddock controller"`
	Name             string        `yaml:"name" env:"PADDOCK_CONTROLLER_NAME" doc:"id under which the lease is held; a restart under the same id takes over at once, so give a standby another; empty: the hostname and the listen address"`
	Listen           string        `yaml:"listen" env:"PADDOCK_CONTROLLER_LISTEN" doc:"listen address for /healthz and /metrics of a standalone controller; paddock up does not use it"`
	CloudAddr        string        `yaml:"cloud_addr" env:"PADDOCK_CONTROLLER_CLOUD_ADDR" doc:"host:port of the cloud role's control API; empty: derived from control.grpc_addr"`
	CertificateFile  string        `yaml:"certificate_file" env:"PADDOCK_CONTROLLER_CERTIFICATE_FILE" doc:"client certificate for the control API, read at each handshake; empty: the one in secrets/control in the data directory"`
	PrivateKeyFile   string        `yaml:"private_key_file" env:"PADDOCK_CONTROLLER_PRIVATE_KEY_FILE" doc:"private key of the client certificate"`
	CAFile           string        `yaml:"ca_file" env:"PADDOCK_CONTROLLER_CA_FILE" doc:"CA certificates used to verify the control API's certificate"`
	Template         string        `yaml:"template" env:"PADDOCK_CONTROLLER_TEMPLATE" doc:"alias or id of the template for a Workspace or run that names none; it must contain git"`
	CPUMillis        int           `yaml:"cpu_millis" env:"PADDOCK_CONTROLLER_CPU_MILLIS" doc:"CPU of a sandbox in thousandths of a core, unless the run or the template sets it"`
	MemoryMiB        int           `yaml:"memory_mib" env:"PADDOCK_CONTROLLER_MEMORY_MIB" doc:"memory of a sandbox in MiB, unless the run or the template sets it"`
	VolumeMiB        int           `yaml:"volume_mib" env:"PADDOCK_CONTROLLER_VOLUME_MIB" doc:"size in MiB of the volume that holds a Workspace's checkout; a run has no volume"`
	AllowedAddresses []string      `yaml:"allowed_addresses" env:"PADDOCK_CONTROLLER_ALLOWED_ADDRESSES" doc:"loopback or private destinations that users' repository, plugin, model and webhook URLs may reach, each an IP address, CIDR block, host or host:port; the master reads it for webhooks"`
	UpstreamCAFile   string        `yaml:"upstream_ca_file" env:"PADDOCK_CONTROLLER_UPSTREAM_CA_FILE" doc:"PEM file of CA certificates to trust, in addition to the system's, for Git, package, model and object store URLs"`
	ModelTimeout     time.Duration `yaml:"model_timeout" env:"PADDOCK_CONTROLLER_MODEL_TIMEOUT" doc:"longest time that a model may send nothing before its request fails"`
	ModelRetryTime   time.Duration `yaml:"model_retry_time" env:"PADDOCK_CONTROLLER_MODEL_RETRY_TIME" doc:"how long a model that is rate limited or failing is retried before its run fails"`
	SilenceTimeout   time.Duration `yaml:"silence_timeout" env:"PADDOCK_CONTROLLER_SILENCE_TIMEOUT" doc:"longest time that an agent may be silent in a turn, unless the run sets it; the run then fails and saves its work"`
	StartTimeout     time.Duration `yaml:"agent_start_timeout" env:"PADDOCK_CONTROLLER_AGENT_START_TIMEOUT" doc:"longest time that an agent may take to start, and again to open its session"`
	SetupTimeout     time.Duration `yaml:"setup_timeout" env:"PADDOCK_CONTROLLER_SETUP_TIMEOUT" doc:"longest time that the setup script of a run may take"`
	AutosaveInterval time.Duration `yaml:"autosave_interval" env:"PADDOCK_CONTROLLER_AUTOSAVE_INTERVAL" doc:"time between autosaves of a run's work, which is also saved after each turn; 0: only the end of a run saves it"`
	AttemptWait      time.Duration `yaml:"attempt_wait" env:"PADDOCK_CONTROLLER_ATTEMPT_WAIT" doc:"longest time that parallel attempts at one task wait for the setup and the checkpoint of the first; 0: they do not wait"`
	MaxCreates       int           `yaml:"max_creates" env:"PADDOCK_CONTROLLER_MAX_CREATES" doc:"maximum number of sandboxes that are being created at once; others wait their turn, so that a burst of runs does not time out together"`
	MaxOperations    int           `yaml:"max_operations" env:"PADDOCK_CONTROLLER_MAX_OPERATIONS" doc:"maximum number of Workspace operations in progress; agent sessions do not count"`
}

func defaultController() Controller {
	return Controller{
		Lease: LeaseAuto, Listen: "127.0.0.1:8092", Template: "base",
		CPUMillis: 1000, MemoryMiB: 2048, VolumeMiB: 4096, ModelTimeout: 5 * time.Minute, MaxCreates: 8, MaxOperations: 256,
		ModelRetryTime: 3 * time.Minute, SilenceTimeout: 30 * time.Minute, SetupTimeout: time.Hour,
		AutosaveInterval: 2 * time.Minute, AttemptWait: 3 * time.Minute, StartTimeout: 3 * time.Minute,
	}
}

// ControllerDialAddr returns the host:port at which the controller reaches the control listener.
func (c *Config) ControllerDialAddr() string {
	return cmp.Or(c.Controller.CloudAddr, c.Control.DialAddr())
}

var controllerNamePattern = regexp.MustCompile(`^[!-~]*$`)

func (c Controller) check(k *checker) {
	k.oneOf("controller.lease", c.Lease, LeaseAuto, LeaseAlways, LeaseNever)
	k.require(len(c.Name) <= 200 && controllerNamePattern.MatchString(c.Name), "controller.name", c.Name, "must be at most 200 printable ASCII characters without spaces")
	k.address("controller.listen", c.Listen)
	if c.CloudAddr != "" {
		k.address("controller.cloud_addr", c.CloudAddr)
	}
	if c.CertificateFile+c.PrivateKeyFile+c.CAFile != "" {
		file := func(key, path string) {
			if k.require(path != "", key, path, "the certificate, key and CA must be set together") {
				k.path(key, path)
			}
		}
		file("controller.certificate_file", c.CertificateFile)
		file("controller.private_key_file", c.PrivateKeyFile)
		file("controller.ca_file", c.CAFile)
	}
	k.require(c.Template != "", "controller.template", "unset", "must be a template's alias or id")
	k.between("controller.cpu_millis", c.CPUMillis, 10, 1_000_000)
	k.between("controller.memory_mib", c.MemoryMiB, 64, maxMiB)
	k.between("controller.volume_mib", c.VolumeMiB, 16, 1<<20)
	k.optionalPath("controller.upstream_ca_file", c.UpstreamCAFile)
	k.positive("controller.model_timeout", c.ModelTimeout)
	k.positive("controller.model_retry_time", c.ModelRetryTime)
	k.positive("controller.silence_timeout", c.SilenceTimeout)
	k.positive("controller.agent_start_timeout", c.StartTimeout)
	k.positive("controller.setup_timeout", c.SetupTimeout)
	k.require(c.AutosaveInterval >= 0, "controller.autosave_interval", formatDuration(c.AutosaveInterval), "must not be negative")
	k.require(c.AttemptWait >= 0 && c.AttemptWait <= time.Hour, "controller.attempt_wait", formatDuration(c.AttemptWait), "must be between 0 and 1h")
	k.between("controller.max_creates", c.MaxCreates, 1, 1000)
	k.between("controller.max_operations", c.MaxOperations, 1, 1000)
}
