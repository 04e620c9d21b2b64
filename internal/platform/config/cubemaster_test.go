package config_test

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/config"
)

func TestCubeMasterListensOnLoopbackOnly(t *testing.T) {
	for address, valid := range map[string]bool{
		"127.0.0.1:8088": true, "[::1]:8088": true,
		":8088": false, "0.0.0.0:8088": false, "[::]:8088": false, "192.0.2.1:8088": false, "localhost:8088": false, "127.0.0.1": false,
	} {
		_, err := config.Read(config.LoadOptions{Environ: []string{"PADDOCK_CUBEMASTER_LISTEN=" + address}})
		if valid != (err == nil) || err != nil && !strings.Contains(err.Error(), "cubemaster.listen") {
			t.Errorf("%s: %v", address, err)
		}
	}
}
