// Package config defines the settings of all roles and loads them from defaults, a strict YAML file and the
// environment.
//
// Load reports all errors at once and never prints a secret. Other packages must not read settings from the
// environment.
package config

import "time"

// Config is the whole file. Each role reads its own part and the common ones.
// docs/config.md is generated from the tags. A preferred tag gives a setting a
// second key and variable, which the reference shows in place of the original ones.
type Config struct {
	DataDir          string         `yaml:"data_dir" env:"PADDOCK_DATA_DIR" doc:"directory for all of this machine's persistent state"`
	TrustedBalancers []string       `yaml:"trusted_balancers" env:"PADDOCK_TRUSTED_BALANCERS" doc:"addresses or networks, such as 10.0.0.0/24, of load balancers whose forwarding headers are trusted: the proxy passes them to sandboxes, and the master records the client's address"`
	Log              Log            `yaml:"log"`
	Telemetry        Telemetry      `yaml:"telemetry"`
	Database         Database       `yaml:"database"`
	Redis            Redis          `yaml:"redis"`
	Auth             Auth           `yaml:"auth"`
	SSO              SSO            `yaml:"sso"`
	TLS              TLS            `yaml:"tls"`
	Outbound         Outbound       `yaml:"outbound"`
	ArtifactStore    ArtifactStore  `yaml:"artifact_store"`
	Master           Master         `yaml:"master"`
	CubeMaster       CubeMaster     `yaml:"cubemaster"`
	Console          Console        `yaml:"console"`
	TemplateCenter   TemplateCenter `yaml:"templatecenter"`
	Cubelet          Cubelet        `yaml:"cubelet"`
	Proxy            Proxy          `yaml:"proxy"`
	E2B              E2B            `yaml:"e2b"`
	Control          Control        `yaml:"control"`
	WorkspaceAPI     WorkspaceAPI   `yaml:"workspace_api"`
	Objects          Objects        `yaml:"objects"`
	Controller       Controller     `yaml:"controller"`
}

// Log configures logging.
type Log struct {
	Level  string `yaml:"level" env:"PADDOCK_LOG_LEVEL" doc:"debug, info, warn or error"`
	Format string `yaml:"format" env:"PADDOCK_LOG_FORMAT" doc:"text or json"`
}

// Telemetry configures trace export, which is off by default.
type Telemetry struct {
	OTLPEndpoint string  `yaml:"otlp_endpoint" env:"PADDOCK_OTLP_ENDPOINT" doc:"URL of an OTLP/HTTP collector, with /v1/traces as the default path; empty: traces are exported only if OTEL_EXPORTER_OTLP_ENDPOINT or OTEL_EXPORTER_OTLP_TRACES_ENDPOINT is set"`
	SampleRatio  float64 `yaml:"sample_ratio" env:"PADDOCK_TRACE_SAMPLE_RATIO" doc:"fraction of traces to sample, 0 to 1"`
}

// Database configures the shared database.
type Database struct {
	DSN         Secret `yaml:"dsn" env:"PADDOCK_DATABASE_DSN" doc:"empty: SQLite in the data directory; sqlite:/path/file.db; or mysql://user:password@tcp(host:3306)/name"`
	AutoMigrate bool   `yaml:"auto_migrate" env:"CUBE_AUTO_MIGRATION" doc:"apply schema migrations at startup"`

	Password       Secret `yaml:"password" env:"PADDOCK_DATABASE_PASSWORD" doc:"MySQL password, which replaces the one in database.dsn"`
	CAFile         string `yaml:"ca_file" env:"PADDOCK_DATABASE_CA_FILE" doc:"PEM file of the CAs that verify the MySQL server; setting it requires TLS"`
	MaxConnections int    `yaml:"max_connections" env:"PADDOCK_DATABASE_MAX_CONNECTIONS" doc:"maximum number of MySQL connections of one process, at least 16"`
}

// Redis configures the optional Redis server. It holds only data that can be lost, such as live progress
// and routes.
type Redis struct {
	Addr     string `yaml:"addr" env:"PADDOCK_REDIS_ADDR" doc:"host:port of Redis, which shares build progress, routes and signals between processes; empty: Redis is not used, unless redis.url is set"`
	Password Secret `yaml:"password" env:"PADDOCK_REDIS_PASSWORD" doc:"Redis password, which replaces the one in redis.url"`

	URL              Secret `yaml:"url" env:"PADDOCK_REDIS_URL" doc:"in place of redis.addr: redis://[user:password@]host[:port][/db], or redis+sentinel://[user:password@]host[:port],.../master[/db]; rediss in place of redis selects TLS"`
	CAFile           string `yaml:"ca_file" env:"PADDOCK_REDIS_CA_FILE" doc:"PEM file of the CAs that verify Redis and its Sentinels; empty: the system's CAs"`
	SentinelPassword Secret `yaml:"sentinel_password" env:"PADDOCK_REDIS_SENTINEL_PASSWORD" doc:"password of the Sentinels themselves"`
}

// Auth holds the secrets that authenticate users, roles and hosts. `paddock up` generates those that are
// unset.
type Auth struct {
	APIKey        Secret `yaml:"api_key" env:"PADDOCK_API_KEY" doc:"key for the public APIs: e2b_ followed by at least 16 lowercase hex digits (generated keys have 40)"`
	CallbackToken Secret `yaml:"callback_token" env:"CUBE_TEMPLATE_CALLBACK_TOKEN" doc:"secret shared by the master and the template center"`
	HostToken     Secret `yaml:"host_token" env:"PADDOCK_HOST_TOKEN" doc:"secret shared by the master and the cubelets"`
	InsecureOpen  bool   `yaml:"insecure_open" env:"PADDOCK_INSECURE_OPEN" doc:"accept requests without a key or token; for development only"`
	OpenGuests    string `yaml:"open_guests" env:"PADDOCK_OPEN_GUESTS" doc:"true: a sandbox's guest API needs no token unless it was created with secure: true, so the sandbox id alone gives root access; false: it needs a token unless it was created with secure: false; auto is false"`

	AlternateCallbackToken Secret `yaml:"alternate_callback_token" env:"PADDOCK_ALTERNATE_CALLBACK_TOKEN" doc:"accepted like callback_token but never sent; set it only during a rotation"`
	AlternateHostToken     Secret `yaml:"alternate_host_token" env:"PADDOCK_ALTERNATE_HOST_TOKEN" doc:"accepted like host_token but never sent; set it only during a rotation"`
}

// ArtifactStore configures the storage of artifact data.
type ArtifactStore struct {
	Backend string `yaml:"backend" env:"CUBE_ARTIFACT_STORE_BACKEND" doc:"dir (also accepted as fs) or s3"`
	Dir     string `yaml:"dir" env:"CUBE_TEMPLATE_CENTER_ARTIFACT_STORE_DIR" doc:"directory for built artifacts; empty: artifacts/ in the data directory"`
	Layout  string `yaml:"layout" env:"PADDOCK_ARTIFACT_LAYOUT" doc:"how new images are stored; chunks: data that images share is stored once; whole: one object for each image, to which S3 downloads can be redirected; auto: whole on S3 with presign, otherwise chunks"`
	S3      S3     `yaml:"s3"`

	StateDir string `yaml:"state_dir" env:"PADDOCK_STATE_DIR" doc:"directory for the durable copies of sandboxes, snapshots and volumes, unless the backend is s3; all masters must share it; empty: saved-state/ in the data directory"`
}

// S3 configures an S3-compatible bucket.
type S3 struct {
	Endpoint   string        `yaml:"endpoint" env:"CUBE_S3_ENDPOINT" doc:"host:port or URL of the object store"`
	Bucket     string        `yaml:"bucket" env:"CUBE_S3_BUCKET" doc:"bucket for artifacts"`
	AccessKey  Secret        `yaml:"access_key" env:"CUBE_S3_ACCESS_KEY" doc:"access key; empty: credentials come from the AWS_* variables, a web identity, the shared credentials file, the container or, with instance_role, the instance"`
	SecretKey  Secret        `yaml:"secret_key" env:"CUBE_S3_SECRET_KEY" doc:"secret key"`
	Region     string        `yaml:"region" env:"CUBE_S3_REGION" doc:"region; empty: that of an AWS endpoint, and us-east-1 for other stores"`
	PathStyle  bool          `yaml:"use_path_style" env:"CUBE_S3_USE_PATH_STYLE" doc:"true: the bucket is in the path; false: it is in the host name (virtual-host style), unless the endpoint is an IP address"`
	UseSSL     bool          `yaml:"use_ssl" env:"CUBE_S3_USE_SSL" doc:"use TLS for an endpoint without a scheme; always on for AWS host names"`
	Presign    bool          `yaml:"presign" env:"CUBE_S3_PRESIGN" doc:"let hosts download artifacts and transfer saved state with presigned URLs; false: the template center and the master relay the data"`
	PresignFor time.Duration `yaml:"presign_for" env:"CUBE_S3_PRESIGN_FOR" doc:"lifetime of a presigned URL, at most 168h; URLs are signed per request and never stored"`
	Prefix     string        `yaml:"artifact_prefix" env:"CUBE_S3_ARTIFACT_PREFIX" doc:"prefix of every object key"`

	SessionToken Secret `yaml:"session_token" env:"CUBE_S3_SESSION_TOKEN" doc:"session token, if access_key and secret_key are temporary"`
	InstanceRole bool   `yaml:"instance_role" env:"CUBE_S3_INSTANCE_ROLE" doc:"query the EC2 instance metadata service for credentials if no other source has any"`
}

// Master configures the control plane.
type Master struct {
	Listen             string        `yaml:"listen" env:"PADDOCK_MASTER_LISTEN" doc:"listen address of the master's HTTP API"`
	Addr               string        `yaml:"addr" env:"CUBE_MASTER_ADDR" doc:"URL at which the other roles reach the master; empty: derived from master.listen"`
	TemplateCenterAddr string        `yaml:"template_center_addr" env:"CUBE_TEMPLATE_CENTER_ADDR" doc:"URL of the template center; empty: derived from templatecenter.listen"`
	DownloadBaseURL    string        `yaml:"download_base_url" env:"PADDOCK_DOWNLOAD_BASE_URL" doc:"URL from which hosts download artifacts; empty: master.addr, which proxies to the template center, or the template center itself if the master listens on loopback or all interfaces and neither role's URL is set"`
	HostStaleAfter     time.Duration `yaml:"host_stale_after" env:"PADDOCK_HOST_STALE_AFTER" doc:"time without a heartbeat after which a host is no longer scheduled on"`
	CreateTimeout      time.Duration `yaml:"create_timeout" env:"PADDOCK_CREATE_TIMEOUT" doc:"timeout for creating a sandbox"`
	TransitionTimeout  time.Duration `yaml:"life_timeout" env:"PADDOCK_LIFE_TIMEOUT" preferred:"transition_timeout,PADDOCK_TRANSITION_TIMEOUT" doc:"timeout for a pause, resume, rollback or snapshot; after it, the host continues the operation and the master polls for the result"`
	DistributeTimeout  time.Duration `yaml:"distribute_timeout" env:"PADDOCK_DISTRIBUTE_TIMEOUT" doc:"timeout for distributing one artifact to one host"`
	DistributeWorkers  int           `yaml:"distribute_workers" env:"PADDOCK_DISTRIBUTE_WORKERS" doc:"number of hosts that receive an artifact concurrently"`
	FetchTimeout       time.Duration `yaml:"fetch_timeout" env:"PADDOCK_FETCH_TIMEOUT" doc:"how long a create waits for its host to fetch an on-demand template, in addition to create_timeout"`
	E2BWait            string        `yaml:"e2b_wait" env:"PADDOCK_E2B_WAIT" doc:"whether a create through the E2B API waits up to 40 s for capacity or quota: on, off, or auto, which is on"`
	DurableState       string        `yaml:"durable_state" env:"PADDOCK_DURABLE_STATE" doc:"whether paused sandboxes, snapshots, autosaves and free volumes are copied to the object store in the background: on, off, or auto, which is on with two or more hosts"`
	PausedDisk         string        `yaml:"paused_disk" env:"PADDOCK_PAUSED_DISK" doc:"what a paused sandbox reserves on its host: saved, which is its saved state and lets a full host evict it to the object store; full, which is its whole disk; or auto, which is saved"`
	DurableTimeout     time.Duration `yaml:"durable_timeout" env:"PADDOCK_DURABLE_TIMEOUT" doc:"time limit of one upload of saved state, or of its move to another host"`
	DurableRetention   time.Duration `yaml:"durable_retention" env:"PADDOCK_DURABLE_RETENTION" doc:"how long a durable copy is kept after a newer one has replaced it, so that a backup of the database can still use it"`
	SweepInterval      time.Duration `yaml:"sweep_interval" env:"PADDOCK_SWEEP_INTERVAL" doc:"interval between sweeps for stuck jobs and sandboxes"`
	HealRebuild        bool          `yaml:"heal_rebuild" env:"PADDOCK_HEAL_REBUILD" doc:"automatically rebuild an artifact that is missing from the artifact store, if its image needs no credentials"`
	BuiltStaleAfter    time.Duration `yaml:"built_stale_after" env:"CUBE_MASTER_BUILT_STALE_AFTER" doc:"time after which a built job whose distribution has stalled is resumed"`
	ArtifactGCAfter    time.Duration `yaml:"artifact_gc_after" env:"PADDOCK_ARTIFACT_GC_AFTER" doc:"time after which an unreferenced artifact is garbage collected from the hosts and the store"`
	SchedulerConfig    string        `yaml:"scheduler_config" env:"PADDOCK_SCHEDULER_CONFIG" doc:"path of the scheduler's rules file (see guides/scheduling.md), which is reloaded when it changes; empty: the default rules"`
	DomainFilter       string        `yaml:"domain_filter" env:"PADDOCK_DOMAIN_FILTER" doc:"how new network policies enforce domains: names (by Host and SNI, on ports 80 and 443), addresses (resolved addresses, on all ports), or auto, which is names"`
	AuditRetention     time.Duration `yaml:"audit_kept" env:"PADDOCK_AUDIT_KEPT" preferred:"audit_retention,PADDOCK_AUDIT_RETENTION" doc:"retention period of audit log entries"`

	SupersededRetention time.Duration `yaml:"superseded_retention" env:"PADDOCK_SUPERSEDED_RETENTION" doc:"time after which a template that lost its last alias or tag to another template is deleted, unless it is shared or in use; 0: never"`

	KubernetesNamespace   string `yaml:"kubernetes_namespace" env:"PADDOCK_KUBERNETES_NAMESPACE" doc:"namespace of the pods that protect and request nodes (see guides/autoscaling.md); the chart sets it; empty: the master does not call Kubernetes"`
	KubernetesCredentials string `yaml:"kubernetes_credentials" env:"PADDOCK_KUBERNETES_CREDENTIALS" doc:"directory with the token and ca.crt of the master's service account; the chart sets it"`
}

// TemplateCenter configures the build service.
type TemplateCenter struct {
	Listen              string        `yaml:"listen" env:"CUBE_TEMPLATE_CENTER_LISTEN" doc:"listen address of the template center's HTTP API"`
	WorkDir             string        `yaml:"work_dir" env:"CUBE_TEMPLATE_CENTER_ARTIFACT_WORK_DIR" doc:"scratch directory for builds; empty: work/ in the data directory"`
	MaxConcurrentBuilds int           `yaml:"max_concurrent_builds" env:"CUBE_TEMPLATE_CENTER_MAX_CONCURRENT_BUILDS" doc:"maximum number of concurrent builds; further jobs are queued"`
	InsecureRegistries  []string      `yaml:"insecure_registries" env:"PADDOCK_INSECURE_REGISTRIES" doc:"host:port of registries that may be reached over plain HTTP"`
	TenantRegistries    []string      `yaml:"tenant_registries" env:"PADDOCK_TENANT_REGISTRIES" doc:"host:port of registries at private or loopback addresses from which tenants other than the operator may build"`
	CacheDir            string        `yaml:"cache_dir" env:"PADDOCK_LAYER_CACHE_DIR" doc:"cache of downloaded image layers; empty: layers/ in the data directory"`
	CacheQuotaMiB       int           `yaml:"cache_quota_mib" env:"PADDOCK_LAYER_CACHE_QUOTA_MIB" doc:"size limit of the layer cache in MiB; layers in use by running builds may exceed it"`
	EgressCA            string        `yaml:"egress_ca" env:"PADDOCK_EGRESS_CA" doc:"PEM file of CA certificates to add to every template's trust stores; empty: none"`
	ImageLimits         ImageLimits   `yaml:"image_limits"`
	ImagePolicy         ImagePolicy   `yaml:"image_policy"`
	GuestBinary         string        `yaml:"guest_binary" env:"PADDOCK_GUEST_BINARY" doc:"guest agent that the template center installs in templates, and that a cubelet gives to its sandboxes; empty: paddock-guest next to the paddock binary"`
	MaxEnvdMiB          int           `yaml:"max_envd_mib" env:"PADDOCK_MAX_ENVD_MIB" doc:"maximum size of a job's custom envd in MiB; set the same value on the master and the template center"`
	BuildTimeout        time.Duration `yaml:"build_timeout" env:"PADDOCK_BUILD_TIMEOUT" doc:"timeout for one build"`
	PendingStaleAfter   time.Duration `yaml:"pending_stale_after" env:"CUBE_TEMPLATE_CENTER_RECONCILE_PENDING_STALE_AFTER" doc:"time after which a job that no builder has started fails"`
	PullingStaleAfter   time.Duration `yaml:"pulling_stale_after" env:"CUBE_TEMPLATE_CENTER_RECONCILE_PULLING_STALE_AFTER" doc:"time without a progress report after which a job that is pulling its image fails; a job whose builder holds a lease fails or restarts as soon as the lease is lost"`
	RunningStaleAfter   time.Duration `yaml:"running_stale_after" env:"CUBE_TEMPLATE_CENTER_RECONCILE_RUNNING_STALE_AFTER" doc:"time without a progress report after which a running job fails"`
	ReconcileInterval   time.Duration `yaml:"reconcile_interval" env:"CUBE_TEMPLATE_CENTER_RECONCILE_INTERVAL" doc:"interval between sweeps for stalled jobs"`

	MaxUploadMiB   int           `yaml:"max_upload_mib" env:"PADDOCK_TEMPLATE_MAX_UPLOAD_MIB" doc:"maximum size in MiB of one uploaded build context or image layer"`
	UploadQuotaMiB int           `yaml:"upload_quota_mib" env:"PADDOCK_TEMPLATE_UPLOAD_QUOTA_MIB" doc:"space in MiB that each tenant's uploads and cached build steps may take in the artifact store"`
	UploadTTL      time.Duration `yaml:"upload_ttl" env:"PADDOCK_TEMPLATE_UPLOAD_TTL" doc:"time after its last use at which an upload or a cached build step is removed"`

	RegistryMirrors      []string `yaml:"registry_mirrors" env:"PADDOCK_REGISTRY_MIRRORS" doc:"mirrors to try, in order, before a registry itself, each as REGISTRY=MIRROR[/PREFIX], such as docker.io=mirror.example.com"`
	RegistryCertsDir     string   `yaml:"registry_certs_dir" env:"PADDOCK_REGISTRY_CERTS_DIR" doc:"directory with a subdirectory HOST[:PORT] for each registry that needs CAs (*.crt) or a client certificate (*.cert and *.key)"`
	PrivateRegistryHosts []string `yaml:"private_registry_hosts" env:"PADDOCK_PRIVATE_REGISTRY_HOSTS" doc:"host:port of token and blob servers at private addresses to which a registry may refer, over TLS only"`
}

// ImageLimits bounds the size and contents of an image. The defaults admit common images.
type ImageLimits struct {
	Entries       int  `yaml:"entries" env:"PADDOCK_IMAGE_ENTRIES" doc:"maximum number of entries in all layers, including implicit parent directories"`
	FileMiB       int  `yaml:"file_mib" env:"PADDOCK_IMAGE_FILE_MIB" doc:"maximum total size of the files in all layers, in MiB"`
	CompressedMiB int  `yaml:"compressed_mib" env:"PADDOCK_IMAGE_COMPRESSED_MIB" doc:"maximum total compressed size of all layers, in MiB"`
	Ratio         int  `yaml:"ratio" env:"PADDOCK_IMAGE_RATIO" doc:"maximum decompression ratio of a layer that has grown beyond growth_mib"`
	WindowMiB     int  `yaml:"window_mib" env:"PADDOCK_IMAGE_WINDOW_MIB" doc:"maximum zstd window size of a layer, in MiB"`
	Layers        int  `yaml:"layers" env:"PADDOCK_IMAGE_LAYERS" doc:"maximum number of layers in an image"`
	ManifestKiB   int  `yaml:"manifest_kib" env:"PADDOCK_IMAGE_MANIFEST_KIB" doc:"maximum size of a manifest or index, in KiB"`
	ConfigKiB     int  `yaml:"config_kib" env:"PADDOCK_IMAGE_CONFIG_KIB" doc:"maximum size of an image config, in KiB"`
	Depth         int  `yaml:"depth" env:"PADDOCK_IMAGE_DEPTH" doc:"maximum number of components in a path"`
	PathBytes     int  `yaml:"path_bytes" env:"PADDOCK_IMAGE_PATH_BYTES" doc:"maximum length of a path, in bytes"`
	GrowthMiB     int  `yaml:"growth_mib" env:"PADDOCK_IMAGE_GROWTH_MIB" doc:"decompressed size of a layer, in MiB, above which the ratio limit applies"`
	ConfigItems   int  `yaml:"config_items" env:"PADDOCK_IMAGE_CONFIG_ITEMS" doc:"maximum number of items in each list of an image config: environment, command, ports, labels"`
	ConfigListKiB int  `yaml:"config_list_kib" env:"PADDOCK_IMAGE_CONFIG_LIST_KIB" doc:"maximum size of each list in an image config, in KiB"`
	Xattrs        int  `yaml:"xattrs" env:"PADDOCK_IMAGE_XATTRS" doc:"maximum number of extended attributes per entry"`
	XattrKiB      int  `yaml:"xattr_kib" env:"PADDOCK_IMAGE_XATTR_KIB" doc:"maximum total size of an entry's extended attributes, in KiB"`
	HeaderKiB     int  `yaml:"header_kib" env:"PADDOCK_IMAGE_HEADER_KIB" doc:"maximum size of an entry's extended tar headers, in KiB"`
	AbsoluteNames bool `yaml:"absolute_names" env:"PADDOCK_IMAGE_ABSOLUTE_NAMES" doc:"true: strip the leading slash that some builders put on entry names; false: reject such entries"`
}

// ImagePolicy selects how a build handles special entries: allow, strip (omit them from the template) or
// refuse.
type ImagePolicy struct {
	Devices      string `yaml:"devices" env:"PADDOCK_IMAGE_DEVICES" doc:"character and block devices: allow, strip or refuse; device 0:0 is an overlayfs whiteout and is never included"`
	FIFOs        string `yaml:"fifos" env:"PADDOCK_IMAGE_FIFOS" doc:"named pipes: allow, strip or refuse"`
	Setuid       string `yaml:"setuid" env:"PADDOCK_IMAGE_SETUID" doc:"setuid and setgid bits on files: allow, strip or refuse"`
	Capabilities string `yaml:"capabilities" env:"PADDOCK_IMAGE_CAPABILITIES" doc:"file capabilities: allow, strip or refuse"`
}

// MicroVM configures the microvm runtime driver.
type MicroVM struct {
	Accel     string `yaml:"accel" env:"PADDOCK_MICROVM_ACCEL" doc:"kvm, or tcg for emulation, which is slow and not a security boundary"`
	QEMU      string `yaml:"qemu" env:"PADDOCK_MICROVM_QEMU" doc:"path, or name in PATH, of QEMU for x86-64; it must be executable by every user. With the default value, qemu/qemu-system-x86_64 next to the paddock binary is used if it exists"`
	KernelDir string `yaml:"kernel_dir" env:"PADDOCK_MICROVM_KERNEL_DIR" doc:"directory with the guest kernel's vmlinuz and modules/; empty: microvm next to the paddock binary"`
	Init      string `yaml:"init" env:"PADDOCK_MICROVM_INIT" doc:"path of the microVM init program; empty: paddock-vminit next to the paddock binary"`

	BootedTemplates int `yaml:"booted_templates" env:"PADDOCK_MICROVM_BOOTED_TEMPLATES" doc:"number of booted templates that the host keeps for creates to restore, one for each template and size; 0: boot every sandbox"`
}

// Warm configures a host's pools of pre-started sandboxes.
type Warm struct {
	MaxPerTemplate int `yaml:"max_per_template" env:"PADDOCK_WARM_MAX_PER_TEMPLATE" doc:"maximum number of warm sandboxes per template; a pool starts with the template's first create and grows with the create rate; 0: disable warm pools and standby runtimes"`
	MinPerTemplate int `yaml:"min_per_template" env:"PADDOCK_WARM_MIN_PER_TEMPLATE" doc:"minimum number of warm sandboxes for a template that had a create in the last hour"`
	MaxTotal       int `yaml:"max_total" env:"PADDOCK_WARM_MAX_TOTAL" doc:"maximum number of warm sandboxes across all templates; standby runtimes for forks and wake-ups use the places that remain"`
	MemoryMiB      int `yaml:"memory_mib" env:"PADDOCK_WARM_MEMORY_MIB" doc:"memory limit for all warm sandboxes together, in MiB; they are evicted when a create needs the memory"`

	Templates           []string `yaml:"templates" env:"PADDOCK_WARM_TEMPLATES" doc:"minimum pool sizes by template alias or id, such as python=8; these apply regardless of demand and may exceed max_per_template"`
	AutoCheckpoints     bool     `yaml:"auto_checkpoints" env:"PADDOCK_AUTO_CHECKPOINTS" doc:"use startup checkpoints for runs, and for templates that declare support for them, such as the code interpreter"`
	CheckpointTemplates []string `yaml:"checkpoint_templates" env:"PADDOCK_CHECKPOINT_TEMPLATES" doc:"aliases or ids of slow-starting templates whose sandboxes may be restored from a checkpoint; those sandboxes share the program's random state (see guides/speed.md)"`
}

// Proxy configures the proxy that routes requests to sandbox ports.
type Proxy struct {
	Listen        string        `yaml:"listen" env:"PADDOCK_PROXY_LISTEN" doc:"listen address of the proxy"`
	Domain        string        `yaml:"domain" env:"PADDOCK_PROXY_DOMAIN" doc:"domain under which sandboxes are served, as PORT-SANDBOX.domain; browsers resolve subdomains of localhost without DNS"`
	TLSCert       string        `yaml:"tls_cert" env:"PADDOCK_PROXY_TLS_CERT" doc:"file with the proxy's TLS certificate chain, which must be valid for *.domain; empty: no TLS"`
	TLSKey        string        `yaml:"tls_key" env:"PADDOCK_PROXY_TLS_KEY" doc:"file with the certificate's private key; both files are reloaded when they change"`
	WakeTimeout   time.Duration `yaml:"wake_timeout" env:"PADDOCK_PROXY_WAKE_TIMEOUT" doc:"maximum time a request waits for a paused sandbox to resume automatically"`
	MaxRequests   int           `yaml:"max_requests" env:"PADDOCK_PROXY_MAX_REQUESTS" doc:"maximum number of concurrent requests"`
	MaxPerSandbox int           `yaml:"max_per_sandbox" env:"PADDOCK_PROXY_MAX_PER_SANDBOX" doc:"maximum number of concurrent requests per sandbox"`
	MetricsListen string        `yaml:"metrics_listen" env:"PADDOCK_PROXY_METRICS_LISTEN" doc:"listen address for /metrics and /notify/health of a standalone proxy; empty: no such listener"`
}

// Cubelet configures the host agent.
type Cubelet struct {
	Listen            string        `yaml:"listen" env:"PADDOCK_CUBELET_LISTEN" doc:"listen address of the cubelet's gRPC API"`
	MetricsListen     string        `yaml:"metrics_listen" env:"PADDOCK_CUBELET_METRICS_LISTEN" doc:"listen address for /metrics and /notify/health of a standalone cubelet; the master serves them when both share a process"`
	NodeID            string        `yaml:"node_id" env:"PADDOCK_NODE_ID" doc:"id of this host; empty: its hostname, or the id that paddock restore saved; see also cubelet.node_name"`
	HostIP            string        `yaml:"host_ip" env:"PADDOCK_HOST_IP" doc:"address at which the master reaches this host"`
	InstanceType      string        `yaml:"instance_type" env:"PADDOCK_INSTANCE_TYPE" doc:"instance type of the sandboxes that this host runs"`
	Labels            []string      `yaml:"labels" env:"PADDOCK_HOST_LABELS" doc:"host labels as key=value, for sandbox selectors; labels that an operator sets on the master override them"`
	Zone              string        `yaml:"zone" env:"PADDOCK_ZONE" doc:"zone of this host, for selectors and topology spread"`
	ClusterLabel      string        `yaml:"cluster_label" env:"PADDOCK_CLUSTER_LABEL" doc:"host group that this host belongs to, for affinity"`
	Drivers           []string      `yaml:"drivers" env:"PADDOCK_DRIVERS" doc:"runtime drivers that this host offers; oci shares the host's kernel, so list it only if every caller is trusted"`
	DefaultDriver     string        `yaml:"default_driver" env:"PADDOCK_DEFAULT_DRIVER" doc:"driver to use when neither the request nor the template specifies one; must be listed in drivers"`
	Runc              string        `yaml:"runc" env:"PADDOCK_RUNC" doc:"path, or name in PATH, of the oci driver's runtime"`
	Runsc             string        `yaml:"runsc" env:"PADDOCK_RUNSC" doc:"path of the gVisor runtime; empty: runsc next to the paddock binary"`
	RunscPlatform     string        `yaml:"runsc_platform" env:"PADDOCK_RUNSC_PLATFORM" doc:"how gVisor intercepts system calls: systrap works everywhere; kvm needs /dev/kvm and is meant for bare metal"`
	GPUSpec           string        `yaml:"gpu_spec" env:"PADDOCK_GPU_SPEC" doc:"path of the CDI specification of this host's NVIDIA cards; empty: nvidia.yaml or nvidia.json in /var/run/cdi or /etc/cdi, if there is one; none: offer no cards"`
	PinSmallSandboxes bool          `yaml:"pin_small_sandboxes" env:"PADDOCK_PIN_SMALL_SANDBOXES" doc:"keep each systrap sandbox on one core if it has at most one CPU, or while it does one thing at a time, which makes its system calls faster"`
	ShareMemory       bool          `yaml:"share_memory" env:"PADDOCK_SHARE_MEMORY" doc:"let the gVisor sandboxes of one tenant that start from the same snapshot or startup checkpoint share its memory and files until they write them; false: each gets a full copy"`
	CgroupParent      string        `yaml:"cgroup_parent" env:"PADDOCK_CGROUP_PARENT" doc:"cgroup that holds the sandboxes' cgroups and whose limits bound the host's capacity, such as /system.slice/paddock-sandboxes.service; empty: the root, with the limits of the cubelet's own cgroup"`
	CapacityCPUMilli  int           `yaml:"capacity_cpu_milli" env:"PADDOCK_CAPACITY_CPU_MILLI" doc:"upper bound on the CPU that this host offers, before overcommit, in thousandths of a core; 0: none"`
	CapacityMemoryMiB int           `yaml:"capacity_memory_mib" env:"PADDOCK_CAPACITY_MEMORY_MIB" doc:"upper bound on the memory that this host offers, before overcommit; 0: none"`
	TemplateCacheMiB  int           `yaml:"template_cache_mib" env:"PADDOCK_TEMPLATE_CACHE_MIB" doc:"size limit of the on-demand templates on this host, in MiB; 0: half of the file system; unused templates are also evicted when the disk runs low"`
	AutosaveInterval  time.Duration `yaml:"autosave_interval" env:"PADDOCK_AUTOSAVE_INTERVAL" doc:"interval at which the changed files and volumes of a running sandbox are copied to the object store, if master.durable_state is in effect; each copy freezes the sandbox while they are read; 0: never"`
	Subnet            string        `yaml:"subnet" env:"PADDOCK_SANDBOX_SUBNET" doc:"IPv4 subnet for sandboxes, /16 to /24; it must not overlap the host's networks"`
	NetworkPool       int           `yaml:"network_pool" env:"PADDOCK_NETWORK_POOL" doc:"number of network namespaces to create in advance, each using one address of the subnet; 0: create them on demand"`
	ResolvConf        string        `yaml:"resolv_conf" env:"PADDOCK_RESOLV_CONF" doc:"file that lists the name servers for sandboxes that name none"`
	EgressUpstream    Secret        `yaml:"egress_upstream_proxy" env:"PADDOCK_EGRESS_UPSTREAM_PROXY" doc:"http:// or https:// URL, with an optional user and password, of a proxy through which the egress proxy connects, except to the names in NO_PROXY; empty: outbound.proxy, or else it connects directly"`
	EgressCAFile      string        `yaml:"egress_ca_file" env:"PADDOCK_EGRESS_CA_FILE" doc:"PEM file with certificate authorities that the egress proxy trusts in addition to the host's, for servers that get injected headers"`
	CPUOvercommit     float64       `yaml:"cpu_overcommit" env:"PADDOCK_CPU_OVERCOMMIT" doc:"ratio of allocatable to physical CPU"`
	MemOvercommit     float64       `yaml:"mem_overcommit" env:"PADDOCK_MEM_OVERCOMMIT" doc:"ratio of allocatable to physical memory"`
	CreateConcurrency int           `yaml:"create_concurrency" env:"PADDOCK_CREATE_CONCURRENCY" doc:"maximum number of concurrent creates on this host; further creates are rejected and rescheduled; 0: no limit"`
	MaxSandboxes      int           `yaml:"max_sandboxes" env:"PADDOCK_MAX_SANDBOXES" doc:"maximum number of sandboxes on this host"`
	HeartbeatInterval time.Duration `yaml:"heartbeat_interval" env:"PADDOCK_HEARTBEAT_INTERVAL" doc:"interval between heartbeats to the master"`
	StartTimeout      time.Duration `yaml:"start_timeout" env:"PADDOCK_START_TIMEOUT" doc:"timeout for a sandbox to start and its guest agent to respond"`
	AllowedRedirects  []string      `yaml:"redirect_to" env:"PADDOCK_REDIRECT_TO" preferred:"allowed_redirects,PADDOCK_ALLOWED_REDIRECTS" doc:"host:port of object stores on private addresses to which artifact downloads may be redirected and with which saved state may be transferred; artifact_store.s3.endpoint is always allowed"`
	MicroVM           MicroVM       `yaml:"microvm"`
	Warm              Warm          `yaml:"warm"`
	// For nodes that a provider manages.
	NodeName           string `yaml:"node_name" env:"PADDOCK_NODE_NAME" doc:"name of this machine's Kubernetes node, which replaces the hostname as the default of cubelet.node_id; a new machine adds a suffix if an earlier one had that id"`
	MinFreeDiskPercent int    `yaml:"min_free_disk_percent" env:"PADDOCK_MIN_FREE_DISK_PERCENT" doc:"share of the data directory's file system that sandboxes, saved state, volumes and templates leave free, from 0 to 90; on Kubernetes, it must exceed the kubelet's eviction threshold"`
	// Additional privileges that sandboxes may request from this host.
	CapabilitiesAllowed []string `yaml:"capabilities_allowed" env:"PADDOCK_CAPABILITIES_ALLOWED" doc:"capabilities that sandboxes may request in addition to the container defaults, such as CAP_NET_ADMIN"`
	RunscCapabilities   []string `yaml:"runsc_capabilities_allowed" env:"PADDOCK_RUNSC_CAPABILITIES_ALLOWED" doc:"like capabilities_allowed, but only under the runsc driver, where they apply inside gVisor and not to the host; Docker needs CAP_NET_ADMIN, CAP_NET_RAW and CAP_SYS_ADMIN"`
	MicroVMCapabilities []string `yaml:"microvm_capabilities_allowed" env:"PADDOCK_MICROVM_CAPABILITIES_ALLOWED" doc:"like capabilities_allowed, but only under the microvm driver, where they apply to the sandbox's own kernel; Docker needs CAP_NET_ADMIN, CAP_NET_RAW, CAP_SYS_ADMIN, CAP_SYS_PTRACE and CAP_SYS_RESOURCE"`
	HostMounts          []string `yaml:"host_mounts" env:"PADDOCK_HOST_MOUNTS" doc:"host directories that sandboxes may mount, including their subdirectories, such as /srv/data:ro or /srv/scratch:rw"`
	OnStop              string   `yaml:"on_stop" env:"PADDOCK_ON_STOP" doc:"keep: sandboxes keep running when the cubelet or paddock up stops, and are paused when systemd shuts the machine down; pause: they are paused at every stop; kill: running sandboxes and their files are deleted"`
}
