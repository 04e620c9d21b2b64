package kubenodes

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/ignore"
	"github.com/paddock-dev/paddock/internal/platform/textfile"
)

// The names of the chart's PodTemplates, and the values of componentLabel on their pods.
const (
	guard       = "guard"
	placeholder = "placeholder"

	componentLabel = "app.kubernetes.io/component"
	// templateAnnotation holds the digest of the template from which a pod was created.
	templateAnnotation = "paddock.dev/template"
)

const maxResponse = 256 << 20

type metadata struct {
	Name, UID           string
	Labels, Annotations map[string]string
	CreationTimestamp   time.Time
	DeletionTimestamp   string
}

type taint struct{ Key, Value string }

type node struct {
	Metadata metadata
	Spec     struct {
		Unschedulable bool
		Taints        []taint
	}
}

func (n *node) deleted() bool { return n.Metadata.DeletionTimestamp != "" }

// cordoned reports whether the node is closed to new pods. Some versions of EKS use a taint for that.
func (n *node) cordoned() bool {
	return n.Spec.Unschedulable || slices.Contains(n.Spec.Taints, taint{Key: "eks.amazonaws.com/nodegroup", Value: "unschedulable"})
}

// leaving reports whether an autoscaler or an operator has begun to remove the node.
func (n *node) leaving() bool {
	return n.deleted() || n.cordoned() || slices.ContainsFunc(n.Spec.Taints, func(t taint) bool {
		return t.Key == "ToBeDeletedByClusterAutoscaler" || t.Key == "karpenter.sh/disrupted"
	})
}

type pod struct {
	Metadata metadata
	Spec     struct {
		NodeName string
	}
	Status struct {
		Phase, Reason, Message string
		ContainerStatuses      []struct {
			State struct {
				Waiting struct{ Reason, Message string }
			}
		}
	}
}

func (p pod) running() bool { return p.Status.Phase == "Running" }

type podTemplate struct {
	Metadata metadata
	Template struct {
		Metadata metadata
		Spec     map[string]any
	}
}

func (t podTemplate) digest() string {
	text, _ := json.Marshal(t.Template) // it was decoded from JSON
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:8])
}

// api calls the Kubernetes API as the pod's service account.
type api struct {
	web        *http.Client
	url, token string
	namespaced string // the prefix of paths in the namespace
	writeQuery string // follows the paths of writes
}

// connect reads the credentials, which the kubelet replaces from time to time.
func connect(dir, namespace string) (*api, error) {
	server, port := os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")
	if server == "" || port == "" {
		return nil, fault.New(fault.InvalidInput, "master.kubernetes_namespace needs KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT, which a pod has")
	}
	token, err := textfile.ReadFile(filepath.Join(dir, "token"))
	if err != nil {
		return nil, fault.Wrap(fault.InvalidInput, err, "master.kubernetes_credentials")
	}
	trust, err := client.TrustCA(filepath.Join(dir, "ca.crt"))
	if err != nil {
		return nil, err
	}
	return &api{
		web: &http.Client{Transport: &http.Transport{TLSClientConfig: trust}, Timeout: 30 * time.Second},
		url: "https://" + net.JoinHostPort(server, port) + "/api/v1/", token: strings.TrimSpace(string(token)), namespaced: "namespaces/" + namespace + "/",
	}, nil
}

var (
	errNotFound = errors.New("not found")
	errNotNow   = errors.New("429 Too Many Requests") // also how a disruption budget refuses an eviction
)

func (a *api) call(ctx context.Context, method, path string, body []byte, out any) error {
	req, err := http.NewRequestWithContext(ctx, method, a.url+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+a.token)
	req.Header.Set("Content-Type", "application/json")
	resp, err := a.web.Do(req)
	if err == nil {
		defer resp.Body.Close()
		err = decode(resp, out)
	}
	if err != nil {
		return fault.Wrap(fault.PeerUnavailable, err, "Kubernetes API: %s %s", method, path)
	}
	return nil
}

func decode(resp *http.Response, out any) error {
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	switch {
	case err != nil:
		return err
	case resp.StatusCode == http.StatusNotFound:
		return errNotFound
	case resp.StatusCode == http.StatusTooManyRequests:
		return errNotNow
	case resp.StatusCode >= http.StatusMultipleChoices:
		var status struct{ Message string }
		_ = json.Unmarshal(text, &status) // a proxy's error has no message
		return errors.New(resp.Status + ": " + fault.Clip(status.Message, 512))
	case out == nil:
		return nil
	}
	return json.Unmarshal(text, out)
}

func list[T any](ctx context.Context, a *api, path string) ([]T, error) {
	var page struct{ Items []T }
	err := a.call(ctx, http.MethodGet, path, nil, &page)
	return page.Items, err
}

// createPod leaves the choice of a node to the scheduler if nodeName is empty.
func (a *api) createPod(ctx context.Context, t podTemplate, nodeName string) error {
	spec := map[string]any{"nodeName": nodeName}
	maps.Copy(spec, t.Template.Spec)
	annotations := map[string]string{templateAnnotation: t.digest()}
	maps.Copy(annotations, t.Template.Metadata.Annotations)
	meta := map[string]any{"generateName": t.Metadata.Name + "-", "labels": t.Template.Metadata.Labels, "annotations": annotations}
	// Without a controller, kubectl drain would refuse the pod instead of waiting for it.
	meta["ownerReferences"] = []any{map[string]any{"apiVersion": "v1", "kind": "PodTemplate", "name": t.Metadata.Name, "uid": t.Metadata.UID, "controller": true}}
	body, err := json.Marshal(map[string]any{"metadata": meta, "spec": spec})
	if err != nil {
		return err
	}
	return a.call(ctx, http.MethodPost, a.namespaced+"pods"+a.writeQuery, body, nil)
}

func (a *api) deletePod(ctx context.Context, name string) error {
	return ignore.Error(a.call(ctx, http.MethodDelete, a.namespaced+"pods/"+name+a.writeQuery, nil, nil), errNotFound)
}
