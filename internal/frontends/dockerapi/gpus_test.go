package dockerapi

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestGPUs(t *testing.T) {
	for requests, want := range map[string]string{
		``:                                      "<nil>",
		`{"Count":-1,"Capabilities":[["gpu"]]}`: "&{1 []}",
		`{"Driver":"nvidia","Count":2,"Options":{"type":"H100|H200"}}`: "&{2 [H100 H200]}",
		`{"DeviceIDs":["0"]}`:                          "Paddock chooses the cards",
		`{"Count":1},{"Count":1}`:                      "more than once",
		`{"Driver":"amd","Count":1}`:                   "other than an NVIDIA card",
		`{"Count":1,"Capabilities":[["gpu","video"]]}`: "for computing",
		`{"Count":1,"Options":{"share":"true"}}`:       "other than type",
	} {
		var b createBody
		if err := json.Unmarshal([]byte(`{"HostConfig":{"DeviceRequests":[`+requests+`]}}`), &b); err != nil {
			t.Fatal(err)
		}
		s := bareServer(Config{})
		err := s.refuseOptions(b.unsupported())
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(s.sandboxRequest(&b, image{}, nil).Containers[0].Resources.GPU)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", requests, got, want)
		}
	}
}
