#!/bin/sh
# Makes the emulated machine a second node, 10.78.0.2. It has no kube-proxy: its packets for
# Services are routed to the first node.
set -eu
mount --make-rshared /
hostname worker
echo "nameserver 10.77.0.2" >/etc/resolv.conf
echo fedcba9876543210fedcba9876543210 >/etc/machine-id
ip address add 10.78.0.2/24 dev eth0
ip link set eth0 up
for range in 10.77.0.0/24 10.96.0.0/24 10.244.0.0/24; do ip route add $range via 10.78.0.1; done
modprobe overlay

mkdir -p /var/log /etc/cni/net.d
echo '{"cniVersion": "0.4.0", "name": "none", "plugins": [{"type": "loopback"}]}' >/etc/cni/net.d/none.conflist
containerd >/var/log/containerd.log 2>&1 </dev/null &
until [ -S /run/containerd/containerd.sock ]; do sleep 1; done
sed -i 's/^protectKernelDefaults:.*/nodeStatusUpdateFrequency: 60s/' /etc/kubernetes/kubelet.yaml
kubelet --config=/etc/kubernetes/kubelet.yaml --kubeconfig=/etc/kubernetes/super-admin.conf --node-ip=10.78.0.2 \
	--housekeeping-interval=50s --node-labels=paddock.dev/compute=true --register-with-taints=paddock.dev/compute:NoSchedule >/var/log/kubelet.log 2>&1 </dev/null &
