package decode_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/decode"
	"github.com/paddock-dev/paddock/internal/platform/decode/decodetest"
	"github.com/paddock-dev/paddock/internal/roleapi"
	"github.com/paddock-dev/paddock/test/tier"
)

type Embedded struct {
	Words []string `json:"words"`
	Text  int      `json:"text"` // hidden by sample.Text
}

// sample has every kind of field.
type sample struct {
	Embedded
	Text   string              `json:"text"`
	Flag   *bool               `json:"flag"`
	Small  int32               `json:"small"`
	Count  uint32              `json:"count"`
	Ratio  float64             `json:"ratio"`
	Data   []byte              `json:"data"`
	At     *time.Time          `json:"at"`
	Ports  *[]int32            `json:"ports"`
	Env    map[string]string   `json:"env"`
	Groups map[string][]string `json:"groups"`
	Pairs  []client.KeyValue   `json:"pairs"`
	Grid   [][]int             `json:"grid" max:"2,3"`
	Any    any                 `json:"any"`
	Raw    []json.RawMessage   `json:"raw"`
	Next   *sample             `json:"next"`
	Secret string              `json:"-"`
}

var goWords = regexp.MustCompile(`Go (struct|value)|roleapi\.|decode_test\.|Embedded|HostUsage|\[\]string|map\[|u?int(32|64)|float64`)

func TestErrorsNameTheFieldAndWhatIsExpected(t *testing.T) {
	for body, want := range map[string]string{
		`[]`:                               "request body must be an object, not an array",
		`{"text":8080}`:                    "text must be a string, not the number 8080",
		`{"words":["a",true]}`:             "words[1] must be a string, not true",
		`{"WORDS":"a"}`:                    "WORDS must be an array, not this string",
		`{"pairs":[{},{"value":1.5}]}`:     "pairs[1].value must be a string, not the number 1.5",
		`{"env":{"A\u001b":{}}}`:           `env.A\x1b must be a string, not an object`,
		`{"next":{"flag":"yes"}}`:          "next.flag must be true or false",
		`{"small":2147483648}`:             "small must be an integer of at most 32 bits",
		`{"count":-1}`:                     "count must be an integer from 0 to 4294967295",
		`{"ratio":1e999}`:                  "ratio must be a number",
		`{"data":"no base64"}`:             "data must be a base64 string",
		`{"at":"today"}`:                   "at must be a timestamp",
		`{"grid":[[],[],[],[]]}`:           "grid has 4 entries, at most 2",
		`{"gr\u0069d":[[1],[1,2,3,4]]}`:    "grid[1] has 4 entries, at most 3",
		`{"text":"a",}`:                    "not valid JSON for this endpoint (byte 13)",
		`{"pairs":[` + many("{}") + `]}`:   "pairs has too many entries: a request of 900011 bytes may take at most 14697306 bytes",
		nested(`{"next":`, "{}", "}", 200): "next is nested more than 100 levels deep",
	} {
		_, err := decode.JSON([]byte(body), new(sample))
		if !errors.Is(err, fault.InvalidInput) || !strings.Contains(err.Error(), want) || goWords.MatchString(err.Error()) {
			t.Errorf("%.60s: got %v, want %s", body, err, want)
		}
	}
	// This type has a decoder of its own, and an embedded struct.
	_, err := decode.JSON([]byte(`{"cpu_type":1}`), new(roleapi.HostStatusRequest))
	if err == nil || !strings.HasPrefix(err.Error(), "cpu_type must be a string") {
		t.Errorf("got %v", err)
	}
}

func many(entry string) string { return strings.Repeat(entry+",", 299_999) + entry }

func nested(open, middle, end string, depth int) string {
	return strings.Repeat(open, depth) + middle + strings.Repeat(end, depth)
}

// denseEnv returns n variables with the shortest names and no values.
func denseEnv(n int) map[string]string {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	env := make(map[string]string, n)
	for i := range n {
		env[string([]byte{letters[i%52], letters[i/52%52], letters[i/52/52]})] = ""
	}
	return env
}

func TestDenseValidRequestsAreDecodedWithinTheBound(t *testing.T) {
	one := client.SandboxCreateRequest{Labels: map[string]string{"a": ""}, Containers: []client.Container{{Args: make([]string, 17)}}}
	full := make([]client.SandboxCreateRequest, client.MaxBatch)
	for i := range full {
		full[i] = one
	}
	for name, want := range map[string]client.SandboxBatchRequest{
		"arguments": {Requests: slices.Repeat([]client.SandboxCreateRequest{{Containers: []client.Container{{Args: make([]string, 32_768)}}}}, 10)},
		"variables": {Requests: slices.Repeat([]client.SandboxCreateRequest{{Envs: denseEnv(10_000)}}, 11)},
		"requests":  {Requests: full},
	} {
		body, err := json.Marshal(want)
		if err != nil {
			t.Fatal(err)
		}
		var got client.SandboxBatchRequest
		over := decodetest.Within(len(body), func() { _, err = decode.JSON(body, &got) })
		if over != nil || err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %v, %v", name, over, err)
		}
	}
	var got client.SandboxBatchRequest
	if _, err := decode.JSON([]byte(`{"requests":[`+strings.Repeat("{},", 999)+`{}]}`), &got); err != nil || len(got.Requests) != 1000 {
		t.Errorf("%d empty requests: %v", len(got.Requests), err)
	}
}

func TestHostileJSONStaysWithinTheBound(t *testing.T) {
	tier.Slice(t)
	for name, body := range decodetest.JSON(reflect.TypeFor[sample](), 512<<10, nil) {
		if err := decodetest.Within(len(body), func() { _, _ = decode.JSON(body, new(sample)) }); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestStrictObject(t *testing.T) {
	for body, want := range map[string]string{
		`{"a":{"a":[{"a":1},{"a":1e300}]}}`:     "",
		`{"a":1,"b":2,"\u0041":3}`:              `duplicate key "a"`,
		`{"a":[{"\ud83d\udc0e":1,"🐎":2}]}`:      "duplicate key",
		`{"a":1e999}`:                           "out of range",
		`{"a":` + nested("[", "", "]}", 1):      "",
		`{"a":` + nested("[", "", "]", 4) + "}": "too deeply",
		"{\"a\":\"\xff\"}":                      "UTF-8",
		`[]`:                                    "not a single JSON object",
		``:                                      "not a single JSON object",
	} {
		err := decode.StrictObject([]byte(body), 4, strings.ToLower)
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", body, err, want)
		}
	}
}

// FuzzJSON compares JSON with encoding/json: it accepts the same input, apart from
// its limits, and gives the same value.
func FuzzJSON(f *testing.F) {
	types := []any{
		sample{},
		client.SandboxBatchRequest{},
		client.TemplateCreateRequest{},
		client.FromImageRequest{},
		client.ExecRequest{},
		client.SandboxUpdateRequest{},
		roleapi.HostRegisterRequest{},
		roleapi.HostStatusRequest{},
		roleapi.JobReport{},
		roleapi.TCBuildRequest{},
	}
	for i, v := range types {
		n := 0
		for _, body := range decodetest.JSON(reflect.TypeOf(v), 100, nil) {
			if n++; len(body) < 300 && (i == 0 || n%5 == 0) {
				f.Add(uint8(i), body)
			}
		}
	}
	f.Add(uint8(0), []byte(`{"TEXT":"\u00e9\"","wordſ":["a",null],"data":"AA==","at":"2026-01-02T15:04:05Z","ports":[],"next":{"next":null,"env":{}}}`))
	f.Add(uint8(0), []byte(`{"pairs":[{"key":"a"},{"key":"b"}],"pairs":[{"value":"c"}],"grid":[null,[1]],"raw":[null, {} ],"data":[1,2],"-":1}`))
	decode.AlwaysReserve(f)
	limit := regexp.MustCompile(`entries, at most|too many entries|levels deep|may restrict access`)
	f.Fuzz(func(t *testing.T, which uint8, body []byte) {
		of := reflect.TypeOf(types[int(which)%len(types)])
		got, want := reflect.New(of).Interface(), reflect.New(of).Interface()
		_, err := decode.JSON(body, got)
		reference := json.Unmarshal(body, want)
		switch {
		case err == nil && (reference != nil || !reflect.DeepEqual(got, want)):
			t.Fatalf("got %+v, want %+v, %v", got, want, reference)
		case err != nil && reference == nil && !limit.MatchString(err.Error()):
			t.Fatalf("valid input: %v", err)
		case err != nil && (!errors.Is(err, fault.InvalidInput) || strings.Contains(err.Error(), "json: cannot unmarshal")):
			t.Fatalf("error: %v", err)
		}
		if decode.StrictObject(body, 48, strings.ToLower) == nil && json.Unmarshal(body, new(map[string]any)) != nil {
			t.Fatal("StrictObject accepted a non-object")
		}
	})
}

func BenchmarkSmallRequest(b *testing.B) {
	body := []byte(`{"requestID":"req-0123456789ab","sandbox_id":"sbx-0123456789ab","command":["sh","-c","echo hello"],"envs":{"A":"b"},"timeout_ms":60000}`)
	b.Run("bounded", func(b *testing.B) {
		for b.Loop() {
			_, _ = decode.JSON(body, new(client.ExecRequest))
		}
	})
	b.Run("standard", func(b *testing.B) {
		for b.Loop() {
			_ = json.Unmarshal(body, new(client.ExecRequest))
		}
	})
}
