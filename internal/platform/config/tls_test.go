package config

import (
	"strings"
	"testing"
)

func TestTLSSettings(t *testing.T) {
	l, err := Read(LoadOptions{Environ: []string{"PADDOCK_TLS=true"}})
	if m := l.Master; err != nil || m.Addr != "https://127.0.0.1:8089" || m.TemplateCenterAddr != "https://127.0.0.1:8090" || m.DownloadBaseURL != m.TemplateCenterAddr {
		t.Errorf("derived addresses: %+v, %v", m, err)
	}
	for environ, key := range map[string]string{
		"PADDOCK_TLS=true CUBE_MASTER_ADDR=http://127.0.0.1:1":          "master.addr",
		"PADDOCK_TLS=true CUBE_TEMPLATE_CENTER_ADDR=HTTP://127.0.0.1:1": "master.template_center_addr",
		"PADDOCK_TLS=true PADDOCK_DOWNLOAD_BASE_URL=http://127.0.0.1:1": "master.download_base_url",
		"PADDOCK_TLS=true PADDOCK_OBJECTS_URL=http://127.0.0.1:1":       "objects.url",
		"PADDOCK_TLS=true PADDOCK_TLS_CERT_FILE=/a":                     "tls.key_file",
		"PADDOCK_TLS=true PADDOCK_TLS_CA_KEY_FILE=/a":                   "tls.ca_file",
		"PADDOCK_TLS=true PADDOCK_TLS_NAMES=localhost:443":              "tls.names",
		"PADDOCK_TLS=true PADDOCK_TLS_LIFETIME=1s":                      "tls.lifetime",
		"PADDOCK_TLS=true PADDOCK_JOIN_TOKEN=short":                     "tls.join_token",
		"PADDOCK_TLS_CERT_FILE=/a PADDOCK_TLS_KEY_FILE=/b":              "tls.cert_file",
	} {
		if _, err := Read(LoadOptions{Environ: strings.Fields(environ)}); err == nil || !strings.Contains(err.Error(), key+":") {
			t.Errorf("%s: got %v, want an error about %s", environ, err, key)
		}
	}
}
