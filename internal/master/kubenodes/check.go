package kubenodes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/paddock-dev/paddock/internal/fault"
	"github.com/paddock-dev/paddock/internal/platform/id"
)

// Check makes each call that the master makes to the Kubernetes API, with writes as dry runs. Those pass through
// admission and quotas too. It then fails if the guards of a node do not protect it.
func Check(ctx context.Context, credentials, namespace string) error {
	a, err := connect(credentials, namespace)
	if err != nil {
		return err
	}
	defer a.web.CloseIdleConnections()
	a.writeQuery = "?dryRun=All"
	templates, errTemplates := list[podTemplate](ctx, a, a.namespaced+"podtemplates")
	pods, errPods := list[pod](ctx, a, a.namespaced+"pods")
	_, errNodes := list[node](ctx, a, "nodes?limit=1")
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
	for _, p := range pods {
		if p.Metadata.Labels[componentLabel] == guard && p.Metadata.DeletionTimestamp == "" {
			guards[p.Spec.NodeName] = append(guards[p.Spec.NodeName], p)
		}
	}
	return cmp.Or(checkRunning(guards, namespace), checkBudget(ctx, a, guards, namespace))
}

func checkRunning(guards map[string][]pod, namespace string) error {
	exposed := slices.DeleteFunc(slices.Sorted(maps.Keys(guards)), func(node string) bool { return protected(guards[node]) })
	if len(exposed) == 0 {
		return nil
	}
	p := guards[exposed[0]][0]
	reason, detail := cmp.Or(p.Status.Reason, "not started"), p.Status.Message
	for _, c := range p.Status.ContainerStatuses {
		reason, detail = cmp.Or(c.State.Waiting.Reason, reason), cmp.Or(c.State.Waiting.Message, detail)
	}
	message := fmt.Sprintf("node %s is not protected, because its guard %s does not run (%s)",
		exposed[0], p.Metadata.Name, strings.TrimSuffix(reason+": "+fault.Clip(detail, 300), ": "))
	if len(exposed) > 1 {
		message += fmt.Sprintf("; %d nodes in all have no guard that runs", len(exposed))
	}
	return &fault.Error{
		Code: fault.PeerUnavailable, Message: message,
		Remedy: "run `kubectl -n " + namespace + " describe pod " + p.Metadata.Name + "`; if it cannot pull its image, copy the Secrets of image.pullSecrets to that namespace",
	}
}

// checkBudget tries an eviction as a dry run. All guards share one budget, so one of them is enough.
func checkBudget(ctx context.Context, a *api, guards map[string][]pod, namespace string) error {
	all := slices.Concat(slices.Collect(maps.Values(guards))...)
	i := slices.IndexFunc(all, pod.running)
	if i < 0 {
		return nil
	}
	name := all[i].Metadata.Name
	body := fmt.Appendf(nil, `{"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":%q}}`, name)
	err := a.call(ctx, http.MethodPost, a.namespaced+"pods/"+name+"/eviction"+a.writeQuery, body, nil)
	if errors.Is(err, errNotNow) || errors.Is(err, errNotFound) {
		return nil
	}
	return &fault.Error{
		Code: fault.PeerUnavailable, Message: "the budget of namespace " + namespace,
		Cause:  cmp.Or(err, errors.New("the API server would evict the guard "+name+", so no node is protected")),
		Remedy: "run `helm upgrade` to apply the chart's roles, disruption budget and PodTemplates",
	}
}
