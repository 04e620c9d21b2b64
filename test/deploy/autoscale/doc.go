// Package autoscale tests the protection and scaling of nodes against a real Kubernetes control plane, with real
// hosts. The nodes are API objects without a kubelet, and the test acts as the autoscaler.
package autoscale
