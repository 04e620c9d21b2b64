# Publishes what egress.sh downloads from the server at $1.
url=$1
put() { curl -fsS -X PUT --data-binary @- "$url/$1"; }
echo -n hello | put text

git init -q -b main app
echo hello >app/file
git -C app add file
git -C app -c user.name=test -c user.email=test@example.test commit -qm first
git -C app push -q "$url/git/app" main

mkdir demo-1.dist-info package
echo 'print("hello")' >demo.py
printf 'Metadata-Version: 2.1\nName: demo\nVersion: 1\n' >demo-1.dist-info/METADATA
printf 'Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n' >demo-1.dist-info/WHEEL
: >demo-1.dist-info/RECORD
python3 -m zipfile -c demo.whl demo.py demo-1.dist-info
put demo-1-py3-none-any.whl <demo.whl
echo '<!DOCTYPE html><a href="/demo-1-py3-none-any.whl">demo</a>' | put simple/demo/

echo 'console.log("hello")' >package/index.js
echo '{"name": "@test/demo", "version": "1.0.0"}' >package/package.json
tar cz package | put demo.tgz
put @test/demo <<EOF
{"dist-tags": {"latest": "1.0.0"}, "versions": {"1.0.0": {"name": "@test/demo", "version": "1.0.0", "dist": {"tarball": "$url/demo.tgz"}}}}
EOF

# This process loads its roots once, before the pause and the fork.
setsid node -e "http.createServer(async (_, out) => out.end(await fetch('$url/text').then(r => r.text(), e => String(e.cause)))).listen(8000)" &>/dev/null &
