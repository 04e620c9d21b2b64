# The tasks of `-only job`. The first three are one of each kind, so that a short job tries all kinds.
#
# base      the image, debian or python; it decides whether the tests install pytest with apt or with pip
# apt, pip  the packages that the build installs, which scripts/job-packages.sh must download
# setup     the build's last step; this and the other scripts run with `bash -eo pipefail` in /app
# solve     the reference solution
# check     a script that pytest runs, and that succeeds only after the solution
#
# A task that names a published `project` has no scripts of its own. Its build installs the project and commits a fault
# to the file `module`. Its solution reverts that commit, and pytest runs the project's own `tests`.

- {name: fix-toolz, project: toolz, module: toolz/itertoolz.py, tests: toolz/tests}

- name: sqlite-report
  base: debian
  apt: sqlite3
  setup: |
    sqlite3 shop.db 'CREATE TABLE sale AS SELECT value AS id, value % 997 AS customer, value % 10 AS amount FROM generate_series(1, 300000)'
  solve: |
    sqlite3 shop.db 'CREATE INDEX by_customer ON sale (customer); CREATE TABLE total AS SELECT customer, SUM(amount) AS amount FROM sale GROUP BY 1'
  check: |
    [ "$(sqlite3 shop.db 'SELECT COUNT(*), SUM(amount) FROM total')" = '997|1350000' ]

- name: merge-settings
  base: python
  pip: pyyaml
  setup: |
    for n in $(seq 300); do printf 'service%s:\n  port: %s\n' "$n" $((8000 + n)) >"$n.yaml"; done
  solve: |
    python3 - <<'END'
    import glob, json, yaml
    json.dump({k: v for name in glob.glob("*.yaml") for k, v in yaml.safe_load(open(name)).items()}, open("all.json", "w"))
    END
  check: |
    python3 -c 'import json; s = json.load(open("all.json")); assert len(s) == 300 and s["service7"]["port"] == 8007'

- name: recover-commit
  base: debian
  apt: git
  setup: |
    git init -q
    for n in $(seq 100); do echo "$n" >"file$n"; git add .; git commit -qm "Add file $n"; done
    git reset -q --hard HEAD~40
  solve: git reset --hard 'HEAD@{1}'
  check: |
    git fsck
    [ "$(git rev-list --count HEAD)" = 100 ]

- {name: fix-click, project: click, module: src/click/core.py, tests: tests}

- name: build-library
  base: debian
  apt: gcc libc6-dev make
  setup: |
    for n in $(seq 40); do printf '#include <math.h>\nint part%s(double x) { return %s + sqrt(x); }\n' "$n" "$n" >"part$n.c"; done
    printf '#include <stdio.h>\nint part40(double);\nint main(void) { printf("%%d", part40(4)); }\n' >main.c
    echo 'main: $(patsubst %.c,%.o,$(wildcard *.c))' >Makefile
  solve: |
    echo 'LDLIBS = -lm' >>Makefile
    make CFLAGS=-O2
  check: |
    rm main main.o
    make
    [ "$(./main)" = 42 ]

- name: sales-by-region
  base: python
  pip: pandas
  setup: |
    { echo region,amount; seq 400000 | awk '{print "r" $1 % 8 "," $1 % 5}'; } >sales.csv
  solve: python3 -c 'import pandas; pandas.read_csv("sales.csv").groupby("region").sum().to_csv("totals.csv")'
  check: python3 -c 'import pandas; assert list(pandas.read_csv("totals.csv").amount) == [100000] * 8'

- name: serve-site
  base: debian
  apt: nginx curl
  setup: mkdir site; echo welcome >site/index.html
  solve: |
    echo 'server { listen 8080; root /app/site; access_log /app/access.log; }' >/etc/nginx/sites-enabled/default
    nginx
  check: |
    [ "$(curl -fsS 'http://127.0.0.1:8080/?[1-500]' | grep -c welcome)" = 500 ]
    grep -q 'GET /?250 ' access.log

- {name: fix-cachetools, project: cachetools, module: src/cachetools/keys.py, tests: tests}

- name: count-errors
  base: debian
  setup: |
    for n in $(seq 300); do seq "$n" | sed 's/$/ ERROR disk full/' >"day$n.log"; done
  solve: |
    for log in *.log; do echo "$(basename "$log" .log),$(grep -c ERROR "$log")"; done >summary.csv
  check: |
    [ "$(awk -F, '{sum += $2} END {print sum}' summary.csv)" = 45150 ]

- name: largest-eigenvalue
  base: python
  pip: numpy
  setup: python3 -c 'import numpy; numpy.save("matrix", numpy.ones((900, 900)) + numpy.eye(900))'
  solve: python3 -c 'import numpy; print(round(numpy.linalg.eigvalsh(numpy.load("matrix.npy")).max()))' >answer
  check: grep -qx 901 answer

- name: issue-certificates
  base: debian
  apt: openssl
  setup: openssl req -x509 -newkey ed25519 -nodes -subj /CN=authority -keyout ca.key -out ca.crt
  solve: |
    for n in $(seq 25); do openssl req -x509 -CA ca.crt -CAkey ca.key -newkey ed25519 -nodes -subj "/CN=host$n" -keyout "$n.key" -out "$n.crt"; done
  check: |
    for n in $(seq 25); do openssl verify -CAfile ca.crt "$n.crt"; done

- {name: fix-boltons, project: boltons, module: boltons/iterutils.py, tests: tests}

- name: load-redis
  base: debian
  apt: redis-server
  setup: seq 50000 | sed 's/.*/SET key& &/' >commands
  solve: |
    redis-server --daemonize yes
    until redis-cli ping; do sleep 0.1; done
    redis-cli --pipe <commands
    redis-cli save
  check: |
    [ "$(redis-cli dbsize)" = 50000 ]
    redis-check-rdb dump.rdb

- name: square-service
  base: python
  pip: flask
  setup: printf 'import flask\napp = flask.Flask(__name__)\n' >app.py
  solve: |
    printf '@app.get("/<int:n>")\ndef square(n): return str(n * n)\n' >>app.py
    setsid flask run >server.log 2>&1 &
    until grep -q 'Running on' server.log; do sleep 0.1; done
  check: |
    python3 -c 'from urllib.request import urlopen; assert all(int(urlopen(f"http://127.0.0.1:5000/{n}").read()) == n * n for n in range(300))'

- name: reproducible-archive
  base: debian
  apt: xz-utils
  setup: mkdir tree; seq 300000 | split -l 100 - tree/
  solve: |
    echo 'tar --sort=name --mtime=@0 --owner=0 --group=0 -c tree | xz -1 >"$1"' >pack.sh
    sh pack.sh first.tar.xz
  check: |
    touch tree/*
    sh pack.sh second.tar.xz
    cmp first.tar.xz second.tar.xz
    [ "$(tar -tf first.tar.xz | wc -l)" = 3001 ]

- {name: fix-pyflakes, project: pyflakes, module: pyflakes/checker.py, tests: pyflakes/test}

- name: filter-events
  base: debian
  apt: jq
  setup: |
    seq 100000 | awk '{printf "{\"user\": \"u%d\", \"ok\": %s}\n", $1 % 50, $1 % 4 ? "true" : "false"}' >events.jsonl
  solve: |
    jq -s 'map(select(.ok | not)) | group_by(.user) | map({user: .[0].user, failures: length})' events.jsonl >report.json
  check: jq -e 'length == 25 and all(.failures == 1000)' report.json

- name: make-thumbnails
  base: python
  pip: pillow
  setup: |
    python3 -c 'from PIL import Image; [Image.effect_noise((640, 480), n + 1).save(f"{n}.png") for n in range(40)]'
  solve: |
    python3 -c 'from PIL import Image; [Image.open(f"{n}.png").resize((64, 48)).save(f"{n}.jpg") for n in range(40)]'
  check: |
    python3 -c 'from PIL import Image; assert all(Image.open(f"{n}.jpg").size == (64, 48) for n in range(40))'

- name: node-primes
  base: debian
  apt: nodejs
  setup: |
    echo 'require("node:test")("primes", () => require("node:assert").equal(require("./primes")(1e7), 664579))' >primes.test.js
  solve: |
    cat >primes.js <<'END'
    module.exports = (limit) => {
      const composite = new Uint8Array(limit);
      let count = 0;
      for (let n = 2; n < limit; n++) {
        if (composite[n]) continue;
        count++;
        for (let m = n * n; m < limit; m += n) composite[m] = 1;
      }
      return count;
    };
    END
    node --test
  check: node --test

- {name: fix-idna, project: idna, module: idna/core.py, tests: tests}

- name: mirror-tree
  base: debian
  apt: rsync
  setup: |
    mkdir source copy
    seq 200000 | split -l 100 - source/
    seq 50000 | split -l 50 - copy/stale
  solve: rsync -a --delete source/ copy/
  check: diff -r source copy

- name: install-at-run-time
  base: python
  setup: echo 'import jinja2; print(jinja2.Template("{{ 6 * 7 }}").render())' >render.py
  solve: |
    python3 -m venv env
    env/bin/pip install jinja2
  check: |
    [ "$(env/bin/python render.py)" = 42 ]

- name: team-directories
  base: debian
  apt: passwd
  setup: groupadd team
  solve: |
    for n in $(seq 20); do useradd --create-home --groups team "user$n"; done
    install -d -m 2770 -g team shared
  check: |
    for n in $(seq 20); do su "user$n" -c "touch /app/shared/$n"; done
    [ "$(stat -c %G shared/20)" = team ]
    if su nobody -s /bin/sh -c 'ls /app/shared'; then false; fi

- {name: fix-markupsafe, project: markupsafe, apt: gcc libc6-dev python3-dev, module: src/markupsafe/__init__.py, tests: tests}

- name: nested-archives
  base: debian
  apt: zip unzip
  setup: |
    echo found >0.zip
    for n in $(seq 150); do zip -qm "$n.zip" "$((n - 1)).zip"; done
  solve: |
    for n in $(seq 150 -1 1); do unzip -q "$n.zip"; done
    cp 0.zip answer
  check: grep -qx found answer

- name: count-words
  base: debian
  apt: gawk
  setup: seq 2000000 | gawk '{print "word" $1 % 1000}' >words
  solve: gawk '{count[$1]++} END {for (word in count) print word, count[word]}' words | sort >counts
  check: sort words | uniq -c | gawk '{print $2, $1}' | sort | cmp - counts

- name: install-interpreter
  base: debian
  setup: echo 'local function f(n) return n < 2 and n or f(n - 1) + f(n - 2) end print(f(32))' >fibonacci.lua
  solve: |
    apt-get update
    apt-get install -y lua5.4
  check: |
    [ "$(lua5.4 fibonacci.lua)" = 2178309 ]

- {name: fix-inflection, project: inflection, module: inflection/__init__.py, tests: test_inflection.py}

- name: find-duplicates
  base: python
  setup: |
    for n in $(seq 4000); do echo $((n % 1500)) >"$n.txt"; done
  solve: |
    python3 - <<'END'
    import hashlib, pathlib
    first = {}
    for path in pathlib.Path().glob("*.txt"):
        if first.setdefault(hashlib.sha256(path.read_bytes()).digest(), path) != path:
            path.unlink()
    END
  check: |
    [ "$(cat ./*.txt | wc -l)" = 1500 ]
    [ "$(sort -u ./*.txt | wc -l)" = 1500 ]
