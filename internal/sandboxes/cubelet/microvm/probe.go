package microvm

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/sandboxes/cubelet/child"
)

// inspect learns which machine type sandboxes get, and then the CPU with that type, on which it depends.
func inspect(ctx context.Context, qemu, accel string) (Host, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	type machineType struct{ Name string }
	var (
		version struct {
			QEMU struct{ Major, Minor, Micro int }
		}
		types     []machineType
		expansion struct {
			Model struct{ Props json.RawMessage }
		}
		properties map[string]any
		model      cpuModel
	)
	h := Host{Accel: accel}
	if err := h.probe(ctx, qemu, query{"query-version", "", &version}, query{"query-machines", "", &types}); err != nil {
		return h, err
	}
	h.Version = fmt.Sprintf("%d.%d.%d", version.QEMU.Major, version.QEMU.Minor, version.QEMU.Micro)
	h.Complete = slices.Contains(types, machineType{MachineType})
	err := h.probe(ctx, qemu,
		query{"query-cpu-model-expansion", `"type":"static","model":{"name":"max"}`, &expansion},
		query{"qom-get", `"path":"/machine/unattached/device[0]","property":"phys-bits"`, &model.AddressBits})
	if err := cmp.Or(err, json.Unmarshal(expansion.Model.Props, &properties), json.Unmarshal(expansion.Model.Props, &model)); err != nil {
		return h, err
	}
	h.cpu = processor{Features: cpuFeatures(accel, properties), Model: &model}
	return h, nil
}

// query is a command of QEMU's monitor. Its arguments are the members of a JSON object.
type query struct {
	command, arguments string
	result             any
}

// probe starts a machine without devices, and runs the queries.
func (h Host) probe(ctx context.Context, qemu string, queries ...query) error {
	script := `{"execute":"qmp_capabilities"}`
	for _, q := range queries {
		script += fmt.Sprintf(`{"execute":%q,"id":%[1]q,"arguments":{%s}}`, q.command, q.arguments)
	}
	output, err := h.runScript(ctx, qemu, script+`{"execute":"quit"}`+"\n")
	if err != nil {
		return err
	}
	for replies := json.NewDecoder(output); len(queries) > 0; {
		var reply struct {
			ID     string
			Return json.RawMessage
			Error  struct{ Desc string }
		}
		q := queries[0]
		if err = replies.Decode(&reply); err == nil && reply.ID == q.command {
			queries, err = queries[1:], json.Unmarshal(reply.Return, q.result)
		}
		if err != nil {
			return fmt.Errorf("%s does not answer QEMU's command %s: %s", qemu, q.command, cmp.Or(reply.Error.Desc, err.Error()))
		}
	}
	return nil
}

func (h Host) runScript(ctx context.Context, qemu, script string) (_ io.Reader, err error) {
	var out, errs bytes.Buffer
	run := func(command []string) error {
		c := child.Command(ctx, command[0], slices.Concat(command[1:], h.boardArgs(0, processor{}), []string{"-m", "16", "-qmp", "stdio"})...)
		c.Stdout, c.Stderr, c.Env = &out, &errs, qemuEnv()
		in, err := c.StdinPipe() // stays open, because QEMU drops its queued commands at the end of the input
		if err == nil {
			_, err = io.WriteString(in, script)
		}
		if err != nil {
			return err
		}
		return c.Run()
	}
	if os.Geteuid() == 0 {
		err = confined(qemu, h.Accel, firstUID, run)
	} else {
		err = run([]string{qemu})
	}
	if err != nil {
		return nil, fmt.Errorf("QEMU does not start with accelerator %s: %w: %s", h.Accel, err, fault.ClipEnd(strings.Join(strings.Fields(errs.String()), " "), 300))
	}
	return &out, nil
}
