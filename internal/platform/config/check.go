package config

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/input"
	"github.com/paddock-dev/paddock/internal/platform/lazyregexp"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
	"github.com/paddock-dev/paddock/internal/sandboxes/sandbox"
)

var (
	nodeIDPattern = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$`)
	apiKeyPattern = regexp.MustCompile(`^e2b_[0-9a-f]{16,}$`)
	bucketPattern = lazyregexp.New(`^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$`)
)

// maxMiB is the size limit of an ext4 image.
const maxMiB = 16 << 20

// minTokenLength is the minimum length of a shared token.
const minTokenLength = 16

// Validate returns all problems in c, joined under fault.BadConfig, or nil.
func (c *Config) Validate() error { return joinErrors(c.check()) }

// check returns all problems in c. Each names the key, its value unless it is secret, and the rule that it
// violates.
func (c *Config) check() []error {
	k := &checker{}
	k.path("data_dir", c.DataDir)
	k.oneOf("log.level", c.Log.Level, "debug", "info", "warn", "error")
	k.oneOf("log.format", c.Log.Format, "text", "json")
	if c.Telemetry.OTLPEndpoint != "" {
		k.url("telemetry.otlp_endpoint", c.Telemetry.OTLPEndpoint)
	}
	k.within("telemetry.sample_ratio", c.Telemetry.SampleRatio, 0, 1)
	c.checkBalancers(k)
	c.Database.check(k)
	c.Redis.check(k)
	c.checkAuth(k)
	c.checkTLS(k)
	c.checkOutbound(k)
	c.checkStore(k)
	c.checkMaster(k)
	c.CubeMaster.check(k)
	c.Console.check(k)
	c.SSO.check(k)
	c.checkCenter(k)
	c.checkCubelet(k)
	c.checkProxy(k)
	c.E2B.check(k)
	c.Control.check(k)
	c.WorkspaceAPI.check(k)
	c.Objects.check(k)
	c.Controller.check(k)
	return k.errs
}

func (c *Config) checkAuth(k *checker) {
	key := c.Auth.APIKey
	k.require(key == "" || apiKeyPattern.MatchString(key.Reveal()), "auth.api_key", key, "must be e2b_ followed by at least 16 lowercase hex digits; the E2B SDKs reject other formats")
	_, err := input.Bool(c.Auth.OpenGuests)
	k.require(err == nil || c.Auth.GuestsAuto(), "auth.open_guests", c.Auth.OpenGuests, "must be true, false or auto")
	k.token("auth.callback_token", c.Auth.CallbackToken)
	k.token("auth.host_token", c.Auth.HostToken)
	k.token("auth.alternate_callback_token", c.Auth.AlternateCallbackToken)
	k.token("auth.alternate_host_token", c.Auth.AlternateHostToken)
}

func (c *Config) checkStore(k *checker) {
	k.oneOf("artifact_store.backend", c.ArtifactStore.Backend, "dir", "s3")
	k.oneOf("artifact_store.layout", c.ArtifactStore.Layout, "auto", "chunks", "whole")
	if c.ArtifactStore.Backend != "s3" {
		k.path("artifact_store.dir", c.ArtifactStore.Dir)
		k.path("artifact_store.state_dir", c.ArtifactStore.StateDir)
		return
	}
	s := c.ArtifactStore.S3
	k.require(s.Endpoint != "", "artifact_store.s3.endpoint", "unset", "must be set when artifact_store.backend is s3")
	k.require(s.Bucket != "", "artifact_store.s3.bucket", "unset", "must be set when artifact_store.backend is s3")
	s.checkKeys(k)
	k.require(s.PresignFor >= time.Second && s.PresignFor <= 7*24*time.Hour, "artifact_store.s3.presign_for", formatDuration(s.PresignFor), "must be 1s to 168h")
	k.require(s.Bucket == "" || bucketPattern.MatchString(s.Bucket), "artifact_store.s3.bucket", s.Bucket, "must be a bucket name: 3-63 characters of a-z, 0-9, '.' and '-'")
}

func (c *Config) checkMaster(k *checker) {
	m := c.Master
	k.address("master.listen", m.Listen)
	k.url("master.addr", m.Addr)
	k.url("master.template_center_addr", m.TemplateCenterAddr)
	k.url("master.download_base_url", m.DownloadBaseURL)
	k.positive("master.host_stale_after", m.HostStaleAfter)
	k.positive("master.create_timeout", m.CreateTimeout)
	k.positive("master.fetch_timeout", m.FetchTimeout)
	k.oneOf("master.e2b_wait", m.E2BWait, "auto", "on", "off")
	k.oneOf("master.paused_disk", m.PausedDisk, "auto", "saved", "full")
	k.oneOf("master.durable_state", m.DurableState, "auto", "on", "off")
	k.positive("master.durable_timeout", m.DurableTimeout)
	k.positive("master.durable_retention", m.DurableRetention)
	k.positive("master.transition_timeout", m.TransitionTimeout)
	k.positive("master.distribute_timeout", m.DistributeTimeout)
	k.positive("master.sweep_interval", m.SweepInterval)
	k.positive("master.built_stale_after", m.BuiltStaleAfter)
	k.positive("master.artifact_gc_after", m.ArtifactGCAfter)
	k.require(m.SupersededRetention >= 0, "master.superseded_retention", formatDuration(m.SupersededRetention), "must not be negative")
	k.positive("master.audit_retention", m.AuditRetention)
	k.optionalPath("master.scheduler_config", m.SchedulerConfig)
	k.optionalPath("master.kubernetes_credentials", m.KubernetesCredentials)
	k.require((m.KubernetesNamespace == "") == (m.KubernetesCredentials == ""), "master.kubernetes_namespace", m.KubernetesNamespace, "must be set together with master.kubernetes_credentials")
	k.require(len(m.KubernetesNamespace) <= 63 && strings.Trim(m.KubernetesNamespace, "abcdefghijklmnopqrstuvwxyz0123456789-") == "", "master.kubernetes_namespace", m.KubernetesNamespace, "must be at most 63 characters of a-z, 0-9 and '-'")
	k.oneOf("master.domain_filter", m.DomainFilter, "auto", "names", "addresses")
	k.between("master.distribute_workers", m.DistributeWorkers, 1, 256)
}

func (c *Config) checkCenter(k *checker) {
	t := c.TemplateCenter
	k.address("templatecenter.listen", t.Listen)
	k.path("templatecenter.work_dir", t.WorkDir)
	k.path("templatecenter.guest_binary", t.GuestBinary)
	k.path("templatecenter.cache_dir", t.CacheDir)
	k.between("templatecenter.cache_quota_mib", t.CacheQuotaMiB, 1, maxMiB)
	k.optionalPath("templatecenter.egress_ca", t.EgressCA)
	t.checkImages(k)
	t.checkRegistries(k)
	k.between("templatecenter.max_concurrent_builds", t.MaxConcurrentBuilds, 1, 64)
	for _, r := range t.InsecureRegistries {
		k.require(registryPattern.MatchString(r), "templatecenter.insecure_registries", r, "must be host, host:port or host:*, without a scheme")
	}
	for _, r := range t.TenantRegistries {
		k.require(registryPattern.MatchString(r), "templatecenter.tenant_registries", r, "must be host, host:port or host:*, without a scheme")
	}
	k.between("templatecenter.max_envd_mib", t.MaxEnvdMiB, 1, 1024)
	k.between("templatecenter.max_upload_mib", t.MaxUploadMiB, 1, 1<<30)
	k.between("templatecenter.upload_quota_mib", t.UploadQuotaMiB, 1, 1<<30)
	k.positive("templatecenter.upload_ttl", t.UploadTTL)
	k.positive("templatecenter.build_timeout", t.BuildTimeout)
	k.positive("templatecenter.pending_stale_after", t.PendingStaleAfter)
	k.positive("templatecenter.pulling_stale_after", t.PullingStaleAfter)
	k.positive("templatecenter.running_stale_after", t.RunningStaleAfter)
	k.positive("templatecenter.reconcile_interval", t.ReconcileInterval)
}

func (t *TemplateCenter) checkImages(k *checker) {
	const limits, policy = "templatecenter.image_limits.", "templatecenter.image_policy."
	l := t.ImageLimits
	k.between(limits+"entries", l.Entries, 1, 100_000_000)
	k.between(limits+"file_mib", l.FileMiB, 1, maxMiB)
	k.between(limits+"compressed_mib", l.CompressedMiB, 1, maxMiB)
	k.between(limits+"ratio", l.Ratio, 1, 1_000_000)
	k.between(limits+"window_mib", l.WindowMiB, 8, 2048)
	k.between(limits+"layers", l.Layers, 1, 4096)
	k.between(limits+"manifest_kib", l.ManifestKiB, 1, 1<<20)
	k.between(limits+"config_kib", l.ConfigKiB, 1, 1<<20)
	k.between(limits+"depth", l.Depth, 1, 1024)
	k.between(limits+"path_bytes", l.PathBytes, 1, 4096)
	k.between(limits+"growth_mib", l.GrowthMiB, 1, maxMiB)
	k.between(limits+"config_items", l.ConfigItems, 1, 1<<20)
	k.between(limits+"config_list_kib", l.ConfigListKiB, 1, 1<<20)
	k.between(limits+"xattrs", l.Xattrs, 1, 4096)
	k.between(limits+"xattr_kib", l.XattrKiB, 1, 1<<10)
	k.between(limits+"header_kib", l.HeaderKiB, 1, 64<<10)
	p := t.ImagePolicy
	for _, f := range []struct{ key, value string }{{"devices", p.Devices}, {"fifos", p.FIFOs}, {"setuid", p.Setuid}, {"capabilities", p.Capabilities}} {
		k.oneOf(policy+f.key, f.value, "allow", "strip", "refuse")
	}
}

// domainPattern matches a lowercase domain name.
var domainPattern = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$`)

func (c *Config) checkProxy(k *checker) {
	p := c.Proxy
	k.address("proxy.listen", p.Listen)
	if p.MetricsListen != "" {
		k.address("proxy.metrics_listen", p.MetricsListen)
	}
	k.require(domainPattern.MatchString(p.Domain) && len(p.Domain) <= 190, "proxy.domain", p.Domain, "must be a lowercase domain name, such as sandbox.example.com")
	k.require((p.TLSCert == "") == (p.TLSKey == ""), "proxy.tls_key", p.TLSKey, "must be set if and only if proxy.tls_cert is set")
	if p.TLSCert != "" {
		k.path("proxy.tls_cert", p.TLSCert)
		k.path("proxy.tls_key", p.TLSKey)
	}
	k.positive("proxy.wake_timeout", p.WakeTimeout)
	k.between("proxy.max_requests", p.MaxRequests, 1, 1_000_000)
	k.between("proxy.max_per_sandbox", p.MaxPerSandbox, 1, 1_000_000)
}

// The length is checked separately: compiling {0,1000} would slow the start of every command.
var cgroupPattern = regexp.MustCompile(`^/[\w.:@\\/-]*$`)

func (c *Config) checkCubelet(k *checker) {
	l := c.Cubelet
	k.address("cubelet.listen", l.Listen)
	k.address("cubelet.metrics_listen", l.MetricsListen)
	k.require(l.MinFreeDiskPercent >= 0 && l.MinFreeDiskPercent <= 90, "cubelet.min_free_disk_percent", l.MinFreeDiskPercent, "must be 0 to 90")
	k.require(nodeIDPattern.MatchString(l.NodeID), "cubelet.node_id", l.NodeID, "must be 1-128 letters, digits, '.', '_' or '-'")
	ip, err := netip.ParseAddr(l.HostIP)
	k.require(err == nil && !ip.IsUnspecified(), "cubelet.host_ip", l.HostIP, "must be an IP address of this host")
	p, err := netip.ParsePrefix(l.Subnet)
	k.require(err == nil && p.Addr().Is4() && p.Bits() >= 16 && p.Bits() <= 24 && p == p.Masked(), "cubelet.subnet", l.Subnet, "must be an IPv4 network of /16 to /24, such as 10.231.0.0/16")
	k.between("cubelet.network_pool", l.NetworkPool, 0, 256)
	k.path("cubelet.resolv_conf", l.ResolvConf)
	k.require(l.InstanceType != "", "cubelet.instance_type", "unset", "must be a name, such as cubebox")
	k.path("cubelet.runsc", l.Runsc)
	for _, at := range l.AllowedRedirects {
		_, port, err := net.SplitHostPort(at)
		k.require(err == nil && port != "", "cubelet.allowed_redirects", at, "must be host:port")
	}
	for _, m := range l.HostMounts {
		dir, _ := HostMount(m)
		k.require(dir != "" && dir != "/" && path.Clean(dir) == dir, "cubelet.host_mounts", m, "must be an absolute path other than /, followed by :ro or :rw, such as /srv/data:ro")
	}
	capabilities := func(key string, names []string) {
		for _, name := range names {
			full, err := sandbox.Capability(name)
			k.require(err == nil && full == name, key, name, "must be a capability, such as CAP_NET_ADMIN")
		}
	}
	capabilities("cubelet.capabilities_allowed", l.CapabilitiesAllowed)
	capabilities("cubelet.runsc_capabilities_allowed", l.RunscCapabilities)
	capabilities("cubelet.microvm_capabilities_allowed", l.MicroVMCapabilities)
	k.within("cubelet.cpu_overcommit", l.CPUOvercommit, 1, 20)
	k.within("cubelet.mem_overcommit", l.MemOvercommit, 1, 3)
	k.between("cubelet.create_concurrency", l.CreateConcurrency, 0, 10_000)
	l.checkLabels(k)
	l.checkDrivers(k)
	k.between("cubelet.max_sandboxes", l.MaxSandboxes, 1, 10_000)
	k.between("cubelet.warm.max_per_template", l.Warm.MaxPerTemplate, 0, 1000)
	k.between("cubelet.warm.min_per_template", l.Warm.MinPerTemplate, 0, max(1, l.Warm.MaxPerTemplate))
	k.between("cubelet.warm.max_total", l.Warm.MaxTotal, 0, 10_000)
	k.between("cubelet.warm.memory_mib", l.Warm.MemoryMiB, 0, 1<<30)
	l.Warm.checkTemplates(k)
	k.oneOf("cubelet.microvm.accel", l.MicroVM.Accel, "kvm", "tcg")
	k.between("cubelet.microvm.booted_templates", l.MicroVM.BootedTemplates, 0, 10_000)
	k.positive("cubelet.start_timeout", l.StartTimeout)
	k.oneOf("cubelet.on_stop", l.OnStop, "keep", "pause", "kill")
	k.oneOf("cubelet.runsc_platform", l.RunscPlatform, "systrap", "kvm")
	k.require(l.CgroupParent == "" || len(l.CgroupParent) <= 1001 && cgroupPattern.MatchString(l.CgroupParent) && path.Clean(l.CgroupParent) == l.CgroupParent, "cubelet.cgroup_parent", l.CgroupParent, "must be a cgroup's path as in /proc/self/cgroup, such as /system.slice/paddock-sandboxes.service")
	k.between("cubelet.capacity_cpu_milli", l.CapacityCPUMilli, 0, 1<<30)
	k.between("cubelet.capacity_memory_mib", l.CapacityMemoryMiB, 0, 1<<30)
	k.between("cubelet.template_cache_mib", l.TemplateCacheMiB, 0, 1<<30)
	k.require(l.AutosaveInterval == 0 || l.AutosaveInterval >= time.Second, "cubelet.autosave_interval", formatDuration(l.AutosaveInterval), "must be 0 or at least 1s")
	if k.positive("cubelet.heartbeat_interval", l.HeartbeatInterval) && c.Master.HostStaleAfter > 0 {
		k.require(l.HeartbeatInterval*2 < c.Master.HostStaleAfter, "cubelet.heartbeat_interval", formatDuration(l.HeartbeatInterval), "must be less than half of master.host_stale_after, which is "+formatDuration(c.Master.HostStaleAfter))
	}
}

func (l *Cubelet) checkDrivers(k *checker) {
	for _, name := range l.Drivers {
		k.oneOf("cubelet.drivers", name, host.Drivers()...)
	}
	k.require(slices.Contains(l.Drivers, l.DefaultDriver), "cubelet.default_driver", l.DefaultDriver, "must be listed in cubelet.drivers")
}

func (l *Cubelet) checkLabels(k *checker) {
	seen := map[string]bool{}
	for _, text := range l.Labels {
		key, value, found := strings.Cut(text, "=")
		err := host.CheckLabel(key, value)
		k.require(found && err == nil && !seen[key] && !host.ReservedLabel(key), "cubelet.labels", text, "must be key=value in Kubernetes label syntax, with unique keys and without the reserved prefixes kubernetes.io/ and paddock.dev/")
		seen[key] = true
	}
	k.require(len(l.Labels) <= host.MaxLabels, "cubelet.labels", len(l.Labels), fmt.Sprintf("must be at most %d", host.MaxLabels))
	k.require(host.CheckLabelValue("zone", l.Zone) == nil, "cubelet.zone", l.Zone, "must be a label value: at most 63 letters, digits, '-', '_' and '.'")
	k.require(host.CheckLabelValue("cluster_label", l.ClusterLabel) == nil, "cubelet.cluster_label", l.ClusterLabel, "must be a label value: at most 63 letters, digits, '-', '_' and '.'")
}

// HostLabels returns cubelet.labels as a map.
func (l *Cubelet) HostLabels() map[string]string {
	if len(l.Labels) == 0 {
		return nil
	}
	m := make(map[string]string, len(l.Labels))
	for _, text := range l.Labels {
		key, value, _ := strings.Cut(text, "=")
		m[key] = value
	}
	return m
}

// checker collects validation errors.
type checker struct{ errs []error }

// require records an error unless ok, and returns ok. A Secret value is redacted.
func (k *checker) require(ok bool, key string, value any, rule string) bool {
	if !ok {
		k.errs = append(k.errs, fmt.Errorf("%s: %v: %s", key, quoted(value), rule))
	}
	return ok
}

// quoted quotes a string value, so that leading and trailing spaces are visible.
func quoted(value any) any {
	if s, ok := value.(string); ok && s != "unset" {
		return strconv.Quote(s)
	}
	return value
}

func (k *checker) oneOf(key, value string, allowed ...string) {
	k.require(slices.Contains(allowed, value), key, value, "must be one of "+strings.Join(allowed, ", "))
}

func (k *checker) positive(key string, d time.Duration) bool {
	return k.require(d > 0, key, formatDuration(d), "must be a positive duration, such as 10s")
}

func (k *checker) between(key string, v, low, high int) {
	k.require(v >= low && v <= high, key, v, fmt.Sprintf("must be %d to %d", low, high))
}

// within is like between, for floats. It rejects NaN.
func (k *checker) within(key string, v, low, high float64) {
	k.require(v >= low && v <= high, key, v, fmt.Sprintf("must be %v to %v", low, high))
}

func (k *checker) path(key, v string) {
	k.require(filepath.IsAbs(v), key, v, "must be an absolute path")
}

func (k *checker) optionalPath(key, v string) {
	if v != "" {
		k.path(key, v)
	}
}

func (k *checker) token(key string, t Secret) {
	k.require(t == "" || len(t) >= minTokenLength && !strings.ContainsAny(t.Reveal(), " \t\r\n"), key, t, fmt.Sprintf("must be at least %d characters without whitespace", minTokenLength))
}

func (k *checker) address(key, v string) {
	_, port, err := net.SplitHostPort(v)
	n, bad := strconv.Atoi(port)
	k.require(err == nil && bad == nil && n >= 0 && n <= 65535, key, v, "must be host:port, such as 127.0.0.1:8089")
}

func (k *checker) url(key, v string) {
	u, err := url.Parse(v)
	ok := err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != ""
	rule := "must be an http:// or https:// URL without a username or password"
	if v != "" && !strings.Contains(v, "://") && !strings.Contains(v, "@") {
		rule += ", such as http://" + v
	}
	k.require(ok && u.User == nil, key, redacted(v), rule)
}
