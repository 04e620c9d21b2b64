package harnesses_test

import "github.com/paddock-dev/paddock/test/service"

const (
	fetch   = "curl -fsS http://" + service.OutsideAddress
	connect = "(: </dev/tcp/" + service.OutsideAddress + "/80)"
)

// simpleTasks run under every backend.
var simpleTasks = map[string]task{
	"python-bug": {
		instruction: "Fix median for lists of even length.",
		dockerfile:  "WORKDIR /app\nCOPY src/ ./",
		files:       map[string]string{"src/stats.py": "def median(v):\n    return sorted(v)[len(v) // 2]"},
		solution:    "echo 'from statistics import median' >stats.py",
		wrong:       "echo 'from statistics import median_low as median' >stats.py",
		check:       "python3 -c 'import stats; assert stats.median([4, 1, 2, 3]) == 2.5'",
	},
	"c-build": {
		instruction: "Make the program compile, and build it.",
		config:      "[environment]\ncpus = 1\nmemory_mb = 768",
		dockerfile:  "ENV CC=tcc\nWORKDIR /src\nCOPY *.c /src/",
		files:       map[string]string{"answer.c": "#include <stdio.h>\nint main(void) { printf(\"%d\", 6 * seven); return 0; }"},
		solution:    "sed -i s/seven/7/ answer.c\nmake answer",
		wrong:       "sed -i s/seven/8/ answer.c\nmake answer",
		check:       "test $(./answer) = 42",
	},
	"git-recovery": {
		instruction: "Recover the commit that was reset away.",
		dockerfile: `WORKDIR /repo
RUN git init -q && git config user.name test && git config user.email test@example.com && \
    for n in 1 2; do echo $n >version; git add .; git commit -qm "Version $n"; done && git reset --hard HEAD~`,
		solution: "git reset --hard 'HEAD@{1}'",
		check:    "test $(git show HEAD:version) = 2",
	},
	"prebuilt-image": {
		instruction: "Load sales.csv into the table sales of sales.db.",
		config:      "[environment]\ndocker_image = \"IMAGE\"\nworkdir = \"/srv\"",
		files:       map[string]string{"sales.csv": "tea,3\ncafé,4"},
		solution: `python3 -c 'import csv, sqlite3
with sqlite3.connect("sales.db") as db:
    db.execute("create table sales (item, n int)").executemany("insert into sales values (?, ?)", csv.reader(open("sales.csv")))'`,
		check: `python3 -c 'import sqlite3; assert sqlite3.connect("/srv/sales.db").execute("select sum(n) from sales").fetchone() == (7,)'`,
	},
	"unprivileged-user": {
		instruction: "Create a private file named key in your home.",
		config:      "[verifier]\nuser = \"root\"",
		dockerfile:  "RUN useradd -m worker\nUSER worker\nWORKDIR /home/worker",
		solution:    "test ! -w /etc/passwd\ninstall -m 600 /dev/null ~/key",
		wrong:       "install -m 644 /dev/null ~/key",
		check:       "test $(stat -c %U:%a /home/worker/key) = worker:600",
	},
	"variables": {
		instruction: "Write the output of greet to /tmp/answer.",
		config:      "[environment.env]\nWHO = \"the task\"",
		dockerfile:  "ARG PREFIX=/opt/greet\nENV PATH=$PREFIX/bin:$PATH GREETING=\"hello from\"\nCOPY greet $PREFIX/bin/greet\nRUN chmod +x $PREFIX/bin/greet",
		files:       map[string]string{"greet": "#!/bin/sh\necho $GREETING $WHO"},
		solution:    "greet >/tmp/answer",
		check:       "grep -x 'hello from the task' /tmp/answer",
	},
	"background-server": {
		instruction: "Serve /etc on port 8080, and leave the server running.",
		solution:    "nohup python3 -m http.server -d /etc 8080 &>/dev/null &\ncurl -fsS --retry 300 --retry-delay 1 --retry-all-errors 127.0.0.1:8080/passwd",
		wrong:       "timeout 1 python3 -m http.server -d /etc 8080 || true",
		check:       "curl -fsS 127.0.0.1:8080/passwd | grep ^root:",
	},
	"large-file": {
		instruction: "Write 1200 MiB of zeros to /var/large.",
		solution:    "dd if=/dev/zero of=/var/large bs=1M count=1200",
		check:       "test $(stat -c %s /var/large) = $((1200 << 20))",
	},
}

// dockerTasks need what Harbor's E2B backend lacks.
var dockerTasks = map[string]task{
	"multi-stage": {
		instruction: "Write the output of the compiled program to the file answer in the working directory.",
		files: map[string]string{
			"Dockerfile": "FROM IMAGE AS build\nCOPY tool.c /\nRUN tcc -o /tool /tool.c\nFROM IMAGE\nCOPY --from=build /tool /usr/local/bin/",
			"tool.c":     "#include <stdio.h>\nint main(void) { puts(\"compiled\"); return 0; }",
		},
		solution: "tool >answer",
		wrong:    "tool >~/answer",
		check:    "test ! -e /tool.c\ngrep -x compiled /answer",
	},
	"entrypoint": {
		instruction: "Copy the token that the entrypoint has written to /tmp/answer.",
		config:      "[environment.env]\nTOKEN = \"started\"\n[environment.healthcheck]\ncommand = \"test -s /run/token\"\ninterval_sec = 1\nretries = 60",
		dockerfile:  "COPY --chmod=755 start /\nENTRYPOINT [\"/start\"]\nCMD [\"false\"]",
		files:       map[string]string{"start": "#!/bin/sh\necho \"$TOKEN $*\" >/run/token\nexec \"$@\""},
		solution:    "cp /run/token /tmp/answer",
		check:       "grep -x 'started sh -c sleep infinity' /tmp/answer",
	},
}

// policyTasks cannot run under Harbor's Docker backend here: it needs an image from Docker Hub for a network
// policy, and its containers see the host's memory.
var policyTasks = map[string]task{
	"memory-size": {
		instruction: "Write the size of the memory to /tmp/answer.",
		config:      "[environment]\ndocker_image = \"IMAGE\"\nmemory_mb = 768",
		files:       map[string]string{"README": "A task needs this directory."},
		solution:    "grep MemTotal /proc/meminfo >/tmp/answer",
		check:       "grep ' 786432 kB' /tmp/answer",
	},
	"offline-agent": {
		instruction: "Write offline to /tmp/answer if the server cannot be reached.",
		config:      "[agent]\nnetwork_mode = \"no-network\"",
		solution:    fetch + " || echo offline >/tmp/answer",
		check:       "grep -x offline /tmp/answer\n" + fetch, // the verifier is online again
	},
	"allow-list": {
		instruction: "Download the server's page to /tmp/answer.",
		config:      "[environment]\nnetwork_mode = \"no-network\"\n[agent]\nnetwork_mode = \"allowlist\"\nallowed_hosts = [\"" + service.OutsideAddress + "\"]",
		solution:    fetch + " >/tmp/answer",
		check:       "grep -x outside /tmp/answer\n! " + fetch,
	},
}
