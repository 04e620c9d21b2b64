package ctlcmd

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/paddock-dev/paddock/cmd/paddock/internal/cli"
	"github.com/paddock-dev/paddock/cmd/paddock/internal/clitest"
	pb "github.com/paddock-dev/paddock/control/controlpb"
)

func TestCtlFlagsBecomeRequests(t *testing.T) {
	t.Setenv("PADDOCK_EPOCH", "7")
	for line, want := range map[string]proto.Message{
		"--epoch 2 --operation o --kind sandbox_ensure": &pb.PlanEffectRequest{Epoch: 2, OperationId: "o", Kind: 1},
		"--sequence 18446744073709551615 --event @-":    &pb.TakeOverNodeEventRequest{Epoch: 7, Sequence: 1<<64 - 1, Event: []byte{0xff}},
		"--skip-run a,b":                                 &pb.ClaimThreadCommandsRequest{Epoch: 7, Limit: 100, SkipRunIds: []string{"a", "b"}},
		`--checksums {"k":"v"}`:                          &pb.GrantRevisionUploadRequest{Epoch: 7, Checksums: map[string]string{"k": "v"}},
		`--events [{"sequence":1}]`:                      &pb.TakeOverThreadEventsRequest{Epoch: 7, Events: []*pb.ThreadEvent{{Sequence: 1}}},
		`--request {"epoch":3,"idle":true} --idle=false`: &pb.ReportNodeIdleRequest{Epoch: 3},
	} {
		c, m := &cobra.Command{}, want.ProtoReflect().Descriptor()
		addRequestFlags(c, m)
		clitest.Must(t, c.ParseFlags(strings.Fields(line)))
		got, err := (&ctl{App: &cli.App{Stdin: strings.NewReader("\xff")}}).readRequest(c.Flags(), m)
		if err != nil || !proto.Equal(got, want) {
			t.Errorf("%s: %v, %v", line, got, err)
		}
	}
}

func TestCtlMessagesAreReadAsText(t *testing.T) {
	for text, want := range map[string]string{"\ufeff{\"epoch\": 1}": "", "{\n\"epoch\": 1,\n}": "not JSON (line 3: ", "{\"a\": \"\xe9\"}": "line 1: the text is not UTF-8"} {
		c := &cobra.Command{}
		m := (&pb.WatchRequest{}).ProtoReflect().Descriptor()
		addRequestFlags(c, m)
		clitest.Must(t, c.Flags().Set("request", "@-"))
		_, err := (&ctl{App: &cli.App{Stdin: strings.NewReader(text)}}).readRequest(c.Flags(), m)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v; want %q", text, err, want)
		}
	}
}
