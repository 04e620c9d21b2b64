package master_test

import (
	"testing"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
)

func TestIdlePauseIsHonoredOrRejected(t *testing.T) {
	t.Parallel()
	r := newRig(t, sqlite(t))
	r.start()
	r.host(0, plenty) // it registers no idle pause
	id := r.template().TemplateID
	create := func(ms int64, o *client.E2BOptions) error {
		return r.createError(client.SandboxCreateRequest{TemplateID: id, IdlePauseMS: ms, E2B: o})
	}
	for _, ms := range []int64{-2, 99, 1 << 62} {
		refused(t, create(ms, nil), fault.InvalidInput)
	}
	refused(t, create(100, &client.E2BOptions{PauseFilesOnly: true}), fault.InvalidInput)
	refused(t, create(100, nil), fault.NoHost)
	must(t, create(-1, nil))
}
