#!/usr/bin/env bash
# Process 1 of a node, 10.77.0.1, whose only route leads to the test. It starts containerd and a kubelet,
# prints "started", and waits for standard input to end.
# shellcheck disable=SC2154 # /environment sets name and registry
set -euo pipefail
. /environment
export PATH=/tools/kubernetes/bin:/tools/debian/containerd/usr/bin:/usr/sbin:/usr/bin:/sbin:/bin
hostname "$name"
echo "127.0.0.1 localhost $name" >/etc/hosts
: >/etc/resolv.conf
echo "root:x:0:0::/root:/bin/bash" >/etc/passwd
echo 0123456789abcdef0123456789abcdef >/etc/machine-id
ip link set lo up
ip address add 10.77.0.1/24 dev eth0
ip link set eth0 up

mkdir -p /etc/{containerd,cni/net.d}
cat >/etc/containerd/config.toml <<EOT
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "$registry/pause:latest"
restrict_oom_score_adj = true
disable_apparmor = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "/tools/debian/containerd/usr/lib/cni"
[plugins."io.containerd.grpc.v1.cri".registry.mirrors."$registry"]
endpoint = ["http://$registry"]
EOT
cat >/etc/cni/net.d/pods.conflist <<EOT
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "ipam": {"type": "host-local", "subnet": "10.244.0.0/24"}}]}
EOT
cat >/kubelet.yaml <<EOT
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: cgroupfs
protectKernelDefaults: true
makeIPTablesUtilChains: false
failSwapOn: false
oomScoreAdj: 0
syncFrequency: 5s
localStorageCapacityIsolation: false
evictionHard: {memory.available: "0%", nodefs.available: "0%", nodefs.inodesFree: "0%", imagefs.available: "0%"}
imageGCHighThresholdPercent: 100
EOT
sed -i 's|server: "https://127.0.0.1|tls-server-name: 127.0.0.1, server: "https://10.77.0.2|' /kubeconfig

containerd >/containerd.log 2>&1 </dev/null &
{
	until [ -S /run/containerd/containerd.sock ]; do sleep 0.2; done
	exec kubelet --config=/kubelet.yaml --kubeconfig=/kubeconfig --node-ip=10.77.0.1 \
		--node-labels=paddock.dev/compute=true --register-with-taints=paddock.dev/compute:NoSchedule
} >/kubelet.log 2>&1 </dev/null &

echo started
while read -r _; do :; done
