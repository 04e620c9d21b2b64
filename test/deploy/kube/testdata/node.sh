#!/usr/bin/env bash
# Process 1 of the node: starts a one-node Kubernetes, prints "started", and waits for
# standard input to end. The node is 10.77.0.1, and the test 10.77.0.2. It has no default route.
set -euo pipefail
. /environment
ip=10.77.0.1 pki=/etc/kubernetes/pki
cd /var/log
start() { "$@" >"$1.log" 2>&1 </dev/null & }

hostname node
echo "127.0.0.1 localhost node" >/etc/hosts
echo "nameserver 10.77.0.2" >/etc/resolv.conf
echo "root:x:0:0::/root:/bin/bash" >/etc/passwd
echo "root:x:0:" >/etc/group
echo 0123456789abcdef0123456789abcdef >/etc/machine-id
ip link set lo up
ip address add $ip/24 dev eth0
ip link set eth0 up
ip route add 10.96.0.0/24 dev eth0
echo 1 >/proc/sys/net/ipv4/ip_forward

mkdir -p /etc/{containerd,containers,cni/net.d,kubernetes}
cat >/etc/containers/registries.conf <<EOT
[[registry]]
location = "$REGISTRY"
insecure = true
EOT
echo '{"default": [{"type": "insecureAcceptAnything"}]}' >/etc/containers/policy.json
cat >/etc/containerd/config.toml <<EOT
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "$REGISTRY/pause:latest"
restrict_oom_score_adj = true
disable_apparmor = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "/tools/debian/containerd/usr/lib/cni"
[plugins."io.containerd.grpc.v1.cri".registry.mirrors."$REGISTRY"]
endpoint = ["http://$REGISTRY"]
EOT
cat >/etc/cni/net.d/pods.conflist <<EOT
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isGateway": true, "hairpinMode": true,
 "ipam": {"type": "host-local", "subnet": "10.244.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}
EOT
start containerd

cat >/etc/kubernetes/kubeadm.yaml <<EOT
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: $ip}
nodeRegistration: {name: node, criSocket: "unix:///run/containerd/containerd.sock"}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: $(kubeadm version -o short | grep -o '^v[0-9.]*')
encryptionAlgorithm: ECDSA-P256
networking: {serviceSubnet: 10.96.0.0/24}
EOT
for phase in certs kubeconfig; do kubeadm init phase $phase all --config /etc/kubernetes/kubeadm.yaml >>kubeadm.log 2>&1; done
start etcd --data-dir /run/etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379
start kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address=$ip --bind-address=$ip --allow-privileged \
	--authorization-mode=Node,RBAC --client-ca-file=$pki/ca.crt --tls-cert-file=$pki/apiserver.crt --tls-private-key-file=$pki/apiserver.key \
	--service-account-issuer=https://kubernetes.default.svc --service-account-key-file=$pki/sa.pub --service-account-signing-key-file=$pki/sa.key \
	--service-cluster-ip-range=10.96.0.0/24 --kubelet-preferred-address-types=InternalIP \
	--kubelet-client-certificate=$pki/apiserver-kubelet-client.crt --kubelet-client-key=$pki/apiserver-kubelet-client.key
until kubectl get --raw /readyz >/dev/null 2>&1; do
	status=0
	read -r -t 1 _ || status=$?
	[ $status != 1 ] || exit 0 # the test has ended
done

start kube-controller-manager --kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0 \
	--service-account-private-key-file=$pki/sa.key --root-ca-file=$pki/ca.crt --node-monitor-grace-period=20m
start kube-scheduler --kubeconfig="$KUBECONFIG" --leader-elect=false --secure-port=0
cat >/etc/kubernetes/kubelet.yaml <<EOT
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs
protectKernelDefaults: true
makeIPTablesUtilChains: false
failSwapOn: false
oomScoreAdj: 0
clusterDomain: cluster.local
clusterDNS: [$ip]
runtimeRequestTimeout: 15m
localStorageCapacityIsolation: false
evictionHard: {memory.available: "0%", nodefs.available: "0%", nodefs.inodesFree: "0%", imagefs.available: "0%"}
imageGCHighThresholdPercent: 100
authentication: {x509: {clientCAFile: $pki/ca.crt}}
authorization: {mode: AlwaysAllow}
EOT
start kubelet --config=/etc/kubernetes/kubelet.yaml --kubeconfig=/etc/kubernetes/kubelet.conf --node-ip=$ip
start kube-proxy --kubeconfig="$KUBECONFIG" --proxy-mode=nftables --conntrack-max-per-core=0 --oom-score-adj=0 --masquerade-all
cat >/etc/Corefile <<EOT
cluster.local:53 {
	bind $ip
	kubernetes cluster.local {
		kubeconfig $KUBECONFIG kubernetes-super-admin@kubernetes
	}
}
EOT
start coredns -conf /etc/Corefile

echo started
while read -r _; do :; done
