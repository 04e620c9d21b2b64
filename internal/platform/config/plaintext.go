package config

import (
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/plainhttp"
)

// CheckPlaintext returns an error if one of roles would exchange keys with another machine without TLS, and the
// operator has not chosen that.
func (c *Config) CheckPlaintext(roles []string) error {
	if c.TLS.InsecureHTTP {
		return nil
	}
	var keys []string
	check := func(key, address string, usedBy ...string) {
		if !strings.Contains(address, "://") {
			address = "http://" + address
		}
		address = strings.Replace(address, "://:", "://0.0.0.0:", 1)
		if plainhttp.IsRemote(address) && slices.ContainsFunc(usedBy, func(role string) bool { return slices.Contains(roles, role) }) {
			keys = append(keys, key)
		}
	}
	// An endpoint that is written with http:// is the operator's choice.
	if s3 := c.ArtifactStore.S3; c.ArtifactStore.Backend == "s3" && !strings.Contains(s3.Endpoint, "://") {
		if _, secure := s3.Address(); !secure {
			check("artifact_store.s3.endpoint", s3.Endpoint, "master", "templatecenter", "cloud")
		}
	}
	if len(keys) > 0 {
		return &fault.Error{
			Code: fault.BadConfig, Message: "artifact_store.s3.endpoint has no scheme, and would be reached without TLS",
			Remedy: "begin it with https://, or on a network that you trust with http://",
		}
	}
	if c.TLS.Enabled {
		return nil
	}
	check("master.listen", c.Master.Listen, "master")
	check("templatecenter.listen", c.TemplateCenter.Listen, "templatecenter")
	check("cubelet.listen", c.Cubelet.Listen, "cubelet")
	check("control.http_addr", c.Control.HTTPAddr, "cloud")
	check("e2b.listen", c.E2B.Listen, "e2b")
	if c.Proxy.TLSCert == "" {
		check("proxy.listen", c.Proxy.Listen, "proxy")
	}
	check("master.addr", c.Master.Addr, "templatecenter", "cubelet", "proxy", "e2b", "cloud", "controller")
	check("master.template_center_addr", c.Master.TemplateCenterAddr, "master")
	check("master.download_base_url", c.Master.DownloadBaseURL, "master")
	check("console.cloud_url", c.Console.CloudURL, "master")
	if len(keys) == 0 {
		return nil
	}
	return &fault.Error{
		Code: fault.BadConfig, Message: "keys would cross the network without TLS, through " + strings.Join(keys, ", "),
		Remedy: "set tls.enabled: true on every role; on a network that you trust, or behind a balancer that ends TLS, set tls.insecure_http: true",
	}
}
