package kubenodes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/paddock-dev/paddock/client"
	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/id"
	"github.com/paddock-dev/paddock/internal/sandboxes/host"
)

// Check makes each call that the master makes to the Kubernetes API, with writes as dry runs. Those pass through
// admission and quotas too. It then fails if one of the hosts lacks a guard, or if the guards of a node do not protect it.
func Check(ctx context.Context, credentials, namespace string, hosts []client.Host) error {
	a, err := connect(credentials, namespace)
	if err != nil {
		return err
	}
	defer a.web.CloseIdleConnections()
	a.writeQuery = "?dryRun=All"
	templates, errTemplates := list[podTemplate](ctx, a, a.namespaced+"podtemplates")
	pods, errPods := list[pod](ctx, a, a.namespaced+"pods")
	nodes, errNodes := list[*node](ctx, a, "nodes")
	errs := []error{errTemplates, errPods, errNodes, a.deletePod(ctx, id.New("absent-"))}
	for _, t := range templates {
		errs = append(errs, a.createPod(ctx, t, ""))
	}
	if errTemplates == nil && !slices.ContainsFunc(templates, func(t podTemplate) bool { return t.Metadata.Name == guard }) {
		errs = append(errs, errors.New("the PodTemplate "+guard+" is missing"))
	}
	if err := errors.Join(errs...); err != nil {
		return &fault.Error{
			Code: fault.PeerUnavailable, Message: "namespace " + namespace, Cause: err,
			Remedy: "apply the chart's roles, quota and PodTemplates: the master lists nodes, and in this namespace lists podtemplates and lists, creates and deletes pods",
		}
	}
	guards := map[string][]pod{}
	for _, name := range neededNodes(hosts, nodes) {
		guards[name] = nil
	}
	for _, p := range pods {
		if p.Metadata.Labels[componentLabel] == guard && p.Metadata.DeletionTimestamp == "" {
			guards[p.Spec.NodeName] = append(guards[p.Spec.NodeName], p)
		}
	}
	return cmp.Or(checkRunning(guards, namespace), checkBudget(ctx, a, guards, namespace))
}

// neededNodes returns the names of the nodes whose hosts have not been drained.
func neededNodes(hosts []client.Host, nodes []*node) (names []string) {
	byName := map[string]*node{}
	for _, n := range nodes {
		byName[n.Metadata.Name] = n
	}
	var members []*member
	for _, h := range hosts {
		m := &member{health: host.Health(h.Health), released: h.Drain != nil && h.Drain.State == string(host.Drained)}
		m.ID = host.ID(h.NodeID)
		m.HeartbeatAt, _ = time.Parse(time.RFC3339, h.HeartbeatAt) // the master has formatted it
		members = append(members, m)
	}
	assignNodes(members, byName)
	for _, m := range members {
		if m.node != nil && !m.released {
			names = append(names, m.node.Metadata.Name)
		}
	}
	return names
}

func checkRunning(guards map[string][]pod, namespace string) error {
	exposed := slices.DeleteFunc(slices.Sorted(maps.Keys(guards)), func(node string) bool { return protected(guards[node]) })
	if len(exposed) == 0 {
		return nil
	}
	var total string
	if len(exposed) > 1 {
		total = fmt.Sprintf("; %d nodes in all have no guard that runs", len(exposed))
	}
	if len(guards[exposed[0]]) == 0 {
		return &fault.Error{
			Code: fault.PeerUnavailable, Message: "node " + exposed[0] + " is not protected, because it has no guard" + total,
			Remedy: "look for `failed to protect or request Kubernetes nodes` in the masters' logs, and run `kubectl -n " + namespace + " get events`",
		}
	}
	p := guards[exposed[0]][0]
	reason, detail := cmp.Or(p.Status.Reason, "not started"), p.Status.Message
	for _, c := range p.Status.ContainerStatuses {
		reason, detail = cmp.Or(c.State.Waiting.Reason, reason), cmp.Or(c.State.Waiting.Message, detail)
	}
	message := fmt.Sprintf("node %s is not protected, because its guard %s does not run (%s)",
		exposed[0], p.Metadata.Name, strings.TrimSuffix(reason+": "+fault.Clip(detail, 300), ": "))
	return &fault.Error{
		Code: fault.PeerUnavailable, Message: message + total,
		Remedy: "run `kubectl -n " + namespace + " describe pod " + p.Metadata.Name + "`; if it cannot pull its image, copy the Secrets of image.pullSecrets to that namespace",
	}
}

func checkBudget(ctx context.Context, a *api, guards map[string][]pod, namespace string) error {
	name, err := evictableGuard(ctx, a, guards)
	if name == "" && err == nil {
		return nil
	}
	return &fault.Error{
		Code: fault.PeerUnavailable, Message: "the budget of namespace " + namespace,
		Cause:  cmp.Or(err, errors.New("the API server would evict the guard "+name+", so the nodes are not protected")),
		Remedy: "apply the chart's roles, disruption budget and PodTemplates; then no guard may be ready in `kubectl -n " + namespace + " get pods -o wide`, so find out why the master has not replaced one that is",
	}
}
