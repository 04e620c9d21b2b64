package admincmd

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/config"
)

func TestDoctorNamesAnUnreadableCAFile(t *testing.T) {
	_, err := config.Outbound{CAFile: filepath.Join(t.TempDir(), "missing.pem")}.Exit()
	if f := checkConfiguration(err); f.OK || !strings.Contains(f.Detail, "outbound.ca_file") || !strings.Contains(f.Detail, "missing.pem") {
		t.Errorf("got %+v", f)
	}
}
