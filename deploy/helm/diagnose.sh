#!/bin/sh
# Prints the state, events and recent logs of a release. It reads no Secret.
# usage: diagnose.sh [NAMESPACE [RELEASE]]; both default to paddock.
set -u
namespace=${1:-paddock} selector=app.kubernetes.io/instance=${2:-paddock}
show() {
	printf '\n### kubectl %s\n' "$*"
	kubectl --namespace "$namespace" "$@" 2>&1
}

pods=$(kubectl --namespace "$namespace" get pods --selector "$selector" --output name) || exit 1
show get nodes --output wide --label-columns paddock.dev/compute
show get deployments,daemonsets,statefulsets,pods,services,persistentvolumeclaims --selector "$selector" --output wide
show get events --field-selector type=Warning
show get configmaps --selector "$selector" --output yaml
for pod in $pods; do
	show logs "$pod" --tail 200
	show logs "$pod" --tail 50 --previous
	case $pod in *-cubelet-*) show exec "$pod" -- paddock doctor ;; esac
done
exit 0
