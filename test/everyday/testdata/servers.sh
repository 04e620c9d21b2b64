redis-server --daemonize yes
eventually prints PONG redis-cli ping
prints ':6379.*redis' ss -ltnp
prints ':6379' netstat -ltn
prints redis lsof -nP -i :6379

pg_ctlcluster 15 main start
prints '^5050$' as postgres psql -Atqc 'create table t as select generate_series(1, 100) n; select sum(n) from t'

mkdir -p /run/sshd ~/.ssh
ssh-keygen -q -t ed25519 -N '' -f key
cp key.pub ~/.ssh/authorized_keys
/usr/sbin/sshd
eventually prints /dev/pts/ ssh -tt -i key -o StrictHostKeyChecking=no 127.0.0.1 tty
