#!/bin/bash
# Runs in a sandbox of the docker starter. The URL $1 has an injection rule, and answers hello.
set -Eeuxo pipefail
url=$1 bundle=/etc/ssl/certs/ca-certificates.crt
cd "$(mktemp -d)"
hello() { [ "$("$@")" = hello ]; }

sudo visudo --check
hello sudo node -e "https.get('$url', {ca: fs.readFileSync(process.env.SSL_CERT_FILE)}, r => r.pipe(process.stdout))"
hello env -i sh -lc "curl -sS --capath /none --cacert \$HTTPLIB2_CA_CERTS $url"

# This stands for a certifi that is installed later, and own.pem for the roots that it ships.
cp /usr/share/ca-certificates/mozilla/ISRG_Root_X1.crt own.pem
python3 -m venv --without-pip venv
echo "def where(): return '$PWD/own.pem'" >"$(echo venv/lib/*/site-packages)/certifi.py"
hello venv/bin/python -c "
import certifi, ssl, urllib.request as r
assert open(certifi.where()).read().startswith(open('own.pem').read())
print(r.urlopen('$url', context=ssl.create_default_context(cafile=certifi.where())).read().decode())"

programs=(/usr/bin/{curl,env,cat,mv,sleep} /bin/sh)
mapfile -t libraries < <(ldd "${programs[@]}" | grep -o '/[^ ]*\.so[^ ]*' | sort -u)
install -D -m 644 own.pem "image$bundle"
tar -ch "${programs[@]}" "${libraries[@]}" -C image etc | docker import - tiny
hello docker run --rm --read-only --user 1000 tiny curl -sS "$url"
hello docker run --rm tiny env -i /usr/bin/curl -sS "$url"
hello docker run --rm --volume "$PWD/own.pem:$bundle" tiny curl -sS "$url"
hello docker run --rm --volume "$PWD/own.pem:/c.pem" --env SSL_CERT_FILE=/c.pem tiny \
	sh -c "[ \$CARGO_HTTP_CAINFO = \$SSL_CERT_FILE ] && curl -sS --cacert \$SSL_CERT_FILE $url"
docker run --detach --init --name running --env PIP_CERT=hello tiny sleep 1d
hello docker exec running sh -c "curl -sS --cacert \$NODE_EXTRA_CA_CERTS $url"
hello docker exec running sh -c "echo \$PIP_CERT"
docker restart running
hello docker exec running env -i /usr/bin/curl -sS "$url"
docker rm --force running

# The steps replace the bundle and run the hooks, as update-ca-certificates does. A moved bundle would keep the CA.
mkdir context
cp own.pem context
cat >context/Dockerfile <<END
FROM tiny
RUN env -i /usr/bin/curl -fsS $url
COPY own.pem /
RUN cat /own.pem >/new && mv /new $bundle && /etc/ca-certificates/update.d/* && env -i /usr/bin/curl -fsS $url
RUN [ \$GIT_SSL_CAINFO = $bundle ] && mv $bundle /moved && cat /own.pem >/moved
RUN curl -fsS $url && mv /moved $bundle && /etc/ca-certificates/update.d/* && [ "\$(cat \$GIT_SSL_CAINFO)" = "\$(cat $bundle)" ]
END
for buildkit in 1 0; do
	DOCKER_BUILDKIT=$buildkit docker build --no-cache --tag built context
	docker save --output built.tar built
	[ "$(grep -acF -e "$(sed -n 3p "$NODE_EXTRA_CA_CERTS")" -e paddock-trust built.tar)" = 0 ]
done
[[ $(printf 'FROM tiny\nRUN exit 7' | docker build - 2>&1) = *'exit code: 7'* ]]

[[ $(curl -sS --capath /none --cacert own.pem "$url" 2>&1) = *'(60)'* ]]
