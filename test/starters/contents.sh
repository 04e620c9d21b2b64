#!/bin/bash
# Runs as `user` in a starter template, and prints only "ok" if all is well.
set -euo pipefail
trap 'echo "line $LINENO failed: $BASH_COMMAND"' ERR

[ "$(id -un) $HOME $(sudo id -un)" = "user /home/user root" ]
[ "$(python -c 'import ssl; print(1)') $(node -p 2) $(awk 'BEGIN { print 3 }')" = "1 2 3" ]
{ curl --version; pip --version; npm --version; npx --version; make --version; git lfs version; ss -V; pgrep bash; } >/dev/null
git init -q -b main ~/repository
git -C ~/repository -c user.name=a -c user.email=a@example.com commit -q --allow-empty -m first
[ "$(stat -c %a /tmp /var/tmp /usr/bin/sudo | xargs) $(stat -c %G /usr/sbin/unix_chkpwd)" = "1777 1777 4755 shadow" ]
[ "$(stat -c %a:%G /root)" = "$([ -d /opt/interpreter ] && echo 770:user || echo 700:root)" ]
[ ! -e /packages ]

# An agent's usual commands.
cd "$(mktemp -d)"
echo one >text
printf -- '--- text\n+++ text\n@@ -1 +1 @@\n-one\n+two\n' | patch --silent
zip -q text.zip text
[ "$(unzip -p text.zip | xz | xz -d | bzip2 | bunzip2 | less) $(rg -l two .) $(jq -n 1+1) $(file -b text)" = "two ./text 2 ASCII text" ]
ssh-keygen -q -t ed25519 -N '' -f key
{ ssh -G localhost -T; wget --version; mount; } >/dev/null
sudo adduser --quiet --disabled-password --comment '' guest >/dev/null 2>&1
[ "$(sudo -iu guest pwd)" = /home/guest ]

certificates=$(find /usr/share/ca-certificates -name '*.crt' | wc -l)
[ "$certificates" -gt 100 ]
[ "$(grep -c BEGIN /etc/ssl/certs/ca-certificates.crt)" = "$certificates" ]
openssl verify -no-CAfile -no-CAstore /etc/ssl/certs/ISRG_Root_X1.pem >/dev/null

# Python finds its modules compiled.
loaded=$(python -v -c 'import json, pip' 2>&1)
[[ $loaded = *"pip/__pycache__/__init__.cpython-313.pyc matches"* && $loaded != *"bytecode is stale"* ]]

# dpkg accepts the database that Paddock wrote, and misses only the documentation.
dpkg --audit
sudo apt-get check -qq
sudo dpkg --verify | sed -E '\,^missing +(c )?/usr/share/(doc|info|locale|man)/,d'

# It can install and remove packages, and runs the triggers of those that Paddock unpacked.
mkdir -p ~/package/{DEBIAN,usr/share/debianutils/shells.d}
printf 'Package: extra\nVersion: 1\nArchitecture: all\nDepends: git\nMaintainer: a\nDescription: a\n' >~/package/DEBIAN/control
echo /usr/bin/extra >~/package/usr/share/debianutils/shells.d/extra
chmod -R go+rX ~/package
dpkg-deb --root-owner-group --build ~/package /tmp/extra.deb >/dev/null
sudo DEBIAN_FRONTEND=noninteractive apt-get install -qy /tmp/extra.deb iproute2- >/dev/null
grep -q /usr/bin/extra /etc/shells
[ ! -e /usr/bin/ss ]
echo ok
