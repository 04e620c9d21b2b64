package config

// DefaultE2BListen is the address of the E2B API unless e2b.listen is set.
const DefaultE2BListen = "127.0.0.1:3000"

// E2B configures the E2B API, which the e2b role and the proxy serve.
type E2B struct {
	Listen         string `yaml:"listen" env:"PADDOCK_E2B_LISTEN" doc:"listen address of the E2B API; empty: 127.0.0.1:3000, and if that is taken, paddock up warns and chooses a free loopback port"`
	MetricsListen  string `yaml:"metrics_listen" env:"PADDOCK_E2B_METRICS_LISTEN" doc:"listen address for /metrics and /notify/health of a standalone E2B API; empty: no such listener"`
	OnProxy        bool   `yaml:"on_proxy" env:"PADDOCK_E2B_ON_PROXY" doc:"whether the proxy serves the E2B API at api.DOMAIN, which clients need if they set only E2B_DOMAIN"`
	InternetAccess bool   `yaml:"internet_access" env:"PADDOCK_E2B_INTERNET_ACCESS" doc:"whether a sandbox created through the E2B API reaches the internet when neither the request nor the template decides"`
	BuildDiskMiB   int    `yaml:"build_disk_mib" env:"PADDOCK_E2B_BUILD_DISK_MIB" doc:"writable layer of a template that is built from an image through the E2B API without minFreeDiskMb, in MiB; a host reserves it for each sandbox"`
	Distribution   string `yaml:"distribution" env:"PADDOCK_E2B_DISTRIBUTION" doc:"distribution of the templates that are built through the E2B API: eager, on_demand, or auto, which is on_demand"`
	VolumeSizeMiB  int    `yaml:"volume_size_mib" env:"PADDOCK_E2B_VOLUME_SIZE_MIB" doc:"size of a volume created through the E2B API, in MiB"`
	VolumeTemplate string `yaml:"volume_template" env:"PADDOCK_E2B_VOLUME_TEMPLATE" doc:"template of the temporary sandbox through which the E2B API reads and writes a volume that no sandbox holds; it needs sh, find, stat and realpath"`
}

func defaultE2B() E2B {
	return E2B{OnProxy: true, InternetAccess: true, BuildDiskMiB: 4096, Distribution: "auto", VolumeSizeMiB: 1024, VolumeTemplate: "base"}
}

func (c E2B) check(k *checker) {
	if c.Listen != "" {
		k.address("e2b.listen", c.Listen)
	}
	if c.MetricsListen != "" {
		k.address("e2b.metrics_listen", c.MetricsListen)
	}
	k.between("e2b.build_disk_mib", c.BuildDiskMiB, 16, 512<<10)
	k.oneOf("e2b.distribution", c.Distribution, "auto", "eager", "on_demand")
	k.between("e2b.volume_size_mib", c.VolumeSizeMiB, 16, 512<<10)
	k.require(c.VolumeTemplate != "", "e2b.volume_template", c.VolumeTemplate, "must be a template id or alias")
}
