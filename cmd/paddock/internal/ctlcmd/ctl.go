// Package ctlcmd implements `paddock ctl`, a command for each RPC of the control contract.
package ctlcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/control/controlclient"
	"github.com/paddock-dev/paddock/control/controlpb"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/backoff"
	"github.com/paddock-dev/paddock/internal/platform/certs"
	"github.com/paddock-dev/paddock/internal/platform/id"
)

// ctlVerbs names a command for each RPC. Flags come from the request's
// descriptor, so a new field needs no change here.
var ctlVerbs = map[protoreflect.Name]struct{ use, short string }{
	"AcquireLease":                 {"acquire", "Acquire the lease and show its epoch"},
	"RenewLease":                   {"renew", "Extend the lease"},
	"ReleaseLease":                 {"release", "Release the lease"},
	"ClaimOperation":               {"claim", "Claim an operation and show its snapshot"},
	"PlanEffect":                   {"plan", "Plan an effect of an operation"},
	"RecordEffectResult":           {"record", "Record the result of an effect"},
	"AdvanceOperation":             {"advance", "Move an operation to its next step"},
	"DeferOperation":               {"defer", "Delay or block an operation"},
	"RecordProvisioningFact":       {"record-late", "Record a late result of an abandoned creation"},
	"ListLiveSandboxes":            {"sandboxes", "List the sandboxes that need a Node session"},
	"RegisterNode":                 {"register-node", "Register a Node incarnation"},
	"ReportNodeStatus":             {"report-status", "Report the connection state of a Node"},
	"EndNode":                      {"end-node", "End a Node incarnation"},
	"ReportNodeIdle":               {"report-idle", "Report whether a Node is idle"},
	"ClaimWork":                    {"claim-work", "Show the next work item"},
	"RecordDispatch":               {"dispatch", "Register an execution"},
	"TakeOverNodeEvent":            {"takeover", "Store the terminal event of an execution"},
	"RecordQueriedResult":          {"record-queried", "Store a result that was queried from a Node"},
	"GetDispatch":                  {"execution", "Show an execution; needs no lease"},
	"ListPendingDispatches":        {"pending", "List executions without a result; needs no lease"},
	"TakeOverThreadEvents":         {"takeover-thread", "Store a batch of thread events"},
	"ClaimThreadCommands":          {"claim-commands", "List undelivered thread commands"},
	"RecordThreadCommandDelivered": {"record-delivered", "Record the delivery of a thread command"},
	"GrantRevisionUpload":          {"grant-upload", "Sign the uploads of a delivery"},
	"GrantRevisionDownload":        {"grant-download", "Sign the download of a prior Revision"},
	"ListBindings":                 {"bindings", "List runtime bindings"},
	"AcknowledgeBinding":           {"acknowledge", "Acknowledge a runtime binding"},
	"GetExecutionPermit":           {"permit-execution", "Request a permit to start an execution"},
	"GetEffectPermit":              {"permit-effect", "Request a permit to send an effect"},
	"ListForceStops":               {"force-stops", "List unfinished force stops"},
	"ConfirmForceStop":             {"confirm-force-stop", "Confirm a target of a force stop"},
	"Watch":                        {"watch", "Print signals until the server drains or the lease is lost"},
}

// ctl holds the connection flags of `paddock ctl`.
type ctl struct {
	*cli.App
	options controlclient.Options
	files   certs.Files
	timeout time.Duration
}

// Command returns `paddock ctl`.
func Command(a *cli.App) *cobra.Command {
	t := &ctl{App: a}
	c := &cobra.Command{
		Use: "ctl", Short: "Call the control contract as a controller",
		Example: `  export PADDOCK_EPOCH=$(paddock ctl acquire -o json | jq -r .lease.epoch)
  paddock ctl claim
  paddock ctl plan --operation $OP --version 2 --kind sandbox_ensure --workspace $WS
  paddock ctl dispatch --operation $OP --execution e1 --node $NODE --input @clone.json
  paddock ctl release`,
		Long: `Call the control contract as a controller. Each RPC is a command, also available under the RPC's
name, and each request field is a flag. Nested messages are protobuf JSON. Calls are not
retried. On the machine that runs the cloud role, the address and certificates are read from the
configuration and the data directory.`,
	}
	f := c.PersistentFlags()
	f.StringVar(&t.options.Address, "server", "", "host:port of the control listener (default: control.grpc_addr)")
	f.StringVar(&t.options.Controller, "controller", "", "controller id (default: PADDOCK_CONTROLLER_ID, else that of the certificate, else ctl)")
	f.StringVar(&t.options.Instance, "instance", "", "instance id of the controller process; acquiring with a new id fences the old instance")
	f.StringVar(&t.files.Cert, "cert", "", "controller certificate (default: the one in the data directory)")
	f.StringVar(&t.files.Key, "key", "", "private key of the controller certificate (default: the one in the data directory)")
	f.StringVar(&t.files.CA, "ca", "", "certificate authority of the server (default: the one in the data directory)")
	f.DurationVar(&t.timeout, "timeout", 10*time.Second, "timeout of each call")
	for _, name := range []string{"ControllerLease", "WorkspaceOperation", "NodeReport", "Execution", "AgentRun", "RuntimeControl", "ControlSignal"} {
		d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName("ora.cloud.internal.v1." + name + "Service"))
		if err != nil {
			panic(err) // controlpb is linked in
		}
		c.AddGroup(&cobra.Group{ID: string(d.Name()), Title: string(d.Name()) + ":"})
		methods := d.(protoreflect.ServiceDescriptor).Methods()
		for i := range methods.Len() {
			c.AddCommand(t.command(methods.Get(i)))
		}
	}
	return c
}

func (t *ctl) command(m protoreflect.MethodDescriptor) *cobra.Command {
	verb := ctlVerbs[m.Name()]
	c := &cobra.Command{Use: verb.use, Short: verb.short, Aliases: []string{string(m.Name())}, GroupID: string(m.Parent().Name()), Args: cli.Args(0, 0)}
	addRequestFlags(c, m.Input())
	var interval time.Duration
	if m.Name() == "RenewLease" {
		c.Flags().DurationVar(&interval, "interval", 0, "keep renewing at this interval until interrupted")
	}
	c.RunE = func(c *cobra.Command, _ []string) error {
		request, err := t.readRequest(c.Flags(), m.Input())
		if err != nil {
			return err
		}
		client, err := t.connect()
		if err != nil {
			return err
		}
		defer func() { _ = client.Close() }() // every response has been read
		ctx := c.Context()
		if m.IsStreamingServer() {
			return t.watchSignals(ctx, client, request)
		}
		for {
			if err := t.call(ctx, client, m, request); err != nil || interval <= 0 {
				return err
			}
			if backoff.Sleep(ctx, interval) != nil {
				return nil //nolint:nilerr // an interrupt is the normal way to stop
			}
		}
	}
	return c
}

func (t *ctl) connect() (*controlclient.Client, error) {
	l, err := t.Load()
	if err != nil {
		return nil, err
	}
	o, own := t.options, cli.CertsDir(l.Config).Controller("")
	files := certs.Files{Cert: cmp.Or(t.files.Cert, own.Cert), Key: cmp.Or(t.files.Key, own.Key), CA: cmp.Or(t.files.CA, own.CA)}
	if _, err := os.Stat(own.Cert); errors.Is(err, os.ErrNotExist) && files.Cert == own.Cert {
		return nil, &fault.Error{
			Code: fault.BadConfig, Message: "the data directory has no controller certificate", Cause: err,
			Remedy: "pass the server's --data-dir, or --cert, --key and --ca from `paddock certs issue`",
		}
	}
	if o.TLS, err = files.ClientTLS(); err != nil {
		return nil, err
	}
	o.Address = cmp.Or(o.Address, l.Control.DialAddr())
	o.Controller = cmp.Or(o.Controller, os.Getenv("PADDOCK_CONTROLLER_ID"), certs.Holder(o.TLS.Certificates[0].Leaf), "ctl")
	return controlclient.New(o)
}

func (t *ctl) call(ctx context.Context, client *controlclient.Client, m protoreflect.MethodDescriptor, request *dynamicpb.Message) error {
	ctx, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	submission := m.Input().Fields().ByName("submission_id")
	if submission != nil && !request.Has(submission) {
		request.Set(submission, protoreflect.ValueOfString(id.New("ctl-")))
	}
	response := dynamicpb.NewMessage(m.Output())
	err := controlclient.DecodeError(client.Invoke(ctx, fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name()), request, response))
	if err == nil {
		return t.showMessage(response)
	}
	if code := fault.Of(err); submission != nil && (code.Class.Retry || code == fault.Cancelled) {
		return &fault.Error{
			Code: code, Message: string(m.Name()) + " may or may not have been applied", Cause: err,
			Remedy: "repeat the command with --submission " + request.Get(submission).String(),
		}
	}
	return err
}

func (t *ctl) watchSignals(ctx context.Context, client *controlclient.Client, request proto.Message) error {
	var r controlpb.WatchRequest
	proto.Merge(&r, request)
	stream, err := client.Watch(ctx, &r)
	if err != nil {
		return controlclient.DecodeError(err)
	}
	if header, _ := stream.Header(); header != nil && t.Output == "table" { // Recv reports a rejection
		cli.Printf(t.Stderr, "Watching at epoch %d. This does not renew the lease.\n", r.GetEpoch())
	}
	for {
		signal, err := stream.Recv()
		switch err = controlclient.DecodeError(err); {
		case errors.Is(err, io.EOF), errors.Is(err, fault.Cancelled):
			return nil
		case err != nil:
			return err
		case t.Output == "yaml":
			fmt.Fprintln(t.Stdout, "---")
		}
		if err := t.showMessage(signal); err != nil {
			return err
		}
	}
}
