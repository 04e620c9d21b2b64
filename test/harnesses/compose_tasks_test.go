package harnesses_test

const (
	onRedis    = "[environment]\ndocker_image = \"REGISTRY/redis:latest\"\nmemory_mb = 1024\n"
	onPostgres = "[environment]\ndocker_image = \"REGISTRY/postgres:latest\"\n"
	cache      = `
  cache:
    image: REGISTRY/redis:latest
    command: [redis-server, --protected-mode, "no"]
    healthcheck: {test: [CMD, redis-cli, ping], interval: 1s, timeout: 30s, retries: 120}
`
)

// composeTasks have services.
var composeTasks = map[string]task{
	"postgres": {
		instruction: "Remove the duplicates from the table people, and keep the oldest of each.",
		config:      onPostgres + "[environment.env]\nPGHOST = \"db\"\nPGUSER = \"postgres\"",
		compose: `services:
  main:
    depends_on: {db: {condition: service_healthy}}
  db:
    image: REGISTRY/postgres:latest
    user: postgres
    shm_size: 128mb
    volumes: [./db:/init:ro]
    command: [bash, -e, /init/start.sh]
    healthcheck: {test: [CMD, pg_isready, -h, db], interval: 1s, timeout: 30s, retries: 300}`,
		files: map[string]string{
			"db/start.sh": `PATH=$(echo /usr/lib/postgresql/*/bin):$PATH
export PGDATA=/tmp/data
initdb --no-sync
echo 'host all all all trust' >>$PGDATA/pg_hba.conf
postgres --single postgres </init/seed.sql
exec postgres -h '*' -k /tmp`,
			"db/seed.sql": "create table people as select n as id, 'p' || n % 10 as name from generate_series(1, 100) n",
		},
		solution: "psql -c 'delete from people where id not in (select min(id) from people group by name)'",
		wrong:    "psql -c 'delete from people where id not in (select max(id) from people group by name)'",
		check:    "test $(psql -Atc 'select count(*), sum(id) from people') = '10|55'",
	},
	"redis-worker": {
		instruction: "Have the worker compute the square of 12.",
		config:      onRedis,
		compose: `services:
  main:
    depends_on: [worker]
  worker:
    build: {context: ./worker, args: {QUEUE: "${QUEUE:-jobs}"}}
    depends_on: {cache: {condition: service_healthy}}` + cache,
		files: map[string]string{
			"worker/Dockerfile": "FROM REGISTRY/redis:latest\nARG QUEUE\nRUN echo $QUEUE >/queue\nCOPY work.sh /\nCMD [\"bash\", \"/work.sh\"]",
			"worker/work.sh":    "while n=$(redis-cli -h cache blpop $(cat /queue) 0 | tail -n 1); do redis-cli -h cache rpush results $((n * n)); done",
		},
		solution: "redis-cli -h cache rpush jobs 12",
		wrong:    "redis-cli -h cache rpush jobs 21",
		check:    "redis-cli -h cache blpop results 120 | grep -x 144",
	},
	"shared-volume": {
		instruction: "Add up the numbers that the first service has left in /data, and write the sum to /data/sum.",
		compose: `services:
  main:
    volumes: [data:/data]
    depends_on: {seed: {condition: service_completed_successfully}}
  seed:
    image: REGISTRY/redis:latest
    command: [sh, -c, 'seq 100 >/data/numbers && chmod 777 /data']
    volumes: [data:/data]
volumes: {data: {}}`,
		files:    map[string]string{"Dockerfile": "FROM REGISTRY/redis:latest\nRUN useradd -m worker\nUSER worker\nWORKDIR /data"},
		solution: "awk '{ s += $1 } END { print s }' numbers >sum",
		wrong:    "wc -l <numbers >sum",
		check:    "grep -x 5050 /data/sum\ntest $(stat -c %U /data/sum) = worker",
	},
	"shared-network": {
		instruction: "The cache listens only on its loopback address. Set its key greeting to the value of GREETING.",
		config:      onRedis + "[environment.env]\nWHO = \"the task\"",
		compose: `services:
  main:
    network_mode: service:cache
    environment: {GREETING: "hello from ${WHO}"}
    depends_on: {cache: {condition: service_healthy}}
  cache:
    image: REGISTRY/redis:latest
    command: [redis-server, --bind, 127.0.0.1]
    healthcheck: {test: [CMD, redis-cli, ping], interval: 1s, timeout: 30s, retries: 120}`,
		solution: `redis-cli set greeting "$GREETING"`,
		wrong:    `redis-cli set greeting "$WHO"`,
		check:    "redis-cli get greeting | grep -x 'hello from the task'",
	},
	"collected-evidence": {
		instruction: "Count three visits in the cache.",
		config: `artifacts = [{ source = "/tmp/visits", service = "cache" }, { source = "/tmp/evidence", service = "cache" }]
` + onRedis + `[verifier]
environment_mode = "separate"
[[verifier.collect]]
service = "cache"
command = "redis-cli get visits >/tmp/visits; mkdir /tmp/evidence; redis-cli dbsize >/tmp/evidence/keys"`,
		compose:  "services:\n  main:\n    depends_on: {cache: {condition: service_healthy}}" + cache,
		solution: "redis-cli -h cache -r 3 incr visits",
		wrong:    "redis-cli -h cache incr visits\necho 3 >/tmp/visits",
		check:    "grep -x 3 /tmp/visits\ngrep -x 1 /tmp/evidence/keys",
	},
}

// backendTasks check the sizes and the network policies of Paddock's backend.
var backendTasks = map[string]task{
	"disk-size": {
		instruction: "Write 20 MiB to /fits, but not 200 MiB.",
		config:      onRedis + "storage_mb = 100",
		files:       map[string]string{"README": "A task needs this directory."},
		solution:    "head -c 200M /dev/zero >/fits || head -c 20M /dev/zero >/fits",
		check:       "test $(stat -c %s /fits) = $((20 << 20))",
	},
	"offline-services": {
		instruction: "Write to /tmp/answer what the probe found when it started.",
		config:      onRedis + "network_mode = \"no-network\"\n[verifier]\nnetwork_mode = \"public\"",
		compose: `services:
  main:
    depends_on: {probe: {condition: service_completed_successfully}}
  probe:
    image: REGISTRY/redis:latest
    depends_on: {cache: {condition: service_healthy}}
    command: [bash, -c, 'if ` + connect + `; then found=online; else found=offline; fi; redis-cli -h cache set found $$found']` + cache,
		solution: connect + " || redis-cli -h cache get found >/tmp/answer",
		check:    "grep -x offline /tmp/answer\n" + connect,
	},
}

// refusedTasks must end with an error that contains their instruction.
var refusedTasks = map[string]task{
	"gpu-service": {
		instruction: "service model needs a GPU",
		config:      onRedis,
		compose:     "services:\n  model:\n    image: REGISTRY/redis:latest\n    deploy: {resources: {reservations: {devices: [{capabilities: [gpu]}]}}}",
	},
	"host-directory": {
		instruction: "/srv/datasets, which is outside",
		config:      onRedis,
		compose:     "services:\n  main:\n    volumes: [/srv/datasets:/data]",
	},
	"too-large": {
		instruction: "no_capacity",
		config:      "[environment]\ndocker_image = \"REGISTRY/redis:latest\"\nmemory_mb = 900000",
		files:       map[string]string{"README": "A task needs this directory."},
	},
	"broken-build": {instruction: "build_step_failed", dockerfile: "RUN false"},
	"unstated-memory": {
		instruction: "ran out of memory",
		solution:    "python3 -c 'b\"x\" * (3 << 30)'",
		check:       "false",
	},
}
