package master_test

import (
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/config"
)

func TestRecordingsAreValidatedAndAvoidHostsWithoutThem(t *testing.T) {
	t.Parallel()
	r := newRig(t, sqlite(t), patientCreates, func(c *config.Config) { c.WorkspaceAPI.EncryptionKey = "the key of the masters" })
	r.start()
	r.volumeHost(0)
	r.template(alias("base"))
	r.addVolume("data")
	r.addVolume("other")
	create := func(mounts ...client.NamedVolumeMount) error {
		q := mounting("data")
		q.NamedVolumes = mounts
		return r.createError(q)
	}
	recording := func(volume, path, task string, live ...string) client.NamedVolumeMount {
		return client.NamedVolumeMount{Name: volume, Path: path, Downloads: &client.Downloads{Task: task, Live: live}}
	}
	refused(t, create(client.NamedVolumeMount{Name: "data"}), fault.InvalidInput)
	refused(t, create(recording("data", "/data", "task")), fault.InvalidInput)
	refused(t, create(recording("data", "", "../task")), fault.InvalidInput)
	refused(t, create(recording("data", "", "task", "https://example.com")), fault.InvalidInput)
	refused(t, create(recording("data", "", "task"), recording("other", "", "task")), fault.InvalidInput)

	err := create(recording("data", "", "task"))
	if refused(t, err, fault.Unsupported); !strings.Contains(err.Error(), "no host can mount recordings") {
		t.Error(err)
	}
}
