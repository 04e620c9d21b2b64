package render

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"github.com/paddock-dev/paddock/internal/platform/config"
	"github.com/paddock-dev/paddock/test/service"
	"github.com/paddock-dev/paddock/test/tier"
)

// object has the fields of Kubernetes objects that the tests read.
type object struct {
	Kind     string
	Metadata metadata
	Data     map[string]string
	Spec     struct {
		Replicas int
		Strategy struct{ Type string }
		Template struct {
			Metadata metadata
			Spec     pod
		}
	}
	source string // the YAML document
}

type metadata struct {
	Name                string
	Labels, Annotations map[string]string
}

type pod struct {
	NodeSelector map[string]string `yaml:"nodeSelector"`
	Affinity     map[string]any
	Containers   []struct {
		Image string
		Env   []struct {
			Name, Value string
			ValueFrom   struct {
				SecretKeyRef secretRef `yaml:"secretKeyRef"`
				FieldRef     struct {
					FieldPath string `yaml:"fieldPath"`
				} `yaml:"fieldRef"`
			} `yaml:"valueFrom"`
		}
	}
	Volumes []struct {
		Name      string
		Projected struct {
			Sources []struct {
				ConfigMap struct{ Name string } `yaml:"configMap"`
				Secret    struct {
					Name  string
					Items []struct{ Key, Path string }
				}
			}
		}
	}
}

type secretRef struct {
	Name, Key string
	Optional  bool
}

// release holds rendered objects by "Kind/name".
type release map[string]object

func helm(t *testing.T, values string, args ...string) (string, error) {
	t.Helper()
	tier.Integration(t)
	program, err := service.Program("helm")
	must(t, err)
	var stderr bytes.Buffer
	c := exec.CommandContext(t.Context(), program, append(args, Source("deploy", "helm", "paddock"), "--values", "-")...)
	c.Env, c.Stdin, c.Stderr = []string{"HOME=" + t.TempDir()}, strings.NewReader(values), &stderr
	out, err := c.Output()
	if err != nil {
		return "", fmt.Errorf("%w\n%s%s", err, out, &stderr)
	}
	return string(out), nil
}

func template(t *testing.T, values string) release {
	t.Helper()
	text, err := helm(t, values, "template", "paddock", "--namespace", "agents")
	must(t, err)
	r := release{}
	for source := range strings.SplitSeq(text, "\n---\n") {
		o := object{source: source}
		if err := yaml.Unmarshal([]byte(source), &o); err != nil && !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}
		key := o.Kind + "/" + o.Metadata.Name
		if _, twice := r[key]; twice {
			t.Errorf("%s is rendered twice", key)
		}
		r[key] = o
	}
	return r
}

func (r release) get(t *testing.T, key string) object {
	t.Helper()
	o, ok := r[key]
	if !ok {
		t.Fatalf("%s is not rendered", key)
	}
	return o
}

func (r release) workload(t *testing.T, role string) object {
	t.Helper()
	if role == "cubelet" {
		return r.get(t, "DaemonSet/paddock-cubelet")
	}
	return r.get(t, "Deployment/paddock-"+role)
}

// secret returns a value of a rendered Secret. One named own-* stands for a user's, and has every key.
func (r release) secret(t *testing.T, ref secretRef) string {
	t.Helper()
	if strings.HasPrefix(ref.Name, "own-") {
		return fmt.Sprintf("e2b_%032x", ref.Name+"/"+ref.Key)
	}
	value, err := base64.StdEncoding.DecodeString(r.get(t, "Secret/"+ref.Name).Data[ref.Key])
	if err != nil || len(value) == 0 && !ref.Optional {
		t.Fatalf("Secret %s has no key %s: %v", ref.Name, ref.Key, err)
	}
	return string(value)
}

// config loads a role's configuration from the file and the environment that its pod gets.
func (r release) config(t *testing.T, role string) config.Config {
	t.Helper()
	p, file := r.workload(t, role).Spec.Template.Spec, filepath.Join(t.TempDir(), "paddock.yaml")
	for _, source := range p.Volumes[0].Projected.Sources {
		if name := source.ConfigMap.Name; name != "" {
			must(t, os.WriteFile(file, []byte(r.get(t, "ConfigMap/"+name).Data["paddock.yaml"]), 0o600))
		}
		for _, item := range source.Secret.Items {
			if source.Secret.Name != "paddock-proxy-tls" { // cert-manager writes it
				r.secret(t, secretRef{Name: source.Secret.Name, Key: item.Key})
			}
		}
	}
	var environ []string
	for _, e := range p.Containers[0].Env {
		value := e.Value + map[string]string{"spec.nodeName": "node-1", "status.hostIP": "192.0.2.1"}[e.ValueFrom.FieldRef.FieldPath]
		if ref := e.ValueFrom.SecretKeyRef; ref.Name != "" {
			value = r.secret(t, ref)
		}
		environ = append(environ, e.Name+"="+value)
	}
	c, notices, err := config.Load(config.LoadOptions{File: file, Environ: environ})
	if err != nil || len(notices) > 0 {
		t.Fatalf("configuration of %s: %v %q", role, err, notices)
	}
	return c
}

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s is %v, want %v", what, got, want)
	}
}

func (o object) has(t *testing.T, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(o.source, text) {
			t.Errorf("%s %s lacks %q:\n%s", o.Kind, o.Metadata.Name, text, o.source)
		}
	}
}
