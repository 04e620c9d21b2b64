prints cap_net_raw=ep getcap /usr/bin/ping
if gvisor; then
	as nobody ping -c 1 127.0.0.1
	prints ' 0 received' ping -c 1 -W 2 "$OUTSIDE" # the network policy applies
	unavailable=,cap_ipc_lock
else
	prints 'not permitted' ping -c 1 127.0.0.1 # Linux does not run a file whose capabilities it cannot grant
fi
prints 'not permitted' python3 -c 'import socket; socket.socket(socket.AF_INET, socket.SOCK_RAW, 1)'

cp /usr/bin/cat reader
prints denied as nobody ./reader /etc/shadow
setcap "cap_dac_override${unavailable:-}=ep" reader
prints 'root:' as nobody ./reader /etc/shadow

useradd dev
echo 'dev ALL=NOPASSWD: ALL' >/etc/sudoers.d/dev
prints 'uid=0' as dev sudo id
setfattr -n user.note -v kept reader
prints kept getfattr -d reader

mkdir a b
prints 'not permitted|denied' bindfs a b
