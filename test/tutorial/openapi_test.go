package tutorial_test

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/paddock-dev/paddock/internal/platform/openapi"
	"github.com/paddock-dev/paddock/internal/platform/openapi/openapitest"
	"github.com/paddock-dev/paddock/test/cluster"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// TestOpenAPIExamples makes the calls of api/examples in order, and compares the responses.
func TestOpenAPIExamples(t *testing.T) {
	tier.Integration(t)
	c := cluster.New(t, cluster.Options{})
	actual := substitutions{
		"registry.example/app:1":           service.GitImage(t, c.Registry),
		"https://git.example.com/site.git": c.Git.URL(cluster.Repo),
		"opencode":                         cluster.Agent,
		"gpt":                              cluster.Model,
		"Add a footer":                     "write footer.html Example Inc.",
	}
	for _, e := range append(openapitest.Examples(t, repository, "master"), openapitest.Examples(t, repository, "workspace")...) {
		last := ""
		c.Eventually(e.Operation, func() bool {
			status, body := call(t, c, e, actual)
			learned := maps.Clone(actual)
			err := learned.match("", values(encode(c, e.Response)), values(body))
			switch {
			case status != e.Status || err != nil && !strings.HasPrefix(e.Operation, "GET "): // a GET may wait for a job or a run
				t.Fatalf("%s: status %d: %v\n%s", e.Operation, status, err, body)
			case err == nil:
				actual = learned
			case err.Error() != last:
				last = err.Error()
				t.Logf("%s: %v", e.Operation, err)
			}
			return err == nil
		})
	}
}

func call(t *testing.T, c *cluster.Cluster, e openapi.Example, actual substitutions) (int, string) {
	method, path, _ := strings.Cut(e.Operation, " ")
	query := url.Values{}
	for name, value := range e.Parameters {
		if strings.Contains(path, "{"+name+"}") {
			path = strings.ReplaceAll(path, "{"+name+"}", actual.of(value))
		} else {
			query.Set(name, actual.of(value))
		}
	}
	body := encode(c, e.Request)
	for example, value := range actual {
		body = strings.ReplaceAll(body, fmt.Sprintf("%q", example), fmt.Sprintf("%q", value))
	}
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+c.Getenv("PADDOCK_MASTER_LISTEN")+path+"?"+query.Encode(), strings.NewReader(body))
	c.Check(err)
	req.Header.Set("X-API-KEY", c.APIKey)
	req.Header.Set("Idempotency-Key", rand.Text())
	if _, raw := e.Request.(string); !raw {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := http.DefaultClient.Do(req)
	c.Check(err)
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	c.Check(err)
	return resp.StatusCode, string(got)
}

// encode returns an example's body as it is on the wire.
func encode(c *cluster.Cluster, body any) string {
	if text, raw := body.(string); raw || body == nil {
		return text
	}
	text, err := json.Marshal(body)
	c.Check(err)
	return string(text)
}

// values returns the JSON values in a body, or else its text.
func values(body string) (list []any) {
	for d := json.NewDecoder(strings.NewReader(body)); ; {
		var v any
		if err := d.Decode(&v); errors.Is(err, io.EOF) {
			return list
		} else if err != nil {
			return []any{body}
		}
		list = append(list, v)
	}
}

// substitutions maps the IDs and names in the examples to those of the cluster.
type substitutions map[string]string

func (s substitutions) of(example string) string {
	if value, ok := s[example]; ok {
		return value
	}
	return example
}

var (
	idField = regexp.MustCompile(`(^id|_id|Id)$`)
	// Only the types of these fields are compared.
	varyingField = regexp.MustCompile(`(_at|At|Tokens)$|^(requestID|pid|version|size_bytes|milliseconds|requests)$`)
)

// match checks that got has all that the example shows, and learns the IDs that it sees for the first time.
func (s substitutions) match(field string, want, got any) error {
	mismatch := fmt.Errorf("%s is %v, and in the example %v", field, got, want)
	if reflect.TypeOf(want) != reflect.TypeOf(got) {
		return mismatch
	}
	switch example := want.(type) {
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(example)) {
			if err := s.match(name, example[name], got.(map[string]any)[name]); err != nil {
				return err
			}
		}
		return nil
	case []any:
		if len(example) != len(got.([]any)) {
			return mismatch
		}
		for i, item := range got.([]any) {
			if err := s.match(field, example[i], item); err != nil {
				return err
			}
		}
		return nil
	case string:
		if _, known := s[example]; !known && example != "" && idField.MatchString(field) {
			s[example] = got.(string)
		}
		want = s.of(example)
	}
	if want != got && !varyingField.MatchString(field) {
		return mismatch
	}
	return nil
}
