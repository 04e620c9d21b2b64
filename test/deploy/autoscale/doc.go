// Package autoscale tests the protection and scaling of nodes against a real Kubernetes control plane, with real
// hosts. A node whose guards must run has a real kubelet. The others are only API objects, and the test acts as the autoscaler.
package autoscale
