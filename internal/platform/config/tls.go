package config

import (
	"net"
	"path/filepath"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/platform/certs"
)

// TLS configures encryption for all listeners, and the authentication of roles and hosts.
type TLS struct {
	Enabled       bool          `yaml:"enabled" env:"PADDOCK_TLS" doc:"serve and call only TLS, and identify hosts by certificate instead of auth.host_token; set it on every role"`
	InsecureHTTP  bool          `yaml:"insecure_http" env:"PADDOCK_INSECURE_HTTP" doc:"without tls.enabled, let roles listen and call beyond loopback, so that keys and tokens cross the network unencrypted; the CLI and the Python SDK read the same variable"`
	CAFile        string        `yaml:"ca_file" env:"PADDOCK_TLS_CA_FILE" doc:"PEM certificates of the cluster's CA; empty: secrets/tls/ca.crt in the data directory, which the master generates and a join downloads"`
	CAKeyFile     string        `yaml:"ca_key_file" env:"PADDOCK_TLS_CA_KEY_FILE" doc:"private key of the first certificate in ca_file, with which this process issues certificates; never give it to a cubelet"`
	Names         []string      `yaml:"names" env:"PADDOCK_TLS_NAMES" doc:"further DNS names and IP addresses at which users reach this process, for the certificate that Paddock issues"`
	Lifetime      time.Duration `yaml:"lifetime" env:"PADDOCK_TLS_LIFETIME" doc:"validity of the certificates that this process issues; they are renewed after half of it"`
	CertFile      string        `yaml:"cert_file" env:"PADDOCK_TLS_CERT_FILE" doc:"your own certificate chain for users of the public listeners; empty: Paddock issues one"`
	KeyFile       string        `yaml:"key_file" env:"PADDOCK_TLS_KEY_FILE" doc:"private key of cert_file"`
	RoleCertFile  string        `yaml:"role_cert_file" env:"PADDOCK_TLS_ROLE_CERT_FILE" doc:"your own certificate chain for calls between roles, in place of ca_key_file or a join (see guides/tls.md)"`
	RoleKeyFile   string        `yaml:"role_key_file" env:"PADDOCK_TLS_ROLE_KEY_FILE" doc:"private key of role_cert_file"`
	JoinToken     Secret        `yaml:"join_token" env:"PADDOCK_JOIN_TOKEN" doc:"on a cubelet, the token with which it joins by itself; on a master, a token that any number of new hosts may join with"`
	JoinTokenFile string        `yaml:"join_token_file" env:"PADDOCK_JOIN_TOKEN_FILE" doc:"file that holds join_token, read at each use"`
}

// TLSDir returns the directory of the generated CA and of this host's key, given the data directory.
func TLSDir(dataDir string) string { return filepath.Join(dataDir, "secrets", "tls") }

// URL returns the URL at which this machine reaches the HTTP listener on address.
func (t TLS) URL(address string) string {
	if t.Enabled {
		return "https://" + dialAddr(address)
	}
	return "http://" + dialAddr(address)
}

func (c *Config) checkTLS(k *checker) {
	t := c.TLS
	for _, f := range []struct{ key, path string }{
		{"ca_file", t.CAFile},
		{"ca_key_file", t.CAKeyFile},
		{"cert_file", t.CertFile},
		{"key_file", t.KeyFile},
		{"role_cert_file", t.RoleCertFile},
		{"role_key_file", t.RoleKeyFile},
		{"join_token_file", t.JoinTokenFile},
	} {
		if f.path != "" && k.require(t.Enabled, "tls."+f.key, f.path, "requires tls.enabled: true") {
			k.path("tls."+f.key, f.path)
		}
	}
	k.require((t.CertFile == "") == (t.KeyFile == ""), "tls.key_file", t.KeyFile, "must be set if and only if tls.cert_file is set")
	k.require((t.RoleCertFile == "") == (t.RoleKeyFile == ""), "tls.role_key_file", t.RoleKeyFile, "must be set if and only if tls.role_cert_file is set")
	k.require(t.CAFile != "" || t.CAKeyFile+t.RoleCertFile == "", "tls.ca_file", "unset", "must be set when tls.ca_key_file or tls.role_cert_file is set")
	k.require(t.CAKeyFile == "" || t.RoleCertFile == "", "tls.role_cert_file", t.RoleCertFile, "cannot be combined with tls.ca_key_file")
	k.require(t.JoinToken == "" || t.Enabled, "tls.join_token", t.JoinToken, "requires tls.enabled: true")
	k.require(t.JoinToken == "" || t.JoinTokenFile == "", "tls.join_token_file", t.JoinTokenFile, "cannot be combined with tls.join_token")
	k.token("tls.join_token", t.JoinToken)
	k.require(t.Lifetime >= time.Minute && t.Lifetime <= 365*24*time.Hour, "tls.lifetime", formatDuration(t.Lifetime), "must be 1m to 8760h")
	for _, name := range t.Names {
		k.require(net.ParseIP(name) != nil || certs.ValidName(name), "tls.names", name, "must be a DNS name or an IP address, without a port")
	}
	for _, f := range []struct{ key, url string }{
		{"master.addr", c.Master.Addr},
		{"master.template_center_addr", c.Master.TemplateCenterAddr},
		{"master.download_base_url", c.Master.DownloadBaseURL},
		{"objects.url", c.Objects.URL},
	} {
		k.require(!t.Enabled || !strings.HasPrefix(strings.ToLower(f.url), "http://"), f.key, redacted(f.url), "must begin with https:// when tls.enabled is true")
	}
}
