// Package kube installs the packaged chart and image on a real one-node Kubernetes, which
// runs in namespaces with no way out. `make test-deploy` runs it.
package kube
